//! The consumers of `--end-to-end`. They share the producer's clock, and each value says which record it is.

use std::cell::RefCell;
use std::time::Duration;

use bytes::{Buf, Bytes};
use client::{
    Admin, ClientConfig, Consumer, ConsumerConfig, GroupConfig, GroupConsumer, GroupOffset, Polled, Position,
    TopicPartition,
};
use futures_util::future::{join_all, try_join_all};
use host::Host;
use host::real::RealHost;
use model::Time;

use super::latencies::Latencies;
use super::produce::Schedule;
use crate::command::cluster_access::refused;
use crate::command::consume::{PATIENCE, POLL, ends, failed};
use crate::failure::Failure;

/// A value begins with the random id of its round, and the number of its record.
pub(super) const MARK_BYTES: usize = 16;

pub(super) fn marked(value: &[u8], round: u64, number: u64) -> Bytes {
    [&round.to_be_bytes(), &number.to_be_bytes(), &value[MARK_BYTES..]].concat().into()
}

/// Several rebalances fit, each with Kafka's initial delay.
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);

enum Reader {
    Alone(Box<Consumer<RealHost>>),
    Member(Box<GroupConsumer<RealHost>>),
}

impl Reader {
    async fn poll(&mut self) -> Result<Vec<Polled>, Failure> {
        match self {
            Reader::Alone(consumer) => consumer.poll(POLL).await.map_err(failed),
            Reader::Member(member) => member.poll(POLL).await.map_err(|error| Failure::failed(error.to_string())),
        }
    }

    fn partitions(&self) -> usize {
        match self {
            Reader::Alone(consumer) => consumer.assignment().count(),
            Reader::Member(member) => member.assignment().count(),
        }
    }
}

/// Each group, with its name if it is one, gets every record.
pub(super) struct Readers(Vec<(Option<String>, Vec<Reader>)>);

/// The counted records that one group has got.
struct Progress {
    seen: Vec<u64>,
    missing: u64,
    heard: Time,
}

impl Readers {
    /// They are connected, and at the end of the partitions. `groups` is their number, and that of their members.
    pub(super) async fn connect(
        host: &RealHost,
        client: &ClientConfig,
        partitions: &[TopicPartition],
        groups: Option<(u32, u32)>,
    ) -> Result<Readers, Failure> {
        let config = ConsumerConfig::new(client.clone());
        let ends = ends(host, &config, partitions).await?;
        let Some((groups, members)) = groups else {
            let mut consumer = Consumer::new(host.clone(), config);
            consumer.assign(ends.into_iter().map(|(partition, end)| (partition, Position::Offset(end))));
            consumer.poll(POLL).await.map_err(failed)?;
            return Ok(Readers(vec![(None, vec![Reader::Alone(Box::new(consumer))])]));
        };
        let offsets = ends.into_iter().map(|(partition, end)| (partition, GroupOffset::new(end))).collect();
        let (admin, topics) = (Admin::new(host.clone(), client.clone()), [partitions[0].topic.to_string()]);
        let mut readers = Readers(Vec::new());
        for name in (0..groups).map(|_| format!("broker-bench-{:016x}", host.entropy())) {
            admin.set_group_offsets(&name, &offsets).await.map_err(refused)?;
            let member = |_| GroupConsumer::new(host.clone(), config.clone(), GroupConfig::new(&name), &topics);
            let members = (0..members).map(member).map(|member| Reader::Member(Box::new(member))).collect();
            readers.0.push((Some(name), members));
        }
        let is_settled = |(_, members): &(_, Vec<Reader>)| {
            let busy = members.iter().filter(|member| 0 < member.partitions()).count();
            members.iter().map(Reader::partitions).sum::<usize>() == partitions.len()
                && busy == members.len().min(partitions.len())
        };
        let deadline = host.now() + JOIN_TIMEOUT;
        while !readers.0.iter().all(is_settled) {
            let polled = try_join_all(readers.0.iter_mut().flat_map(|(_, members)| members).map(Reader::poll)).await;
            if polled.is_err() || deadline < host.now() {
                readers.close(host, client).await;
                polled?;
                return Err(Failure::failed("the consumer groups have not formed within a minute"));
            }
        }
        Ok(readers)
    }

    /// Reads until every group has every counted record. Of a duplicate, the first copy counts.
    pub(super) async fn read(&mut self, host: &RealHost, round: u64, schedule: Schedule) -> Result<Latencies, Failure> {
        let latencies = RefCell::new(Latencies::default());
        let begin = |_| RefCell::new(Progress { seen: Vec::new(), missing: schedule.records, heard: host.now() });
        let progress = Vec::from_iter((0..self.0.len()).map(begin));
        let read = async |(reader, progress): (&mut Reader, &RefCell<Progress>)| {
            while 0 < progress.borrow().missing {
                let polled = reader.poll().await?;
                progress.borrow_mut().add(&polled, host.now(), round, schedule, &mut latencies.borrow_mut())?;
            }
            Ok::<(), Failure>(())
        };
        let groups = self.0.iter_mut().zip(&progress);
        try_join_all(groups.flat_map(|((_, members), own)| members.iter_mut().map(move |one| (one, own))).map(read))
            .await?;
        Ok(latencies.into_inner())
    }

    /// Deletes the groups. One that stays expires by itself.
    pub(super) async fn close(self, host: &RealHost, config: &ClientConfig) {
        for (name, readers) in self.0 {
            let members =
                readers.into_iter().filter_map(|one| if let Reader::Member(one) = one { Some(one) } else { None });
            join_all(members.map(|member| member.close())).await;
            if let Some(name) = name {
                _ = Admin::new(host.clone(), config.clone()).delete_group(&name).await;
            }
        }
    }
}

impl Progress {
    fn add(
        &mut self,
        polled: &[Polled],
        now: Time,
        round: u64,
        schedule: Schedule,
        latencies: &mut Latencies,
    ) -> Result<(), Failure> {
        let Progress { seen, missing, heard } = self;
        for mut value in polled.iter().flat_map(|batch| &batch.records).filter_map(|one| one.record.value.as_deref()) {
            if value.len() < MARK_BYTES || value.get_u64() != round {
                continue;
            }
            *heard = now;
            let number = value.get_u64();
            let Some(index) = number.checked_sub(schedule.warmup).filter(|index| *index < schedule.records) else {
                continue;
            };
            let (word, bit) = (index as usize / 64, 1 << (index % 64));
            seen.resize(seen.len().max(word + 1), 0);
            if seen[word] & bit == 0 {
                (seen[word], *missing) = (seen[word] | bit, *missing - 1);
                latencies.record(now.since(schedule.due(schedule.warmup)), now.since(schedule.due(number)));
            }
        }
        if PATIENCE < now.since(*heard) {
            let (all, seconds) = (schedule.records, PATIENCE.as_secs());
            return Err(Failure::failed(format!(
                "{missing} of {all} records have not reached the consumer, and none came for {seconds} s: they are \
                 lost, or their partition is unavailable"
            )));
        }
        Ok(())
    }
}
