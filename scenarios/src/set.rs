//! `--set key=value`: a scenario file with a value put in place of another, before it is read strictly.
//!
//! ```text
//! cluster.brokers=5            a key in tables          producers.0.rate=50/s        an item of a list, from 0
//! expect.reach=["all read"]    a value as in TOML       faults.0.crash=broker 2      or a text without its quotes
//! topics.*.replicas=2          every item of a list     cluster.config.a.b=1         Kafka's keys need no quotes
//! ```

use std::str::FromStr;

use config::keys::Key;
use toml_edit::{DocumentMut, Item, Value};

use crate::error::{Mistake, ScenarioError};
use crate::properties::Client;
use crate::settings::topic_settings;
use crate::words::WordError;

/// One value to put into a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    keys: Vec<String>,
    value: String,
}

impl FromStr for Setting {
    type Err = WordError;

    fn from_str(text: &str) -> Result<Setting, WordError> {
        let wrong = |message: String| {
            let help = "write a dotted key, = and a value, such as cluster.brokers=5 or producers.0.rate=50/s";
            WordError::new(message, help)
        };
        let (path, value) =
            text.split_once('=').ok_or_else(|| wrong(format!("\"{text}\" is not of the form key=value")))?;
        let keys = toml_edit::Key::parse(&path.trim().replace(".*.", ".'*'."))
            .map_err(|_| wrong(format!("\"{path}\" is not a valid key")))?;
        let mut keys: Vec<String> = keys.into_iter().map(|key| key.get().to_owned()).collect();
        if let Some(config) = keys.iter().position(|key| key == "config").filter(|config| config + 1 < keys.len()) {
            let name = keys.split_off(config + 1).join(".");
            keys.push(name);
        }
        if let Some(help) = paths_of(&keys.join(".")) {
            return Err(WordError::new(format!("{} needs its place in the scenario", path.trim()), help));
        }
        Ok(Setting { keys, value: value.trim().to_owned() })
    }
}

/// Where one of Kafka's keys can be set.
fn paths_of(name: &str) -> Option<String> {
    let of_clients = Client::ALL.into_iter().filter(|client| client.property(name).is_some()).map(Client::list);
    let lists = of_clients.chain(topic_settings().any(|(known, _)| known == name).then_some("topics"));
    let mut paths: Vec<String> = lists.map(|list| format!("'{list}.*.config.{name}'")).collect();
    paths.extend(Key::named(config::canonical_name(name)).map(|_| format!("cluster.config.{name}")));
    (!paths.is_empty()).then(|| format!("write {}", paths.join(" or ")))
}

/// As it is written on a command line, without quotes against a shell.
impl std::fmt::Display for Setting {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let written = |key: &String| if key == "*" { key.clone() } else { toml_edit::Key::new(key).to_string() };
        let keys: Vec<String> = self.keys.iter().map(written).collect();
        write!(f, "{}={}", keys.join("."), self.value)
    }
}

impl Setting {
    /// The file's text with this value in it.
    ///
    /// # Errors
    /// If the text is no TOML, or has no such place.
    pub fn apply(&self, file_name: &str, text: &str) -> Result<String, ScenarioError> {
        let refuse = |span: Option<std::ops::Range<usize>>, message: String, help: String| {
            ScenarioError::new(file_name, text, span.unwrap_or(0..0), Mistake::new(message, help))
        };
        let mut document = text.parse::<DocumentMut>().map_err(|error| {
            let help = "check the TOML syntax here: key = value, with strings in quotes";
            refuse(error.span(), error.message().replace('\n', "; "), help.into())
        })?;
        self.put(document.as_item_mut(), &self.keys)
            .map_err(|WordError { message, help }| refuse(None, message, help))?;
        Ok(document.to_string())
    }

    fn put(&self, here: &mut Item, keys: &[String]) -> Result<(), WordError> {
        let (last, place) = match keys {
            [] => return Ok(()),
            [last] => (last, self.step(here, last)?),
            [all, rest @ ..] if all == "*" => {
                let count = (0..).take_while(|index: &usize| here.get(index).is_some()).count();
                if count == 0 {
                    return Err(WordError::new(format!("--set {self}: * matches no table"), "add one to the file"));
                }
                return (0..count).try_for_each(|index| self.put(&mut here[index], rest));
            }
            [key, rest @ ..] => return self.put(self.step(here, key)?, rest),
        };
        if place.is_table() || place.is_array_of_tables() && !self.value().is_array() {
            return Err(WordError::new(format!("--set {self}: {last} is a table"), "name one of its keys"));
        }
        *place = Item::Value(self.value());
        Ok(())
    }

    /// The place one key further in; a key that is not there yet is made.
    fn step<'a>(&self, here: &'a mut Item, key: &str) -> Result<&'a mut Item, WordError> {
        let nowhere = |message: String, help: String| WordError::new(format!("--set {self}: {message}"), help);
        let length = match &*here {
            Item::ArrayOfTables(tables) => Some(tables.len()),
            Item::Value(Value::Array(items)) => Some(items.len()),
            _ => None,
        };
        let Some(length) = length else {
            if matches!(here, Item::Value(value) if !value.is_inline_table()) {
                return Err(nowhere(
                    format!("the value before {key} is not a table or a list"),
                    "set that value itself".into(),
                ));
            }
            if here.is_none() && key.parse::<usize>().is_ok() {
                return Err(nowhere(format!("there is no item {key}"), "add that table to the file".into()));
            }
            let is_new = here.get(key).is_none();
            let place = &mut here[key];
            if is_new {
                *place = Item::None;
            }
            return Ok(place);
        };
        match key.parse::<usize>() {
            Ok(index) if index < length => Ok(&mut here[index]),
            Ok(index) => {
                let help = if length == 0 { "the list is empty".into() } else { format!("write 0 to {}", length - 1) };
                Err(nowhere(format!("there is no item {index}"), help))
            }
            Err(_) => Err(nowhere(format!("{key} is not a list index"), "write a number, starting at 0".into())),
        }
    }

    /// As TOML if it is that, else as a text.
    fn value(&self) -> Value {
        self.value.parse().unwrap_or_else(|_| Value::from(self.value.as_str()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "title = \"t\" # kept\n[cluster]\nbrokers = 3\n\n[[producers]]\ntopic = \"orders\"\n\n\
        [[faults]]\nat = \"1s\"\npartition = { split = \"broker 1\" }\n";

    fn set(setting: &str) -> Result<String, String> {
        let setting: Setting = setting.parse().map_err(|error: WordError| error.to_string())?;
        setting.apply("t.toml", TEXT).map_err(|error| error.message().to_owned())
    }

    #[test]
    fn setting_a_value_changes_nothing_else() {
        assert_eq!(set("cluster.brokers=5").unwrap(), TEXT.replace("brokers = 3", "brokers =5").replace("=5", "= 5"));
        assert!(set("title=other").unwrap().contains("title = \"other\""));
        assert!(set("producers.0.rate=50/s").unwrap().contains("topic = \"orders\"\nrate = \"50/s\"\n"));
        assert!(set("faults.0.partition.split=broker 2").unwrap().contains("{ split = \"broker 2\" }"));
        assert!(set("cluster.config.\"a.b\"=1").unwrap().contains("\"a.b\" = 1"));
        assert!(set("expect.reach=[\"all read\"]").unwrap().contains("reach = [\"all read\"]"));
    }

    #[test]
    fn a_star_sets_every_table_and_kafkas_keys_need_no_quotes() {
        let setting: Setting = "producers.*.config.linger.ms=20".parse().unwrap();
        let text = setting.apply("t.toml", "[[producers]]\n[[producers]]\nconfig = { acks = 1 }").unwrap();
        assert_eq!(text.matches("\"linger.ms\" = 20").count(), 2, "{text}");
        assert_eq!(setting.to_string().parse(), Ok(setting));
        assert_eq!(set("consumers.*.count=2").unwrap_err(), "--set consumers.*.count=2: * matches no table");
        assert_eq!("acks=1".parse::<Setting>().unwrap_err().help, "write 'producers.*.config.acks'");
    }

    #[test]
    fn an_unknown_path_is_reported() {
        assert_eq!(set("cluster.brokers").unwrap_err(), "\"cluster.brokers\" is not of the form key=value");
        assert_eq!(set("=3").unwrap_err(), "\"\" is not a valid key");
        assert_eq!(set("producers.4.rate=1/s").unwrap_err(), "--set producers.4.rate=1/s: there is no item 4");
        assert_eq!(set("producers.first=1").unwrap_err(), "--set producers.first=1: first is not a list index");
        assert_eq!(set("title.x=1").unwrap_err(), "--set title.x=1: the value before x is not a table or a list");
        assert_eq!(set("cluster=1").unwrap_err(), "--set cluster=1: cluster is a table");
    }
}
