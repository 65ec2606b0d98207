//! Reads the values of properties. Those that a scenario has keys for become these keys, which claims and reports use.

use serde::de::DeserializeOwned;
use toml::de::DeTable;
use toml::{Table, Value};

use super::Client;
use crate::check::{Checked, Found, wrong};
use crate::cluster::ConfigValue;
use crate::group::Commits;
use crate::nested::ConfigTable;
use crate::parse::{Step, is_stated};
use crate::spec::Spec;
use crate::workload::{Acks, Consumer, Producer, ReadFrom};

/// One table of clients.
struct Reader<'a> {
    file: &'a DeTable<'a>,
    client: Client,
    place: usize,
    config: &'a mut ConfigTable,
}

pub(crate) fn read(scenario: &mut Spec, file: &DeTable<'_>) -> Checked {
    let Spec { base, nested, .. } = scenario;
    for (client, count) in [(Client::Producer, base.producers.len()), (Client::Consumer, base.consumers.len())] {
        for place in 0..count {
            let mut none = ConfigTable::new();
            let own = nested.clients.get_mut(&(client.list(), place)).and_then(|keys| keys.config.as_mut());
            let Some(config) = own.or(base.cluster.is_like_kafka().then_some(&mut none)) else { continue };
            let mut reader = Reader { file, client, place, config };
            reader.values()?;
            if client == Client::Producer {
                reader.producer(&mut base.producers[place])?;
                continue;
            }
            reader.consumer(&mut base.consumers[place])?;
            let group = base.groups.iter().position(|group| Some(&group.name) == base.consumers[place].group.as_ref());
            if let Some(group) = group.filter(|group| !is_stated(file, "groups", *group, "commits")) {
                base.groups[group].commits = Commits::ByItself;
            }
        }
    }
    Ok(())
}

/// Writes the one key that is usually left out, and whose default differs for these clients.
pub(crate) fn write(scenario: &Spec, file: &mut Table) {
    let Some(Value::Array(producers)) = file.get_mut("producers") else { return };
    for (place, producer) in producers.iter_mut().filter_map(Value::as_table_mut).enumerate() {
        if scenario.stated_properties(Client::Producer, place).is_some() {
            producer.entry("idempotent").or_insert(false.into());
        }
    }
}

impl Reader<'_> {
    fn values(&mut self) -> Checked {
        for (name, value) in std::mem::take(self.config) {
            let text = match (self.client.property(&name), self.client.meant(&name)) {
                (Some((.., form)), _) => {
                    form.read(&name, &value.to_string()).map_err(|mistake| (self.here(&name), mistake))?
                }
                (None, Some(meant)) => {
                    let here =
                        [path![self.client.list(), self.place, "config"], vec![Step::Name(name.clone())]].concat();
                    return wrong(here, format!("unknown property \"{name}\""), format!("did you mean \"{meant}\"?"));
                }
                // It has no effect and may be a secret, so reports get only its name.
                (None, None) => String::new(),
            };
            self.config.insert(name, ConfigValue::of_text(&text));
        }
        Ok(())
    }

    fn producer(&mut self, producer: &mut Producer) -> Checked {
        self.take("acks", "acks", &mut producer.acks, |text| text.parse().unwrap_or_default())?;
        self.take("retries", "retries", &mut producer.retries, |text| text.parse().ok())?;
        self.take("compression.type", "compression", &mut producer.compression, word)?;
        let is_possible = producer.acks == Acks::All && producer.retries != Some(0);
        if !self.take("enable.idempotence", "idempotent", &mut producer.idempotent, |text| text == "true")? {
            producer.idempotent = is_possible;
        } else if producer.idempotent && !is_possible && !is_stated(self.file, "producers", self.place, "idempotent") {
            let help = "remove it: by default Kafka uses idempotence wherever it can";
            return wrong(self.here("enable.idempotence"), "enable.idempotence needs acks=all and retries", help);
        }
        Ok(())
    }

    fn consumer(&mut self, consumer: &mut Consumer) -> Checked {
        self.take("group.id", "group", &mut consumer.group, Some)?;
        self.take("client.rack", "rack", &mut consumer.rack, |rack| Some(rack).filter(|rack| !rack.is_empty()))?;
        let has_reset =
            self.take("auto.offset.reset", "from", &mut consumer.from, |text| word(text).unwrap_or_default())?;
        if !has_reset && consumer.group.is_some() {
            consumer.from = ReadFrom::Latest;
        }
        Ok(())
    }

    /// Moves a property into the field of `key`. Returns whether the file has either.
    fn take<T: PartialEq>(
        &mut self,
        name: &str,
        key: &str,
        field: &mut T,
        parse: fn(String) -> T,
    ) -> Result<bool, Found> {
        let has_key = is_stated(self.file, self.client.list(), self.place, key);
        let Some(value) = self.config.remove(name).map(|value| parse(value.to_string())) else { return Ok(has_key) };
        if has_key && value != *field {
            let message = format!("the property {name} contradicts the key `{key}` of this table");
            wrong(self.here(name), message, "set only one of the two")?;
        }
        *field = value;
        Ok(true)
    }

    fn here(&self, name: &str) -> Vec<Step> {
        path![self.client.list(), self.place, "config", name]
    }
}

fn word<T: DeserializeOwned>(text: String) -> Option<T> {
    Value::String(text).try_into().ok()
}
