//! `trial conform`: sends the same programs to a reference broker and a subject, and reports how they differ.

mod campaign;

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser};
use conform::{Case, Intended, Options, ProgramTheme, Remote, Versions, read_cases};
use miette::{IntoDiagnostic, WrapErr, bail, miette};
use model::Endpoint;
use trial::SimulatedBroker;

use self::campaign::{Campaign, Programs};
use super::{Exit, folder, parse_span, print_stderr, read_text};

const PROGRAMS_DEFAULT: u64 = 100;

#[derive(Args)]
pub(crate) struct Arguments {
    /// Saved programs to run instead of new ones. Without --reference, the saved responses are the reference
    #[arg(value_name = "FILE", conflicts_with_all = ["seed", "programs", "time", "theme"])]
    files: Vec<PathBuf>,
    /// The broker that is taken to be right, alone in its cluster. `checks/clients/apache-kafka` starts one
    #[arg(long, value_name = "HOST:PORT", required_unless_present = "files")]
    reference: Option<Endpoint>,
    /// The broker to check, alone in its cluster [default: Trial's broker, in the simulator]
    #[arg(long, value_name = "HOST:PORT")]
    subject: Option<Endpoint>,
    /// The seed of the first program
    #[arg(long, value_name = "S", default_value_t = 1)]
    seed: u64,
    /// The number of programs [default: 100]
    #[arg(long, value_name = "N", conflicts_with = "time", value_parser = clap::value_parser!(u64).range(1..))]
    programs: Option<u64>,
    /// Run for this long instead, such as 10min
    #[arg(long = "for", value_name = "SPAN", value_parser = parse_span)]
    time: Option<Duration>,
    /// Only programs about these: records, idempotence, transactions, offsets, classic-groups, consumer-groups,
    /// migration, topics, configs, cluster, share-groups, streams-groups
    #[arg(long, value_name = "THEME", value_delimiter = ',')]
    theme: Vec<ProgramTheme>,
    /// Report only differences in the responses of these APIs, such as Fetch,ListOffsets
    #[arg(long, value_name = "API", value_delimiter = ',', value_parser = parse_api)]
    only: Vec<String>,
    /// The clusters hold nothing of value: also send requests that reach beyond the programs' own topics and groups
    #[arg(long)]
    disposable: bool,
    /// The differences to accept [default: Trial's, for the simulator; none for a --subject]
    #[arg(long, value_name = "FILE")]
    intended: Option<PathBuf>,
    /// Save the programs with the reference's responses, to run them later without the reference
    #[arg(long, value_name = "FILE", requires = "reference")]
    record: Option<PathBuf>,
    /// How many programs run at the same time
    #[arg(long, value_name = "J", default_value_t = 6, value_parser = clap::value_parser!(u64).range(1..=64))]
    jobs: u64,
    /// The folder for the programs that show a difference, and for the coverage table
    #[arg(
        long,
        value_name = "DIR",
        default_value = "runs/conform",
        value_parser = PathBufValueParser::new().try_map(folder)
    )]
    out: PathBuf,
}

pub(crate) fn conform(arguments: &Arguments) -> miette::Result<Exit> {
    let intended = match (&arguments.intended, &arguments.subject) {
        (Some(path), _) => {
            let intended = Intended::parse(&read_text(path)?).into_diagnostic();
            intended.wrap_err_with(|| format!("cannot read {}", path.display()))?
        }
        (None, None) => Intended::ours(),
        (None, Some(_)) => Intended::default(),
    };
    let cases = read_files(arguments)?;
    let Shared { versions, has_users, lacking } = check_brokers(arguments)?;
    let programs = if arguments.files.is_empty() {
        let options = Options { is_disposable: arguments.disposable, has_users, ..Options::new(versions) };
        let themes = if arguments.theme.is_empty() { ProgramTheme::all() } else { arguments.theme.clone() };
        let count = arguments.programs.unwrap_or(if arguments.time.is_some() { u64::MAX } else { PROGRAMS_DEFAULT });
        Programs::Generated { options, themes, first_seed: arguments.seed, count }
    } else {
        Programs::Saved(cases)
    };
    Campaign::new(arguments, intended, programs, lacking).run()
}

fn parse_api(name: &str) -> Result<String, &'static str> {
    Versions::all().of(name).map(|_| name.to_owned()).ok_or("expected the name of an API, such as OffsetFetch")
}

fn read_files(arguments: &Arguments) -> miette::Result<Vec<Case>> {
    let has_real_cluster = arguments.reference.is_some() || arguments.subject.is_some();
    let mut all = Vec::new();
    for path in &arguments.files {
        let cases =
            read_cases(&read_text(path)?).map_err(|error| miette!("cannot read {}: {error}", path.display()))?;
        for case in &cases {
            let place = format!("program {:?} of {}", case.name, path.display());
            if case.expected.is_none() && arguments.reference.is_none() {
                bail!(help = "name a broker to compare with: --reference HOST:PORT", "{place} has no saved responses");
            }
            if has_real_cluster && !arguments.disposable && case.program.is_cluster_wide() {
                bail!(
                    help = "pass --disposable if the clusters hold nothing of value",
                    "{place} has requests that reach beyond its own topics and groups"
                );
            }
        }
        all.extend(cases);
    }
    Ok(all)
}

/// What programs can use on both brokers.
struct Shared {
    versions: Versions,
    has_users: bool,
    /// The APIs that only the reference serves.
    lacking: Vec<&'static str>,
}

fn check_brokers(arguments: &Arguments) -> miette::Result<Shared> {
    let describe = |endpoint: &Option<Endpoint>| {
        let remote = endpoint.as_ref().map(Remote::open).transpose().into_diagnostic()?;
        Ok::<_, miette::Report>(
            remote.map(|remote| (remote.versions().clone(), remote.auto_creates_topics(), Some(remote.has_logins()))),
        )
    };
    let (reference, reference_auto_creates, has_logins) =
        describe(&arguments.reference)?.unwrap_or((Versions::all(), true, None));
    let (subject, subject_auto_creates, subject_has_logins) = match describe(&arguments.subject)? {
        Some(described) => described,
        None => (SimulatedBroker.versions().into_diagnostic()?, true, None),
    };
    if reference_auto_creates != subject_auto_creates {
        print_stderr("warning: auto.create.topics.enable is true on only one side; expect differences in Metadata");
    }
    if has_logins.zip(subject_has_logins).is_some_and(|(one, other)| one != other) {
        bail!(help = "configure both alike; see docs/conform.md", "only one of the two listeners has SASL");
    }
    let lacking = if arguments.reference.is_some() { subject.lacks(&reference) } else { Vec::new() };
    if lacking.contains(&"CreateTopics") {
        print_stderr(
            "warning: the subject lacks CreateTopics, so topics are created by Metadata; \
             give both sides the same num.partitions",
        );
    }
    if lacking.contains(&"DeleteTopics") {
        print_stderr("warning: the subject lacks DeleteTopics, so the topics of the programs stay there");
    }
    Ok(Shared { versions: reference.shared_with(&subject), has_users: has_logins == Some(true), lacking })
}
