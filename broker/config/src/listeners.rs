//! The listeners of a node, as in Kafka: each has a name, and a client is sent the addresses of the listener it used.
//!
//! ```text
//!  listeners            INTERNAL://0.0.0.0:9092,HOST://0.0.0.0:29092
//!  advertised.listeners INTERNAL://broker-1:9092,HOST://localhost:29092
//!  inter.broker.listener.name  INTERNAL
//! ```
//! Nodes connect to each other on `inter.broker.listener.name`. The listeners in `controller.listener.names` are for
//! the metadata quorum, and are not advertised to clients.

use std::collections::BTreeMap;

use model::Endpoint;
use security::Protocol;

use crate::Config;

/// The name of a listener that has none.
pub(crate) const UNNAMED: &str = "PLAINTEXT";

/// One address on which a node listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    pub name: String,
    pub endpoint: Endpoint,
    /// The address that is advertised to clients, if it differs.
    pub advertised: Option<Endpoint>,
}

impl Listener {
    pub fn advertised(&self) -> &Endpoint {
        self.advertised.as_ref().unwrap_or(&self.endpoint)
    }
}

/// The values of the listener keys, kept until all keys are read.
#[derive(Clone, Debug, Default)]
pub struct ListenerKeys {
    listeners: Vec<Address>,
    advertised: Vec<Address>,
    between_brokers: Option<String>,
    /// `security.inter.broker.protocol`, unless it is PLAINTEXT.
    protocol_between_brokers: Option<Protocol>,
    pub(crate) protocols: BTreeMap<String, Protocol>,
}

/// One item of `listeners` or `advertised.listeners`.
#[derive(Clone, Debug)]
struct Address {
    name: Option<String>,
    endpoint: Endpoint,
    /// Written as `NAME://:9092`. The endpoint's host is then `0.0.0.0`.
    omits_host: bool,
}

/// A conflict between listener keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenerProblem {
    pub key: &'static str,
    pub message: String,
    pub remedy: String,
}

fn problem(key: &'static str, message: String, remedy: impl Into<String>) -> ListenerProblem {
    ListenerProblem { key, message, remedy: remedy.into() }
}

impl ListenerKeys {
    pub(crate) fn set_listeners(&mut self, text: &str) -> Result<(), String> {
        self.listeners = addresses(text)?;
        Ok(())
    }

    pub(crate) fn set_advertised(&mut self, text: &str) -> Result<(), String> {
        self.advertised = addresses(text)?;
        Ok(())
    }

    pub(crate) fn set_between_brokers(&mut self, text: &str) -> Result<(), String> {
        self.between_brokers = Some(name(text)?);
        Ok(())
    }

    pub(crate) fn set_protocol_between_brokers(&mut self, text: &str) -> Result<(), String> {
        self.protocol_between_brokers = Some(protocol_named(text)?).filter(|protocol| *protocol != Protocol::Plaintext);
        Ok(())
    }

    pub(crate) fn set_protocols(&mut self, text: &str) -> Result<(), String> {
        let protocol_of = |part: &str| {
            let (listener, protocol) =
                part.split_once(':').ok_or_else(|| format!("has \"{part}\", which has no security protocol"))?;
            Ok((name(listener)?, protocol_named(protocol)?))
        };
        self.protocols = text.split(',').map(|part| protocol_of(part.trim())).collect::<Result<_, String>>()?;
        Ok(())
    }

    /// True if the address to advertise for this listener was written without a host.
    pub(crate) fn omits_host(&self, listener: &Listener) -> bool {
        let written = if listener.advertised.is_some() { &self.advertised } else { &self.listeners };
        written.iter().any(|address| address.omits_host && address.endpoint == *listener.advertised())
    }

    /// Sets the listener fields of `config`. A node that is not a broker needs no inter-broker listener.
    ///
    /// # Errors
    /// The first conflict between the keys.
    pub fn settle(&self, config: &mut Config, is_broker: bool) -> Result<(), ListenerProblem> {
        let mut listeners = self.named_listeners(config)?;
        // A broker has no controller listener of its own, and still connects to controllers with its protocol.
        let used = listeners.iter().map(|listener| &listener.name).chain(&config.controller_listener_names);
        let secured =
            used.map(|name| (name.clone(), self.protocol(name))).filter(|(_, one)| *one != Protocol::Plaintext);
        config.security.protocols = secured.collect();
        let names = listeners.iter().map(|listener| listener.name.as_str()).collect::<Vec<_>>().join(", ");
        let is_only_one = listeners.len() == 1;
        for Address { name: named, endpoint, .. } in &self.advertised {
            let advertised_name = named.as_deref().unwrap_or(UNNAMED);
            // An address without a name belongs to the only listener, whatever its name.
            let is_meant =
                |listener: &&mut Listener| listener.name == advertised_name || is_only_one && named.is_none();
            let Some(listener) = listeners.iter_mut().find(is_meant) else {
                let message = format!("advertised.listeners names {advertised_name}, and no listener has that name");
                return Err(problem("advertised.listeners", message, format!("use the names of listeners: {names}")));
            };
            if listener.advertised.replace(endpoint.clone()).is_some() {
                let message = format!("advertised.listeners names {advertised_name} twice");
                return Err(problem("advertised.listeners", message, "name each listener once"));
            }
        }
        let is_of_controllers = |listener: &Listener| config.controller_listener_names.contains(&listener.name);
        let preferred = self.protocol_between_brokers.map_or(UNNAMED, Protocol::name);
        let of_brokers = match &self.between_brokers {
            Some(name) => listeners.iter().position(|listener| listener.name == *name),
            None => listeners
                .iter()
                .position(|listener| listener.name == preferred && !is_of_controllers(listener))
                .or_else(|| listeners.iter().position(|listener| !is_of_controllers(listener))),
        };
        let first = match of_brokers {
            Some(first) => first,
            None if !is_broker => 0,
            None => {
                return Err(match &self.between_brokers {
                    Some(name) => problem(
                        "inter.broker.listener.name",
                        format!("inter.broker.listener.name is {name}, and no listener has that name"),
                        format!("use the name of one of the listeners: {names}"),
                    ),
                    None => problem(
                        "listeners",
                        format!(
                            "a broker needs a listener that is not in controller.listener.names, and has only {names}"
                        ),
                        "add one for clients and other brokers, such as PLAINTEXT://host:9092",
                    ),
                });
            }
        };
        let Listener { name, endpoint, advertised } = listeners.remove(first);
        if let Some(protocol) = self.protocol_between_brokers.filter(|one| is_broker && *one != self.protocol(&name)) {
            let message = format!(
                "security.inter.broker.protocol is {}, which the listener {name} does not use",
                protocol.name()
            );
            return Err(problem("security.inter.broker.protocol", message, "set only inter.broker.listener.name"));
        }
        (config.listener_name, config.listener, config.advertised) = (name, endpoint, advertised);
        config.more_listeners = listeners;
        Ok(())
    }

    fn protocol(&self, name: &str) -> Protocol {
        self.protocols.get(name).copied().or_else(|| Protocol::named(name)).unwrap_or_default()
    }

    fn named_listeners(&self, config: &Config) -> Result<Vec<Listener>, ListenerProblem> {
        let mut listeners: Vec<Listener> = Vec::new();
        let given: Vec<_> = self.listeners.iter().map(|one| (one.name.clone(), one.endpoint.clone())).collect();
        let given = if given.is_empty() { vec![(None, config.listener.clone())] } else { given };
        for (name, endpoint) in given {
            let name = name.unwrap_or_else(|| UNNAMED.into());
            let is_taken = |other: &Listener| other.endpoint == endpoint && endpoint.port != 0;
            let twice = if listeners.iter().any(|other| other.name == name) {
                Some(format!("two listeners have the name {name}"))
            } else if listeners.iter().any(is_taken) {
                Some(format!("two listeners have the address {endpoint}"))
            } else {
                None
            };
            if let Some(message) = twice {
                return Err(problem(
                    "listeners",
                    message,
                    "give each a name and a port: INTERNAL://host:9092,HOST://host:9093",
                ));
            }
            listeners.push(Listener { name, endpoint, advertised: None });
        }
        Ok(listeners)
    }
}

impl Config {
    /// All listeners, the inter-broker listener first.
    pub fn listeners(&self) -> impl Iterator<Item = Listener> {
        let first = Listener {
            name: self.listener_name.clone(),
            endpoint: self.listener.clone(),
            advertised: self.advertised.clone(),
        };
        std::iter::once(first).chain(self.more_listeners.iter().cloned())
    }

    /// The listeners that are advertised to clients.
    pub fn listeners_of_clients(&self) -> impl Iterator<Item = Listener> {
        let is_only_of_controllers = |listener: &Listener| {
            self.controller_listener_names.contains(&listener.name) && listener.name != self.listener_name
        };
        self.listeners().filter(move |listener| !is_only_of_controllers(listener))
    }
}

pub(crate) fn get_listeners(config: &Config) -> Option<String> {
    let listeners: Vec<_> = config.listeners().collect();
    Some(to_text(listeners.iter().map(|listener| (listener.name.as_str(), &listener.endpoint))))
}

pub(crate) fn get_advertised(config: &Config) -> Option<String> {
    // A controller listener is listed only if it has an advertised address of its own.
    let is_listed =
        |one: &Listener| one.advertised.is_some() || config.listeners_of_clients().any(|other| other == *one);
    let listeners: Vec<_> = config.listeners().filter(is_listed).collect();
    let is_set = listeners.iter().any(|listener| listener.advertised.is_some());
    is_set.then(|| to_text(listeners.iter().map(|listener| (listener.name.as_str(), listener.advertised()))))
}

pub(crate) fn get_protocols(config: &Config) -> Option<String> {
    let elsewhere = config.security.protocols.keys().filter(|name| config.listeners().all(|own| own.name != **name));
    let names = config.listeners().map(|listener| listener.name).chain(elsewhere.cloned());
    let pairs: Vec<_> = names.map(|name| format!("{name}:{}", config.security.protocol(&name).name())).collect();
    (1 < pairs.len() || !config.security.protocols.is_empty()).then(|| pairs.join(","))
}

fn protocol_named(text: &str) -> Result<Protocol, String> {
    Protocol::named(text.trim()).ok_or_else(|| format!("has \"{}\", which is not a security protocol", text.trim()))
}

/// The syntax of `listeners` and `advertised.listeners`. A single listener needs no name.
fn to_text<'a>(places: impl IntoIterator<Item = (&'a str, &'a Endpoint)>) -> String {
    let places: Vec<_> = places.into_iter().collect();
    match places[..] {
        [(UNNAMED, endpoint)] => endpoint.to_string(),
        _ => places.iter().map(|(name, endpoint)| format!("{name}://{endpoint}")).collect::<Vec<_>>().join(","),
    }
}

fn addresses(text: &str) -> Result<Vec<Address>, String> {
    text.split(',').map(|part| address(part.trim())).collect()
}

fn address(text: &str) -> Result<Address, String> {
    let (named, place) = match text.split_once("://") {
        Some((named, place)) => (Some(name(named)?), place),
        None => (None, text),
    };
    // An empty host means every interface, as in Kafka.
    let everywhere = place.starts_with(':').then(|| format!("0.0.0.0{place}"));
    let endpoint = everywhere.as_deref().unwrap_or(place).parse().map_err(|why| format!("is invalid: {why}"))?;
    Ok(Address { name: named, endpoint, omits_host: everywhere.is_some() })
}

pub(crate) fn names(text: &str) -> Result<Vec<String>, String> {
    text.split(',').map(name).collect()
}

/// Listener names are case-insensitive, as in Kafka.
fn name(text: &str) -> Result<String, String> {
    let is_name = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    let text = text.trim();
    if text.is_empty() || !text.chars().all(is_name) {
        return Err(format!("has \"{text}\", which is not a valid listener name"));
    }
    Ok(text.to_ascii_uppercase())
}
