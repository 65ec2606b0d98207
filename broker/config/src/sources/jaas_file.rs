//! The JAAS file that the options of Kafka's JVM name, with its `${system.properties}` expanded.

use model::Secret;
use security::jaas::{self, Sections};

use super::{Sources, encoding, providers};
use crate::problem::Problem;

pub(super) const PROPERTY: &str = "java.security.auth.login.config";

/// The variables whose options reach the JVM. A later option overrides an earlier one.
const VARIABLES: [&str; 5] =
    ["KAFKA_HEAP_OPTS", "KAFKA_JVM_PERFORMANCE_OPTS", "KAFKA_JMX_OPTS", "KAFKA_LOG4J_OPTS", "KAFKA_OPTS"];

/// The variable that has `-Dname=value`, and the value.
fn system_property<'a>(sources: &'a Sources, name: &str) -> Option<(&'a str, &'a str)> {
    VARIABLES.into_iter().rev().find_map(|variable| {
        let (_, options) = sources.environment.iter().find(|(known, _)| known == variable)?;
        let value = |option: &'a str| option.strip_prefix("-D")?.strip_prefix(name)?.strip_prefix('=');
        Some((variable, options.split_whitespace().rev().find_map(value)?))
    })
}

pub(super) fn read(sources: &Sources) -> Result<Sections, Box<Problem>> {
    let Some(((variable, path), read)) = system_property(sources, PROPERTY).zip(sources.read_file) else {
        return Ok(Sections::new());
    };
    // Java also takes `==path`, and a URL.
    let path = path.trim_start_matches('=').trim_start_matches("file:");
    let sections = || {
        let bytes = read(path).map_err(|error| format!("cannot be read: {error}"))?;
        let mut sections = jaas::file(&encoding::decode(&bytes)?)?;
        let of_servers = sections.iter_mut().filter(|(name, _)| name.ends_with("KafkaServer"));
        for (option, value) in of_servers.flat_map(|(_, modules)| modules).flat_map(|module| &mut module.options) {
            let look_up = |name: &str| match system_property(sources, name) {
                Some((_, value)) => Ok(value.into()),
                None if name == "/" => Ok(name.into()),
                None => Err(format!("has a ${{...}} placeholder in {option} that no -D option sets")),
            };
            *value = Secret::new(providers::substitute(value.expose(), look_up)?);
        }
        Ok(sections)
    };
    sections().map_err(|why: String| {
        Problem::error(format!("{variable}: the JAAS file {path} {why}"), "correct it, or set sasl.jaas.config").into()
    })
}
