//! `broker transaction`: who writes in transactions, and which of these keeps readers waiting.

use std::fmt::Write;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::{Args, Subcommand};
use client::{Admin, ClientConfig, HangingTransaction, Message, ProducerConfig, TransactionalProducer};
use host::real::RealHost;

use super::cluster_access::{ClusterAccess, refused};
use crate::failure::Failure;

/// List, describe and abort transactions, or leave one open as a test.
#[derive(Args)]
pub(crate) struct Transaction {
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    /// List every transactional id with its state.
    List {
        #[command(flatten)]
        cluster: ClusterAccess,
    },
    /// Show the producer, the age and the partitions of a transaction.
    Describe {
        /// The transactional.id.
        id: String,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
    /// Find hanging transactions: open in a partition, but unknown to their coordinator.
    ///
    /// They block read_committed consumers indefinitely. They can occur if `__transaction_state` was deleted or lost.
    Hanging {
        /// Abort the hanging transactions.
        #[arg(long)]
        abort: bool,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
    Open(Open),
    /// Abort the open transaction of a transactional id.
    ///
    /// This unblocks consumers with isolation.level=read_committed. The transaction's producer is fenced: it gets an
    /// error and must be restarted.
    Abort {
        /// The transactional.id.
        id: String,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
}

/// Write a record in a transaction, and leave the transaction open.
///
/// Use this to test an application and its alerts: consumers with isolation.level=read_committed wait at this record
/// until the transaction times out or `broker transaction abort` aborts it.
#[derive(Args)]
struct Open {
    /// The transactional.id.
    id: String,
    /// The topic to write to.
    topic: String,
    /// The record's value.
    value: String,
    /// The transaction timeout in seconds, after which the coordinator aborts the transaction.
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u32).range(1..=900))]
    timeout: u32,
    #[command(flatten)]
    cluster: ClusterAccess,
}

impl Transaction {
    pub(crate) fn run(self) -> Result<(), Failure> {
        match self.what {
            What::List { cluster } => cluster.run(list),
            What::Describe { id, cluster } => cluster.run(|host, config| describe(host, config, id)),
            What::Open(Open { id, topic, value, timeout, cluster }) => {
                let timeout = Duration::from_secs(timeout.into());
                cluster.run(move |host, config| open(host, config, id, topic, value, timeout))
            }
            What::Hanging { abort: false, cluster } => cluster.run(hanging),
            What::Hanging { abort: true, cluster } => cluster.run(abort_hanging),
            What::Abort { id, cluster } => cluster.run(|host, config| abort(host, config, id)),
        }
    }
}

async fn list(host: RealHost, config: ClientConfig) -> Result<(), Failure> {
    let found = Admin::new(host, config).transactions().await.map_err(refused)?;
    let width = found.iter().map(|one| one.id.len()).max().unwrap_or(0);
    let mut text = String::new();
    for one in &found {
        let _ = writeln!(text, "{:width$}  {}  producer {}", one.id, one.state, one.producer);
    }
    super::print(&text)
}

async fn describe(host: RealHost, config: ClientConfig, id: String) -> Result<(), Failure> {
    let found = Admin::new(host, config).transaction(&id).await.map_err(refused)?;
    let found = found.ok_or_else(|| nobody(&id))?;
    let mut text = format!("{id}  {}, producer {}, epoch {}\n", found.state, found.producer, found.epoch);
    if let Some(began) = found.began.filter(|_| found.is_open()) {
        let _ = writeln!(text, "  open for {} s, timeout {} s", age(began.0).as_secs(), found.timeout.as_secs());
    }
    found.partitions.iter().for_each(|partition| _ = writeln!(text, "  {partition}"));
    super::print(&text)
}

async fn hanging(host: RealHost, config: ClientConfig) -> Result<(), Failure> {
    let found = Admin::new(host, config).hanging_transactions().await.map_err(refused)?;
    if found.is_empty() {
        return super::print("no hanging transactions\n");
    }
    let mut text = String::new();
    found.iter().for_each(|one| _ = writeln!(text, "{}", describe_hanging(one)));
    let _ = writeln!(
        text,
        "these transactions block consumers with isolation.level=read_committed: abort them with --abort"
    );
    super::print(&text)
}

async fn abort_hanging(host: RealHost, config: ClientConfig) -> Result<(), Failure> {
    let admin = Admin::new(host, config);
    let found = admin.hanging_transactions().await.map_err(refused)?;
    if found.is_empty() {
        return super::print("no hanging transactions\n");
    }
    for one in &found {
        admin.abort_hanging_transaction(one).await.map_err(refused)?;
        super::print(&format!("aborted: {}\n", describe_hanging(one)))?;
    }
    Ok(())
}

fn describe_hanging(one: &HangingTransaction) -> String {
    format!("{} from offset {}, producer {}, epoch {}", one.partition, one.first, one.producer, one.epoch)
}

async fn open(
    host: RealHost,
    config: ClientConfig,
    id: String,
    topic: String,
    value: String,
    timeout: Duration,
) -> Result<(), Failure> {
    let config = ProducerConfig::new(config);
    let begun = TransactionalProducer::begin(host, config, &id, timeout).await;
    let mut producer = begun.map_err(|error| Failure::failed(error.to_string()))?;
    let sent = producer.send(&topic.as_str().into(), None, Message::new(value)).await;
    let sent = sent.map_err(|error| Failure::failed(error.to_string()))?;
    let (partition, seconds) = (sent.partition, timeout.as_secs());
    super::print(&format!(
        "{id} has an open transaction with a record in {topic}/{partition}; it times out after {seconds} s\n"
    ))
}

async fn abort(host: RealHost, config: ClientConfig, id: String) -> Result<(), Failure> {
    let admin = Admin::new(host, config);
    let found = admin.transaction(&id).await.map_err(refused)?.ok_or_else(|| nobody(&id))?;
    if !found.is_open() {
        return super::print(&format!("{id} has no open transaction\n"));
    }
    admin.abort_transaction(&id, found.timeout).await.map_err(refused)?;
    super::print(&format!("aborted the transaction of {id}\n"))
}

fn nobody(id: &str) -> Failure {
    Failure::failed(format!("transactional id \"{id}\" does not exist: `broker transaction list` shows all ids"))
}

#[allow(clippy::disallowed_methods, reason = "a tool for people goes by the clock on the wall")]
fn age(began: i64) -> Duration {
    let began = UNIX_EPOCH + Duration::from_millis(u64::try_from(began).unwrap_or(0));
    SystemTime::now().duration_since(began).unwrap_or_default()
}
