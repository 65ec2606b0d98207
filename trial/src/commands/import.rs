//! `trial import`: prints a scenario for the files of a Kafka cluster.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};

use clap::Args;
use miette::{IntoDiagnostic, WrapErr, miette};
use scenarios::internal::IMPORT_BYTES_MAX;

use super::{Exit, print, print_stderr};

#[derive(Args)]
pub(crate) struct Arguments {
    /// Properties of servers and clients; Strimzi's resources, Compose files, Helm values and application.yml; the
    /// output of kafka-topics, kafka-configs, kafka-consumer-groups, kcat -L and rpk. - reads standard input
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// The nodes in a rack, such as eu-west-1a=1,4, if you do not give the file of each
    #[arg(long = "rack", value_name = "NAME=ID,ID", value_parser = parse_rack)]
    racks: Vec<(String, Vec<u32>)>,
}

fn parse_rack(text: &str) -> Result<(String, Vec<u32>), &'static str> {
    let parts = text.split_once('=').filter(|(name, _)| !name.trim().is_empty() && !name.contains(char::is_control));
    let ids = |list: &str| list.split(',').map(|id| id.trim().parse().ok()).collect::<Option<_>>();
    parts
        .and_then(|(name, list)| Some((name.trim().into(), ids(list)?)))
        .ok_or("write a name and node ids, such as a=1,4")
}

pub(crate) fn import(arguments: &Arguments) -> miette::Result<Exit> {
    let mut racks = BTreeMap::new();
    for (name, id) in arguments.racks.iter().flat_map(|(name, ids)| ids.iter().map(move |id| (name, *id))) {
        if racks.insert(id, name.clone()).is_some() {
            return Err(miette!(help = "give each node one rack", "--rack names node {id} twice"));
        }
    }
    let files = arguments.files.iter().map(|path| {
        let name = path.display().to_string();
        read(path).into_diagnostic().wrap_err_with(|| format!("cannot read {name}")).map(|bytes| (name, bytes))
    });
    let scenario = scenarios::internal::import(&files.collect::<miette::Result<Vec<_>>>()?, &racks)?;
    print(&scenario);
    if scenario.contains("\n# CHECK") {
        print_stderr("note: some things had to be assumed; read the comments that begin with CHECK");
    }
    Ok(Exit::AsExpected)
}

#[allow(clippy::disallowed_methods, reason = "a command reads the user's files")]
fn read(path: &Path) -> std::io::Result<Vec<u8>> {
    let source: Box<dyn Read> =
        if path == "-" { Box::new(std::io::stdin()) } else { Box::new(std::fs::File::open(path)?) };
    let mut bytes = Vec::new();
    source.take(IMPORT_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}
