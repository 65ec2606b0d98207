//! Selectors: whom a fault means, resolved at the moment when it begins.

use std::fmt;
use std::str::FromStr;

use super::{WordError, nearest, word};

/// One partition by its topic's name: `orders/0`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionName {
    /// The name of the topic.
    pub topic: String,
    /// The partition number, from 0.
    pub index: u32,
}

/// One node or several, in words.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Selector {
    /// The broker that leads the partition.
    LeaderOf(PartitionName),
    /// One replica that does not lead, drawn.
    FollowerOf(PartitionName),
    /// Every replica that does not lead.
    FollowersOf(PartitionName),
    /// The leader and its followers.
    ReplicasOf(PartitionName),
    /// One replica in sync that does not lead, drawn.
    FollowerInSyncOf(PartitionName),
    /// Every replica in sync that does not lead.
    FollowersInSyncOf(PartitionName),
    /// The broker that coordinates the group.
    CoordinatorOf(String),
    /// The broker that coordinates the transactions of the pipeline, or of its first copy.
    TransactionCoordinatorOf(String),
    /// The active controller, wherever it runs.
    Controller,
    /// By number, from 1.
    Broker(u32),
    /// One broker, chosen by the seed.
    RandomBroker,
    /// So many brokers, drawn.
    AnyBrokers(u32),
    /// Fewer than half of the brokers, at least one.
    RandomMinority,
    /// More than half of the brokers, not all.
    RandomMajority,
    /// Every broker, but no separate controller.
    AllBrokers,
    /// Brokers and separate controllers.
    AllNodes,
    /// By its place in the file, from 1.
    Producer(u32),
    /// A consumer, by its position in the file, from 1.
    Consumer(u32),
    /// A pipeline, by its position in the file, from 1.
    Pipeline(u32),
    /// A worker, by its position in the file, from 1.
    Worker(u32),
    /// One client, chosen by the seed.
    RandomClient,
    /// Every client of the workload.
    AllClients,
    /// All of these, none of them such a list itself.
    Several(Vec<Selector>),
}

word!(
    Selector,
    "a selector such as \"leader of orders/0\", \"broker 2\", \"controller\" or \"random minority\"",
    "^((leader|followers?|followers? in sync|replicas) of [A-Za-z0-9._-]+/[0-9]+\
     |(transaction )?coordinator of [A-Za-z0-9._-]+|(broker|controller) [0-9]+|rack .+\
     |(producer|consumer|pipeline|worker) [0-9]+([.][0-9]+)?\
     |application [A-Za-z0-9._-]+|any [0-9]+ brokers|controller|random (broker|minority|majority|client)\
     |all (brokers|controllers|nodes|clients))\
     ( and ((leader|followers?|followers? in sync|replicas) of [A-Za-z0-9._-]+/[0-9]+\
     |(transaction )?coordinator of [A-Za-z0-9._-]+|(broker|controller) [0-9]+|rack .+\
     |(producer|consumer|pipeline|worker) [0-9]+([.][0-9]+)?\
     |application [A-Za-z0-9._-]+|any [0-9]+ brokers|controller|random (broker|minority|majority|client)\
     |all (brokers|controllers|nodes|clients)))*$"
);

const FIXED: [(&str, Selector); 8] = [
    ("controller", Selector::Controller),
    ("random broker", Selector::RandomBroker),
    ("random minority", Selector::RandomMinority),
    ("random majority", Selector::RandomMajority),
    ("all brokers", Selector::AllBrokers),
    ("all nodes", Selector::AllNodes),
    ("random client", Selector::RandomClient),
    ("all clients", Selector::AllClients),
];

/// `Selector` is released and cannot get a variant. So a workload with a name is held as `CoordinatorOf`, after this
/// character, which the parser refuses in the name of a group.
const NAMED: char = '\0';
/// The same for a [`Place`].
const PLACE: char = '\u{1}';

/// Nodes that a [`Selector`] has no variant for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Place<'a> {
    /// The brokers, controllers and clients in this rack.
    Rack(&'a str),
    /// The controller with this node id, whether or not it is active.
    Controller(u32),
    /// Every node that has the controller role.
    AllControllers,
}

impl Place<'_> {
    fn parse(text: &str) -> Option<Place<'_>> {
        match text.split_once(' ')? {
            ("rack", name) => Some(Place::Rack(name)),
            ("controller", number) => number.parse().ok().map(Place::Controller),
            ("all", "controllers") => Some(Place::AllControllers),
            _ => None,
        }
    }
}

impl Selector {
    /// The rack or the controllers that it selects. Call it before you match `CoordinatorOf`.
    pub fn place(&self) -> Option<Place<'_>> {
        match self {
            Selector::CoordinatorOf(text) => Place::parse(text.strip_prefix(PLACE)?),
            _ => None,
        }
    }

    /// All instances of the application with this name, or one of them, such as `billing.2`.
    pub fn application(name: &str) -> Selector {
        Selector::CoordinatorOf(format!("{NAMED}application {name}"))
    }

    /// The workload that it selects by name, such as `application billing` or `consumer 1.2`. Call it before you
    /// match `CoordinatorOf`.
    pub fn named_workload(&self) -> Option<&str> {
        match self {
            Selector::CoordinatorOf(name) => name.strip_prefix(NAMED),
            _ => None,
        }
    }

    /// The partition that it speaks of.
    pub fn partition(&self) -> Option<&PartitionName> {
        match self {
            Selector::LeaderOf(partition)
            | Selector::FollowerOf(partition)
            | Selector::FollowersOf(partition)
            | Selector::ReplicasOf(partition)
            | Selector::FollowerInSyncOf(partition)
            | Selector::FollowersInSyncOf(partition) => Some(partition),
            _ => None,
        }
    }

    /// The selectors that it is made of: itself, if it is no list.
    pub fn parts(&self) -> &[Selector] {
        match self {
            Selector::Several(parts) => parts,
            one => std::slice::from_ref(one),
        }
    }

    /// True if it can mean clients.
    pub fn means_clients(&self) -> bool {
        let is_client = |one: &Selector| {
            matches!(
                one,
                Selector::Producer(_)
                    | Selector::Consumer(_)
                    | Selector::Pipeline(_)
                    | Selector::Worker(_)
                    | Selector::RandomClient
                    | Selector::AllClients
            ) || one.named_workload().is_some()
        };
        self.parts().iter().any(is_client)
    }
}

impl fmt::Display for PartitionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.topic, self.index)
    }
}

impl FromStr for PartitionName {
    type Err = WordError;

    fn from_str(text: &str) -> Result<PartitionName, WordError> {
        let wrong = || {
            let help = "write the topic's name, a slash and the partition's number, such as \"orders/0\"";
            WordError::new(format!("\"{text}\" is not a partition"), help)
        };
        let (topic, index) = text.rsplit_once('/').filter(|(topic, _)| !topic.is_empty()).ok_or_else(wrong)?;
        let index = index.parse().map_err(|_| wrong())?;
        Ok(PartitionName { topic: topic.into(), index })
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Selector::CoordinatorOf(text) = self
            && let Some(name) = text.strip_prefix([NAMED, PLACE])
        {
            return f.write_str(name);
        }
        match self {
            Selector::LeaderOf(partition) => write!(f, "leader of {partition}"),
            Selector::FollowerOf(partition) => write!(f, "follower of {partition}"),
            Selector::FollowersOf(partition) => write!(f, "followers of {partition}"),
            Selector::ReplicasOf(partition) => write!(f, "replicas of {partition}"),
            Selector::FollowerInSyncOf(partition) => write!(f, "follower in sync of {partition}"),
            Selector::FollowersInSyncOf(partition) => write!(f, "followers in sync of {partition}"),
            Selector::CoordinatorOf(group) => write!(f, "coordinator of {group}"),
            Selector::TransactionCoordinatorOf(pipeline) => write!(f, "transaction coordinator of {pipeline}"),
            Selector::AnyBrokers(count) => write!(f, "any {count} brokers"),
            Selector::Several(parts) => {
                for (place, part) in parts.iter().enumerate() {
                    write!(f, "{}{part}", if place == 0 { "" } else { " and " })?;
                }
                Ok(())
            }
            Selector::Broker(number) => write!(f, "broker {number}"),
            Selector::Producer(number) => write!(f, "producer {number}"),
            Selector::Consumer(number) => write!(f, "consumer {number}"),
            Selector::Pipeline(number) => write!(f, "pipeline {number}"),
            Selector::Worker(number) => write!(f, "worker {number}"),
            fixed => {
                let word = FIXED.iter().find(|(_, selector)| selector == fixed).map_or("", |(word, _)| word);
                f.write_str(word)
            }
        }
    }
}

impl FromStr for Selector {
    type Err = WordError;

    fn from_str(text: &str) -> Result<Selector, WordError> {
        if text.contains(" and ") {
            let parts: Result<Vec<Selector>, WordError> = text.split(" and ").map(str::parse).collect();
            return Ok(Selector::Several(parts?));
        }
        if let Some((_, selector)) = FIXED.iter().find(|(word, _)| *word == text) {
            return Ok(selector.clone());
        }
        match text.split_once(" of ") {
            Some(("leader", partition)) => return partition.parse().map(Selector::LeaderOf),
            Some(("follower", partition)) => return partition.parse().map(Selector::FollowerOf),
            Some(("followers", partition)) => return partition.parse().map(Selector::FollowersOf),
            Some(("replicas", partition)) => return partition.parse().map(Selector::ReplicasOf),
            Some(("follower in sync", partition)) => return partition.parse().map(Selector::FollowerInSyncOf),
            Some(("followers in sync", partition)) => return partition.parse().map(Selector::FollowersInSyncOf),
            Some(("coordinator", group)) if !group.is_empty() && !group.starts_with([NAMED, PLACE]) => {
                return Ok(Selector::CoordinatorOf(group.into()));
            }
            Some(("transaction coordinator", pipeline)) if !pipeline.is_empty() => {
                return Ok(Selector::TransactionCoordinatorOf(pipeline.into()));
            }
            _ => {}
        }
        if let Some(name) = text.strip_prefix("application ") {
            return Ok(Selector::application(name));
        }
        if Place::parse(text).is_some() {
            return Ok(Selector::CoordinatorOf(format!("{PLACE}{text}")));
        }
        if let Some(("producer" | "consumer" | "pipeline" | "worker", numbers)) = text.split_once(' ')
            && let Some((table, instance)) = numbers.split_once('.')
            && [table, instance].iter().all(|number| number.parse::<u32>().is_ok())
        {
            return Ok(Selector::CoordinatorOf(format!("{NAMED}{text}")));
        }
        if let Some(count) = text.strip_prefix("any ").and_then(|rest| rest.strip_suffix(" brokers")) {
            return count.parse().map(Selector::AnyBrokers).map_err(|_| unknown(text));
        }
        let numbered = text.split_once(' ').and_then(|(noun, number)| Some((noun, number.parse::<u32>().ok()?)));
        match numbered {
            Some(("broker" | "producer" | "consumer" | "pipeline" | "worker", 0)) => {
                Err(WordError::new(format!("\"{text}\" does not exist"), "numbers start at 1"))
            }
            Some(("broker", number)) => Ok(Selector::Broker(number)),
            Some(("producer", number)) => Ok(Selector::Producer(number)),
            Some(("consumer", number)) => Ok(Selector::Consumer(number)),
            Some(("pipeline", number)) => Ok(Selector::Pipeline(number)),
            Some(("worker", number)) => Ok(Selector::Worker(number)),
            _ => Err(unknown(text)),
        }
    }
}

fn unknown(text: &str) -> WordError {
    let message = format!("\"{text}\" is not a selector");
    let partition = text.rsplit(' ').next().filter(|last| last.contains('/')).unwrap_or("orders/0");
    let digits: String = text.chars().filter(char::is_ascii_digit).collect();
    let number = if digits.is_empty() { "1" } else { digits.as_str() };
    let mut candidates: Vec<String> = FIXED.iter().map(|(word, _)| (*word).to_string()).collect();
    candidates.extend(["leader", "follower", "followers", "replicas"].map(|role| format!("{role} of {partition}")));
    candidates.extend(["follower", "followers"].map(|role| format!("{role} in sync of {partition}")));
    candidates.extend(["broker", "producer", "consumer", "pipeline", "worker"].map(|noun| format!("{noun} {number}")));
    candidates.extend([format!("any {number} brokers"), format!("controller {number}"), "all controllers".into()]);
    if let Some(("zone" | "az" | "site" | "dc" | "Rack" | "racks", name)) = text.split_once(' ') {
        return WordError::new(message, format!("did you mean \"rack {name}\"?"));
    }
    let help = match nearest(text, candidates.iter().map(String::as_str)) {
        Some(word) => format!("did you mean \"{word}\"?"),
        None => "write one of: \"leader of orders/0\", \"follower of orders/0\", \"followers of orders/0\", \
                 \"replicas of orders/0\", \"follower in sync of orders/0\", \"followers in sync of orders/0\", \
                 \"coordinator of billing\", \"transaction coordinator of copier\", \"controller\", \"broker 2\", \
                 \"controller 4\", \"all controllers\", \"rack a\", \"consumer 1.2\", \
                 \"any 2 brokers\", \"random broker\", \"random minority\", \"random majority\", \"all brokers\", \
                 \"all nodes\", \"producer 1\", \"consumer 1\", \"pipeline 1\", \"worker 1\", \"random client\", \"all \
                 clients\"; or join several with \" and \""
            .into(),
    };
    WordError::new(message, help)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn selectors_read_back_as_they_were_written() {
        let others = [
            "leader of orders/0",
            "follower of a.b_c/12",
            "followers of x/1",
            "replicas of x/1",
            "follower in sync of x/1",
            "followers in sync of x/1",
            "coordinator of billing",
            "transaction coordinator of copier",
            "pipeline 2",
            "worker 1",
            "consumer 1.2",
            "rack eu-west-1a and controller 4",
            "all controllers",
            "any 2 brokers",
            "broker 2",
            "producer 1",
            "consumer 3",
            "broker 1 and broker 2",
            "leader of orders/0 and random client and controller",
        ];
        for text in FIXED.iter().map(|(word, _)| *word).chain(others) {
            assert_eq!(text.parse::<Selector>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn a_misspelled_selector_gets_a_suggestion() {
        for (slip, meant) in [
            ("leadr of orders/3", "leader of orders/3"),
            ("broker2", "broker 2"),
            ("random minorty", "random minority"),
            ("all broker", "all brokers"),
            ("Controller", "controller"),
            ("any 2 broker", "any 2 brokers"),
            ("follower insync of orders/1", "follower in sync of orders/1"),
            ("broker 1 and brokr 2", "broker 2"),
        ] {
            let error = slip.parse::<Selector>().unwrap_err();
            assert_eq!(error.help, format!("did you mean \"{meant}\"?"));
        }
    }

    proptest! {
        #[test]
        fn no_text_makes_a_selector_panic(text in ".{0,30}") {
            let _ = text.parse::<Selector>();
        }
    }
}
