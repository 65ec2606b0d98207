//! The listeners of a node, as Kafka configures them: each has a name, and whoever came by one is told of the places of that name.
//!
//! ```text
//!  listeners            INTERNAL://0.0.0.0:9092,HOST://0.0.0.0:29092
//!  advertised.listeners INTERNAL://broker-1:9092,HOST://localhost:29092
//!  inter.broker.listener.name  INTERNAL
//! ```
//! Nodes find each other by the listener of `inter.broker.listener.name`. Those of `controller.listener.names` are for the metadata quorum, and no
//! client is told of them.

use std::collections::BTreeMap;

use model::Endpoint;

use super::Config;

/// The name of a listener that has none.
pub(crate) const UNNAMED: &str = "PLAINTEXT";
const PROTOCOLS: [&str; 4] = [UNNAMED, "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

/// One place where a node listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listener {
    pub name: String,
    pub endpoint: Endpoint,
    /// Where clients are told to connect to, if that is another place.
    pub advertised: Option<Endpoint>,
}

impl Listener {
    pub fn advertised(&self) -> &Endpoint {
        self.advertised.as_ref().unwrap_or(&self.endpoint)
    }
}

/// What the keys say of listeners, until all of them are read.
#[derive(Clone, Debug, Default)]
pub struct ListenerKeys {
    listeners: Vec<(Option<String>, Endpoint)>,
    advertised: Vec<(Option<String>, Endpoint)>,
    between_brokers: Option<String>,
    protocols: BTreeMap<String, String>,
}

/// Two of these keys contradict each other.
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
    pub(super) fn set_listeners(&mut self, text: &str) -> Result<(), String> {
        self.listeners = places(text)?;
        Ok(())
    }

    pub(super) fn set_advertised(&mut self, text: &str) -> Result<(), String> {
        self.advertised = places(text)?;
        Ok(())
    }

    pub(super) fn set_between_brokers(&mut self, text: &str) -> Result<(), String> {
        self.between_brokers = Some(name(text)?);
        Ok(())
    }

    pub(super) fn set_protocols(&mut self, text: &str) -> Result<(), String> {
        let protocol_of = |part: &str| {
            let (listener, protocol) =
                part.split_once(':').ok_or_else(|| format!("has \"{part}\", which names no protocol"))?;
            let (listener, protocol) = (name(listener)?, name(protocol)?);
            let is_known = PROTOCOLS.contains(&protocol.as_str());
            if is_known { Ok((listener, protocol)) } else { Err(format!("has \"{protocol}\", which is no protocol")) }
        };
        self.protocols = text.split(',').map(|part| protocol_of(part.trim())).collect::<Result<_, String>>()?;
        Ok(())
    }

    /// Puts all of it together in `config`. A node that is no broker needs no listener for brokers.
    ///
    /// # Errors
    /// What contradicts.
    pub fn settle(&self, config: &mut Config, is_broker: bool) -> Result<(), ListenerProblem> {
        let mut listeners = self.named_listeners(config)?;
        let names = listeners.iter().map(|listener| listener.name.as_str()).collect::<Vec<_>>().join(", ");
        let is_only_one = listeners.len() == 1;
        for (named, endpoint) in &self.advertised {
            let told = named.as_deref().unwrap_or(UNNAMED);
            // Where there is one, and no name is given, there is no doubt which is meant.
            let is_meant = |listener: &&mut Listener| listener.name == told || is_only_one && named.is_none();
            let Some(listener) = listeners.iter_mut().find(is_meant) else {
                let message = format!("advertised.listeners names {told}, and no listener has that name");
                return Err(problem("advertised.listeners", message, format!("use the names of listeners: {names}")));
            };
            if listener.advertised.replace(endpoint.clone()).is_some() {
                let message = format!("advertised.listeners names {told} twice");
                return Err(problem("advertised.listeners", message, "name each listener once"));
            }
        }
        let is_of_controllers = |listener: &Listener| config.controller_listener_names.contains(&listener.name);
        let of_brokers = match &self.between_brokers {
            Some(name) => listeners.iter().position(|listener| listener.name == *name),
            None => listeners
                .iter()
                .position(|listener| listener.name == UNNAMED && !is_of_controllers(listener))
                .or_else(|| listeners.iter().position(|listener| !is_of_controllers(listener))),
        };
        let first = match of_brokers {
            Some(first) => first,
            None if !is_broker => 0,
            None => {
                let wanted = self.between_brokers.as_deref().unwrap_or("a listener that is not for controllers alone");
                let message = format!("brokers find each other by {wanted}, and no listener is that");
                let key = if self.between_brokers.is_some() { "inter.broker.listener.name" } else { "listeners" };
                return Err(problem(key, message, format!("use the name of one of the listeners: {names}")));
            }
        };
        let Listener { name, endpoint, advertised } = listeners.remove(first);
        (config.listener_name, config.listener, config.advertised) = (name, endpoint, advertised);
        config.more_listeners = listeners;
        Ok(())
    }

    fn named_listeners(&self, config: &Config) -> Result<Vec<Listener>, ListenerProblem> {
        let mut listeners: Vec<Listener> = Vec::new();
        let given = self.listeners.clone();
        let given = if given.is_empty() { vec![(None, config.listener.clone())] } else { given };
        for (name, endpoint) in given {
            let name = name.unwrap_or_else(|| UNNAMED.into());
            let itself = PROTOCOLS.contains(&name.as_str()).then_some(&name);
            if let Some(protocol) = self.protocols.get(&name).or(itself).filter(|protocol| *protocol != UNNAMED) {
                let message = format!("the listener {name} asks for {protocol}; only PLAINTEXT is offered");
                let key =
                    if self.protocols.contains_key(&name) { "listener.security.protocol.map" } else { "listeners" };
                return Err(problem(key, message, "say PLAINTEXT, and keep this node in a network that you trust"));
            }
            let is_taken = |other: &Listener| other.endpoint == endpoint && endpoint.port != 0;
            let twice = if listeners.iter().any(|other| other.name == name) {
                Some(format!("two of several listeners have the name {name}"))
            } else if listeners.iter().any(is_taken) {
                Some(format!("two listeners are at {endpoint}"))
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
    /// All listeners, that of brokers first.
    pub fn listeners(&self) -> impl Iterator<Item = Listener> {
        let first = Listener {
            name: self.listener_name.clone(),
            endpoint: self.listener.clone(),
            advertised: self.advertised.clone(),
        };
        std::iter::once(first).chain(self.more_listeners.iter().cloned())
    }

    /// Those that clients are told of.
    pub fn listeners_of_clients(&self) -> impl Iterator<Item = Listener> {
        let is_only_of_controllers = |listener: &Listener| {
            self.controller_listener_names.contains(&listener.name) && listener.name != self.listener_name
        };
        self.listeners().filter(move |listener| !is_only_of_controllers(listener))
    }
}

/// As `listeners` and `advertised.listeners` are written. One by itself needs no name.
pub(super) fn to_text<'a>(places: impl IntoIterator<Item = (&'a str, &'a Endpoint)>) -> String {
    let places: Vec<_> = places.into_iter().collect();
    match places[..] {
        [(UNNAMED, endpoint)] => endpoint.to_string(),
        _ => places.iter().map(|(name, endpoint)| format!("{name}://{endpoint}")).collect::<Vec<_>>().join(","),
    }
}

fn places(text: &str) -> Result<Vec<(Option<String>, Endpoint)>, String> {
    text.split(',').map(|part| place(part.trim())).collect()
}

fn place(text: &str) -> Result<(Option<String>, Endpoint), String> {
    let (named, place) = match text.split_once("://") {
        Some((named, place)) => (Some(name(named)?), place),
        None => (None, text),
    };
    // Kafka's way to say every interface.
    let everywhere = place.starts_with(':').then(|| format!("0.0.0.0{place}"));
    let endpoint = everywhere.as_deref().unwrap_or(place).parse().map_err(|why| format!("cannot be read: {why}"))?;
    Ok((named, endpoint))
}

/// The name of a listener: Kafka does not tell capital letters from small ones.
pub(super) fn name(text: &str) -> Result<String, String> {
    let is_name = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    let text = text.trim();
    if text.is_empty() || !text.chars().all(is_name) {
        return Err(format!("has \"{text}\", which is no name for a listener"));
    }
    Ok(text.to_ascii_uppercase())
}
