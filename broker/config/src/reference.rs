//! The keys as text: the list in the terminal, docs/configuration.md, an example file, and the file of one node.

use std::fmt::Write;

use roles::controller::{
    BrokerSetting, CLIENT_METRICS_SETTINGS, DYNAMIC_KEYS, GROUP_SETTINGS, TOPIC_SETTINGS, TopicSetting,
};
use textwrap::{Options, WordSeparator, WordSplitter, WrapAlgorithm};

use crate::keys::{Key, Shape, Unit, keys};
use crate::values::{Form, write};
use crate::{Config, kafka, security};

/// `broker config describe`.
pub fn terminal() -> String {
    let mut text = String::new();
    for key in keys() {
        let _ = writeln!(
            text,
            "{}\n    {}. Default: {}.\n    {}\n",
            key.name,
            takes(&Form::of(&key)),
            default(&key),
            key.means
        );
    }
    text
}

/// docs/configuration.md.
pub fn markdown() -> String {
    let mut text = String::from(include_str!("reference/introduction.md"));
    text.push_str("\n## Keys\n\n| Key | Type | Default | Meaning |\n|---|---|---|---|\n");
    for key in keys() {
        if let Shape::Topics(_) = key.shape {
            continue;
        }
        let takes = takes(&Form::of(&key));
        let _ = writeln!(text, "| `{}` | {takes} | {} | {} |", key.name, default(&key), key.means);
    }
    text.push_str(&security::markdown());
    text.push_str(
        "\n## Settings of topics\n\n\
         A setting of a topic has the first of these values that is set:\n\n\
         1. the topic's own: `broker topic create --config`, `broker topic alter --config`, or a client's CreateTopics \
         and IncrementalAlterConfigs\n\
         2. the broker's own, under the key of a node: IncrementalAlterConfigs of that broker; not for \
         `min.insync.replicas`\n\
         3. the cluster's, under the same key: `broker topic alter --cluster-wide --config`, or \
         IncrementalAlterConfigs of the broker with the empty name\n\
         4. the one in the node's configuration file, under the same key\n\
         5. the default\n\n\
         Changes to the first three take effect at once, without a restart. White space around a value is ignored, and \
         `true` and `false` can be in any letter case.\n\n\
         | Setting of a topic | Key of a node | Type | Default | Meaning |\n|---|---|---|---|---|\n",
    );
    for key in keys() {
        let Shape::Topics(TopicSetting { name, .. }) = key.shape else { continue };
        let takes = takes(&Form::of(&key));
        let _ = writeln!(text, "| `{name}` | `{}` | {takes} | {} | {} |", key.name, default(&key), key.means);
    }
    for setting in TOPIC_SETTINGS.iter().filter(|setting| setting.broker_key.is_none()) {
        let TopicSetting { name, kind, default, means, .. } = setting;
        let default = if default.is_empty() { "none".into() } else { format!("`{default}`") };
        let _ = writeln!(text, "| `{name}` | | {} | {default} | {means} |", takes(&Form::of_kind(*kind)));
    }
    let of_file = BrokerSetting::all().map(|setting| setting.name).filter(|name| Key::named(name).is_some());
    let dynamic_keys = DYNAMIC_KEYS.iter().map(|(name, _)| *name).chain(of_file).map(|name| format!("`{name}`"));
    let dynamic_keys = dynamic_keys.collect::<Vec<_>>().join(", ");
    let _ = write!(
        text,
        "\n## Settings of running brokers\n\n\
         `kafka-configs` (IncrementalAlterConfigs) changes a setting for one broker, or for all with \
         `--broker-defaults`. A broker's own value overrides the cluster's, which overrides the configuration file. \
         This works for the defaults for topics above, and for {dynamic_keys}.\n\n\
         The [stores of a listener](security.md#renewing-a-certificate) can be set for one broker. The following can \
         only be set in this way; `broker reassign start --throttle` sets the throttles for a move. Any other key is \
         refused, including `listeners`, `metric.reporters` and `config.providers`.\n\n{}\
         \n## Settings of groups\n\n\
         Set these with `kafka-configs --entity-type groups`. They can be set before the group exists, and stay when \
         it is deleted.\n\n{}\
         \n## Client metrics subscriptions\n\n{}\
         \n## Loggers\n\n{}",
        table(BrokerSetting::all().filter(|setting| Key::named(setting.name).is_none())),
        table(GROUP_SETTINGS.settings.iter()),
        table(CLIENT_METRICS_SETTINGS.settings.iter()),
        include_str!("reference/loggers.md"),
    );
    text + &kafka::markdown()
}

fn table(settings: impl Iterator<Item = &'static BrokerSetting>) -> String {
    let mut text = String::from("| Setting | Type | Default | Meaning |\n|---|---|---|---|\n");
    for BrokerSetting { name, kind, default, means } in settings {
        let default = if default.is_empty() { "none".into() } else { format!("`{default}`") };
        let _ = writeln!(text, "| `{name}` | {} | {default} | {means} |", takes(&Form::of_kind(*kind)));
    }
    text
}

/// In quotes if it continues another key, because TOML does not allow both `a.b` and `a.b.c` without them.
fn toml_name(key: &Key) -> String {
    let continues = |other: Key| key.name.strip_prefix(other.name).is_some_and(|rest| rest.starts_with('.'));
    if keys().any(continues) { format!("{:?}", key.name) } else { key.name.into() }
}

/// A TOML file with every key at its default. A key without a plain default is commented out.
pub fn example() -> String {
    let mut text = String::from(
        "# The configuration of one node: every key with its default.\n\
         # Start the node with: broker serve --config FILE\n",
    );
    let at_spaces = Options::new(118)
        .word_separator(WordSeparator::AsciiSpace)
        .word_splitter(WordSplitter::NoHyphenation)
        .wrap_algorithm(WrapAlgorithm::FirstFit);
    for key in &keys().collect::<Vec<_>>() {
        text.push('\n');
        for line in textwrap::wrap(key.means, &at_spaces) {
            let _ = writeln!(text, "# {line}");
        }
        let _ = writeln!(text, "# {}.", takes(&Form::of(key)).replace('`', "\""));
        match key.absent {
            Some(absent) => {
                let _ = writeln!(text, "# Default: {}.\n# {} = {}", absent.replace('`', "\""), key.name, sample(key));
            }
            None => {
                let _ = writeln!(text, "{} = {}", toml_name(key), sample(key));
            }
        }
    }
    text
}

/// `config` as a TOML file: the keys that differ from their defaults, and those whose default depends on others.
/// Secrets are left out.
pub fn render(config: &Config) -> String {
    let plain = Config::default();
    let differs = |key: &Key| key.absent.is_some() || write(key, config) != write(key, &plain);
    let line = |key: Key| write(&key, config).map(|value| format!("{} = {value}\n", toml_name(&key)));
    let setting = |(key, value): (&str, Option<&str>)| match value {
        Some(value) => format!("{key} = {}\n", toml::Value::from(value)),
        None => format!("# {key} = {}\n", model::Secret::HIDDEN),
    };
    let limits = config.added().listener_limits.iter().map(|(key, value)| format!("{key} = {value}\n"));
    keys()
        .filter(differs)
        .filter_map(line)
        .chain(limits)
        .chain(config.security.settings.public().map(setting))
        .collect()
}

/// The keys of `config` that differ from the defaults, in one line for the log.
pub fn settings(config: &Config) -> String {
    let plain = Config::default();
    let set = keys().filter_map(|key| {
        let value = write(&key, config).filter(|value| write(&key, &plain).as_ref() != Some(value))?;
        Some(format!("{} = {value}", key.name))
    });
    set.collect::<Vec<_>>().join(", ")
}

fn takes(form: &Form) -> String {
    match form {
        Form::Integer { unit, from, to } => {
            let unit = match unit {
                Unit::Count => "Number",
                Unit::Bytes => "Bytes",
                Unit::Milliseconds => "Milliseconds",
            };
            match (*from, *to) {
                (i64::MIN, _) => unit.into(),
                (_, i64::MAX) => format!("{unit}, {from} or more"),
                _ => format!("{unit}, {from} to {to}"),
            }
        }
        Form::Ratio => "Number from 0 to 1".into(),
        Form::Boolean => "`true` or `false`".into(),
        Form::Text(form) => {
            let mut letters = form.chars();
            letters.next().map(|first| first.to_uppercase().chain(letters).collect()).unwrap_or_default()
        }
    }
}

fn default(key: &Key) -> String {
    match key.absent {
        Some(absent) => absent.into(),
        None => format!("`{}`", sample(key)),
    }
}

/// The default, or an example for a key that has none.
fn sample(key: &Key) -> String {
    let stands_for = match key.name {
        "cluster.id" => "\"orders-production\"",
        "advertised.listeners" => "\"broker-1.example.org:9092\"",
        "inter.broker.listener.name" => "\"PLAINTEXT\"",
        "controller.listener.names" => "\"CONTROLLER\"",
        "listener.security.protocol.map" => "\"PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT\"",
        "metrics.listener" => "\"localhost:9404\"",
        "controller.quorum.bootstrap.servers" => "\"localhost:9092\"",
        "metadata.log.dir" => "\"/ssd/metadata\"",
        "authorizer.class.name" => "\"org.apache.kafka.metadata.authorizer.StandardAuthorizer\"",
        "super.users" => "\"User:admin\"",
        "broker.rack" => "\"room-a\"",
        "replica.selector.class" => "\"org.apache.kafka.common.replica.RackAwareReplicaSelector\"",
        _ => "\"\"",
    };
    write(key, &Config::default()).unwrap_or_else(|| stands_for.into())
}
