//! `broker consume`: records come out as lines.

mod share;

use std::io::{ErrorKind, Write, stdout};
use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use client::{
    Admin, ChangeKind, ClientConfig, ConsumeError, Consumer, ConsumerConfig, GroupConfig, GroupConsumer, OutOfRange,
    Position, ShareConfig, StoredRecord, TopicPartition,
};
use host::Host;
use host::real::RealHost;
use model::sorted::SortedMap;
use model::text::counted;
use model::{Offset, Timestamp};
use tokio::signal::unix::{SignalKind, signal};
use toml::value::Datetime;

use super::cluster_access::{ClusterAccess, find_served_topic};
use crate::failure::Failure;

/// How long one poll waits for records.
pub(super) const POLL: Duration = Duration::from_millis(500);
/// Without a record for so long, a reader that wants an end gives up: no leader answers.
pub(super) const PATIENCE: Duration = Duration::from_secs(30);

/// Read records and print the value of each on a line.
///
/// Exits at the end of the topic, as it was when the command started; with --follow it waits for more records. Order is
/// kept within each partition. The number of records is printed to standard error.
#[derive(Args)]
pub(crate) struct Consume {
    /// The topic to read.
    topic: String,
    /// Where to start: earliest, latest, an offset such as 4200, or a time such as 2026-01-31T12:00:00Z (UTC if no time
    /// zone is given).
    #[arg(long, value_name = "POSITION", default_value = "earliest")]
    from: Begin,
    /// Exit after this many records.
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..))]
    count: Option<u64>,
    /// Wait for more records at the end.
    #[arg(long)]
    follow: bool,
    /// Read only this partition. May be given more than once. Default: all partitions.
    #[arg(long = "partition", value_name = "NUMBER", value_parser = clap::value_parser!(i32).range(0..))]
    partitions: Vec<i32>,
    /// Also print each record's key, followed by this text.
    #[arg(long, value_name = "TEXT")]
    key_separator: Option<String>,
    /// Print each record's partition and offset in front of it.
    #[arg(long)]
    places: bool,
    /// The rack of this consumer (client.rack). Brokers with a rack-aware replica.selector.class let it read from a
    /// follower there.
    #[arg(long, value_name = "NAME")]
    rack: Option<String>,
    /// Read as a member of this group. The members share the partitions, and each starts at the group's committed
    /// offsets; --from (earliest or latest) applies only to partitions without one. Exits after --count records, or on
    /// ctrl-c.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["partitions", "follow"])]
    group: Option<String>,
    /// Read as a member of this share group: each record goes to one member. A new group starts at the end of the
    /// topic; `broker group alter` and `broker group reset --share` change that. Exits after --count records, or on
    /// ctrl-c.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["partitions", "follow", "group", "from"])]
    share_group: Option<String>,
    /// What to tell the share group about each record once it is printed. Default: accept.
    #[arg(
        long,
        value_name = "TYPE",
        requires = "share_group",
        conflicts_with_all = ["partitions", "follow", "group", "from"]
    )]
    acknowledge: Option<share::Acknowledge>,
    #[command(flatten)]
    cluster: ClusterAccess,
}

/// A place to begin, as people write it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Begin(pub(super) Position);

impl FromStr for Begin {
    type Err = String;

    fn from_str(text: &str) -> Result<Begin, String> {
        let position = match text {
            "earliest" => Position::Earliest,
            "latest" => Position::Latest,
            _ => match text.parse::<i64>() {
                Ok(offset) if 0 <= offset => Position::Offset(Offset(offset)),
                Ok(_) => return Err("an offset must be 0 or more".into()),
                Err(_) => Position::Time(timestamp(text).ok_or(
                    "expected earliest, latest, an offset, or a time such as 2026-01-31T12:00:00Z or 2026-01-31",
                )?),
            },
        };
        Ok(Begin(position))
    }
}

/// A date, with a time or without, in UTC unless it names its zone.
fn timestamp(text: &str) -> Option<Timestamp> {
    let Datetime { date: Some(date), time, offset } = text.parse().ok()? else { return None };
    let zone_minutes = match offset {
        Some(toml::value::Offset::Custom { minutes }) => i64::from(minutes),
        Some(toml::value::Offset::Z) | None => 0,
    };
    let time_of_day_ms = time.map_or(0, |time| {
        let seconds = i64::from(time.hour) * 3_600 + i64::from(time.minute) * 60 + i64::from(time.second.unwrap_or(0));
        seconds * 1_000 + i64::from(time.nanosecond.unwrap_or(0)) / 1_000_000
    });
    // Years start in March, so that a leap day is a year's last, and in eras of 400 years (Gregorian calendar).
    let (year, month, day) = (i64::from(date.year), i64::from(date.month), i64::from(date.day));
    let year = if month <= 2 { year - 1 } else { year };
    let day_of_year = (153 * ((month + 9) % 12) + 2) / 5 + day - 1;
    let days = year * 365 + year / 4 - year / 100 + year / 400 + day_of_year - 719_468;
    Some(Timestamp(days * 86_400_000 + time_of_day_ms - zone_minutes * 60_000))
}

impl Consume {
    pub(crate) fn run(self) -> Result<(), Failure> {
        let Consume {
            topic,
            from,
            count,
            follow,
            partitions,
            key_separator,
            places,
            rack,
            group,
            share_group,
            acknowledge,
            cluster,
        } = self;
        cluster.run(async move |host: RealHost, config: ClientConfig| {
            let info = find_served_topic(&Admin::new(host.clone(), config.clone()), &topic).await?;
            let lines = Lines { output: Vec::new(), key_separator, places };
            if let Some(group) = share_group {
                let config = ShareConfig::new(ClientConfig { rack, ..config }, &group);
                return share::consume(host, config, topic, count, acknowledge.unwrap_or_default(), lines).await;
            }
            if let Some(group) = group {
                let config = ConsumerConfig::new(ClientConfig { rack, ..config });
                return in_group(host, config, &group, topic, from, count, lines).await;
            }
            let all = info.partitions.len() as i32;
            if let Some(absent) = partitions.iter().find(|partition| all <= **partition) {
                return Err(Failure::bad_input(format!(
                    "{topic} has {all} partition(s): there is no partition {absent}"
                )));
            }
            let chosen = if partitions.is_empty() { (0..all).collect() } else { partitions };
            let chosen: Vec<_> = chosen.into_iter().map(|index| TopicPartition::new(&topic, index)).collect();
            let out_of_range =
                if matches!(from.0, Position::Offset(_)) { OutOfRange::Fail } else { OutOfRange::Earliest };
            let config = ConsumerConfig { out_of_range, ..ConsumerConfig::new(ClientConfig { rack, ..config }) };
            let ends = if follow { None } else { Some(ends(&host, &config, &chosen).await?) };
            let mut reading = Reading {
                consumer: Consumer::new(host.clone(), config),
                host,
                ends,
                left: count.unwrap_or(u64::MAX),
                read: 0,
                lines,
            };
            reading.consumer.assign(chosen.into_iter().map(|partition| (partition, from.0)));
            let result = reading.run().await;
            eprintln!("{} read", counted(reading.read, "record"));
            result
        })
    }
}

/// Reads as a member of a group. What was printed is committed.
async fn in_group(
    host: RealHost,
    config: ConsumerConfig,
    group: &str,
    topic: String,
    from: Begin,
    count: Option<u64>,
    mut lines: Lines,
) -> Result<(), Failure> {
    let out_of_range = match from.0 {
        Position::Earliest => OutOfRange::Earliest,
        Position::Latest => OutOfRange::Latest,
        Position::Offset(_) | Position::Time(_) => {
            return Err(Failure::bad_input(format!(
                "with --group, --from must be earliest or latest: to start elsewhere, first run `broker group reset \
                 {group} --topic {topic} --to POSITION --execute`"
            )));
        }
    };
    let config = ConsumerConfig { out_of_range, ..config };
    let mut consumer = GroupConsumer::new(host, config, GroupConfig::new(group), &[topic]);
    let (count, mut read, mut unwritten) = (count.unwrap_or(u64::MAX), 0_u64, Vec::new());
    let interrupted = stop_requested()?;
    let work = async {
        while read < count {
            let polled = consumer.poll(POLL).await.map_err(Failure::failed)?;
            let firsts =
                polled.iter().filter_map(|batch| Some((batch.partition.clone(), batch.records.first()?.offset)));
            unwritten = firsts.collect();
            for change in consumer.take_changes() {
                let what = match change.kind {
                    ChangeKind::Assigned => "assigned:",
                    ChangeKind::Revoked | ChangeKind::Lost => "revoked:",
                };
                let partitions: Vec<String> = change.partitions.iter().map(ToString::to_string).collect();
                if !partitions.is_empty() {
                    eprintln!("{what} {}", partitions.join(", "));
                }
            }
            let mut taken = 0;
            for batch in &polled {
                for stored in &batch.records {
                    if read + taken == count {
                        // A poll may return more records than requested. Leave the rest for the next consumer.
                        consumer.seek(&batch.partition, Position::Offset(stored.offset));
                        break;
                    }
                    lines.push(batch.partition.partition, stored);
                    taken += 1;
                }
            }
            if !lines.flush().await? {
                break;
            }
            read += taken;
            unwritten.clear();
        }
        Ok(())
    };
    let result = tokio::select! {
        biased;
        () = interrupted => Ok(()),
        result = work => result,
    };
    // Any record of the last poll may be missing from the output.
    for (partition, first) in &unwritten {
        consumer.seek(partition, Position::Offset(*first));
    }
    // After SIGHUP the terminal is gone, and printing to it fails.
    consumer.close().await;
    let rest = if unwritten.is_empty() { "" } else { "; the group will read again whatever was printed after them" };
    let _unheard = writeln!(std::io::stderr(), "{} read{rest}", counted(read, "record"));
    result
}

/// Where each partition ends now.
pub(super) async fn ends(
    host: &RealHost,
    config: &ConsumerConfig,
    partitions: &[TopicPartition],
) -> Result<SortedMap<TopicPartition, Offset>, Failure> {
    let known = available_ends(host, config, partitions, PATIENCE).await?;
    if known.len() < partitions.len() { Err(no_answer()) } else { Ok(known) }
}

/// The same for those partitions whose leader reports the end within `timeout`.
pub(super) async fn available_ends(
    host: &RealHost,
    config: &ConsumerConfig,
    partitions: &[TopicPartition],
    timeout: Duration,
) -> Result<SortedMap<TopicPartition, Offset>, Failure> {
    let mut consumer = Consumer::new(host.clone(), config.clone());
    consumer.assign(partitions.iter().map(|partition| (partition.clone(), Position::Latest)));
    let deadline = host.now() + timeout;
    let mut known = SortedMap::new();
    loop {
        for partition in partitions {
            // A position moves on with the records that arrive while another partition is awaited.
            if let Some(end) = consumer.position(partition) {
                known.entry(partition.clone()).or_insert(end);
                consumer.pause(partition);
            }
        }
        if known.len() == partitions.len() || deadline <= host.now() {
            return Ok(known);
        }
        consumer.poll(Duration::from_millis(20)).await.map_err(failed)?;
    }
}

struct Reading {
    host: RealHost,
    consumer: Consumer<RealHost>,
    /// None reads on for ever.
    ends: Option<SortedMap<TopicPartition, Offset>>,
    left: u64,
    read: u64,
    lines: Lines,
}

impl Reading {
    async fn run(&mut self) -> Result<(), Failure> {
        let mut heard = self.host.now();
        while 0 < self.left && !self.is_at_end() {
            let polled = match self.consumer.poll(POLL).await {
                Err(ref truncation @ ConsumeError::Truncated { ref partition, agreed, .. }) => {
                    eprintln!("{truncation}");
                    self.end_at_most(partition, agreed);
                    continue;
                }
                polled => polled.map_err(failed)?,
            };
            if !polled.is_empty() {
                heard = self.host.now();
            } else if self.ends.is_some() && PATIENCE < self.host.now().since(heard) {
                return Err(no_answer());
            }
            for batch in polled {
                // What was written since the end was looked at is for those who follow.
                let end = self.ends.as_ref().and_then(|ends| ends.get(&batch.partition)).copied();
                let wanted = batch.records.iter().filter(|stored| end.is_none_or(|end| stored.offset < end));
                for stored in wanted.take(usize::try_from(self.left).unwrap_or(usize::MAX)) {
                    self.left -= 1;
                    self.read += 1;
                    self.lines.push(batch.partition.partition, stored);
                }
            }
            if !self.lines.flush().await? {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Of what was there when this began no more is left.
    fn end_at_most(&mut self, partition: &TopicPartition, left: Offset) {
        if let Some(end) = self.ends.as_mut().and_then(|ends| ends.get_mut(partition)) {
            *end = left.min(*end);
        }
    }

    fn is_at_end(&self) -> bool {
        let Some(ends) = &self.ends else { return false };
        ends.iter().all(|(partition, end)| self.consumer.position(partition).is_some_and(|position| *end <= position))
    }
}

/// Records as lines on standard output.
struct Lines {
    /// The lines of one poll.
    output: Vec<u8>,
    key_separator: Option<String>,
    places: bool,
}

impl Lines {
    fn push(&mut self, partition: i32, stored: &StoredRecord) {
        if self.places {
            self.output.extend(format!("{partition}\t{}\t", stored.offset).as_bytes());
        }
        if let Some(separator) = &self.key_separator {
            self.output.extend(stored.record.key.as_deref().unwrap_or_default());
            self.output.extend(separator.as_bytes());
        }
        self.output.extend(stored.record.value.as_deref().unwrap_or_default());
        self.output.push(b'\n');
    }

    /// False once nobody reads them any more, as after `head`. Another thread writes, so that heartbeats and signals
    /// are handled while the output blocks.
    async fn flush(&mut self) -> Result<bool, Failure> {
        let output = std::mem::take(&mut self.output);
        // `Stdout` reports success for a descriptor that is not open for writing.
        #[cfg(unix)]
        let write =
            move || std::fs::File::from(std::os::fd::AsFd::as_fd(&stdout()).try_clone_to_owned()?).write_all(&output);
        #[cfg(not(unix))]
        let write = move || stdout().write_all(&output).and_then(|()| stdout().flush());
        #[allow(clippy::disallowed_methods, reason = "this command is never simulated")]
        let written = tokio::task::spawn_blocking(write).await.map_err(Failure::failed)?;
        still_read(written)
    }
}

fn still_read(result: std::io::Result<()>) -> Result<bool, Failure> {
    match result {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(Failure::failed(format!("cannot write to standard output: {error}"))),
    }
}

pub(super) fn failed(error: ConsumeError) -> Failure {
    Failure::failed(error)
}

pub(super) fn no_answer() -> Failure {
    Failure::failed(format!("no partition leader responded for {} s: are the brokers running?", PATIENCE.as_secs()))
}

/// Resolves at ctrl-c, SIGTERM or SIGHUP, so that a member can leave its group.
fn stop_requested() -> Result<impl Future<Output = ()>, Failure> {
    let mut terminate = signal(SignalKind::terminate()).map_err(Failure::failed)?;
    let stops_on_hangup = !super::serve::ignores_hangup();
    let mut hangup = signal(SignalKind::hangup()).map_err(Failure::failed)?;
    Ok(async move {
        tokio::select! {
            biased;
            _ = tokio::signal::ctrl_c() => {}
            _ = hangup.recv(), if stops_on_hangup => {}
            _ = terminate.recv() => {}
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_parses_from_a_keyword_an_offset_or_a_time() {
        let place = |text: &str| text.parse::<Begin>().map(|begin| begin.0);
        assert_eq!(place("earliest"), Ok(Position::Earliest));
        assert_eq!(place("latest"), Ok(Position::Latest));
        assert_eq!(place("4200"), Ok(Position::Offset(Offset(4200))));
        assert_eq!(place("1970-01-01"), Ok(Position::Time(Timestamp(0))));
        assert_eq!(place("2000-02-29T12:00:00.250Z"), Ok(Position::Time(Timestamp(951_825_600_250))));
        assert_eq!(place("2026-03-01T01:30:00+01:30"), Ok(Position::Time(Timestamp(1_772_323_200_000))));
        assert!(place("-1").unwrap_err().contains("0 or more"));
        assert!(place("yesterday").unwrap_err().contains("expected earliest"));
        assert!(place("12:00:00").is_err(), "a time without a date is no place");
    }
}
