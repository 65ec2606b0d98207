//! Sends the requests of a program and collects their responses.

use std::time::Duration;

use host::Host;
use serde_json::{Value, json};

use super::normalize::Normalizer;
use super::rules::Exchange;
use super::{Error, Pace, Session, WAIT_MAX};
use crate::program::symbols::Symbols;
use crate::program::{CLIENT_ID, Program, Reply, Step};
use crate::wire::{Connection, Received, decode_as_a_client, encode_request, schema};

/// A program in progress.
struct Execution<'a, H: Host> {
    program: &'a Program,
    pace: Pace,
    symbols: Symbols,
    connection: Option<Connection<H>>,
    /// The resolved request of each step that was sent.
    requests: Vec<Value>,
    replies: Vec<Reply>,
    /// The steps whose response the coordinator holds back, each on a connection of its own.
    waiting: Vec<(usize, Connection<H>)>,
    /// Those of earlier users. They stay open, because a share session ends with its connection.
    idle_connections: Vec<Connection<H>>,
}

impl<H: Host> Session<H> {
    /// Returns a normalized reply for each request. What the program created stays until [`Session::clean_up`].
    ///
    /// If the broker dies, the replies say so from the request after which that was noticed.
    ///
    /// # Errors
    /// If the broker cannot be reached at the start, or a request cannot be encoded.
    pub async fn run(&mut self, program: &Program, pace: Pace) -> Result<Vec<Reply>, Error> {
        self.programs += 1;
        let prefix = format!("{}-{:08x}-", self.prefix, self.programs);
        let mut execution = Execution {
            program,
            pace,
            symbols: Symbols::new(prefix, self.broker_id, self.host.wall_clock().0),
            connection: Some(self.connect().await?),
            requests: Vec::new(),
            replies: vec![Reply::new(Reply::NO_RESPONSE); program.steps.len()],
            waiting: Vec::new(),
            idle_connections: Vec::new(),
        };
        if program.is_cluster_wide() {
            self.create_nameless_group().await?;
        }
        for (first, steps) in program.pipelines() {
            match execution.pipeline(self, first, steps).await {
                Ok(()) => {}
                Err(Error::Unreachable { .. }) => {
                    execution.replies[first..].fill(Reply::new(Reply::UNREACHABLE));
                    break;
                }
                Err(error) => return Err(error),
            }
        }
        let Execution { symbols, requests, mut replies, .. } = execution;
        self.leftovers.add_ids(&symbols);
        let normalizer = Normalizer::new(program, &requests, &symbols);
        program.steps.iter().zip(&mut replies).for_each(|(step, reply)| normalizer.normalize(step, &mut reply.body));
        Ok(replies)
    }

    /// All programs share the group with the empty id, so it must not matter whether an earlier one has created it.
    async fn create_nameless_group(&mut self) -> Result<(), Error> {
        let request = json!({ "topics": [{ "name": self.prefix }], "allow_auto_topic_creation": false });
        let id = self.call("Metadata", request).await?["topics"][0]["topic_id"].clone();
        let topics = json!([{ "name": self.prefix, "topic_id": id, "partitions": [{}] }]);
        self.call("OffsetCommit", json!({ "topics": topics })).await.map(drop)
    }
}

impl<H: Host> Execution<'_, H> {
    async fn pipeline(&mut self, session: &mut Session<H>, first: usize, steps: &[Step]) -> Result<(), Error> {
        let mut frames = Vec::new();
        for (index, step) in (first..).zip(steps) {
            let bad = |reason| Error::BadRequest { number: index + 1, reason };
            let request = self.symbols.request(step).map_err(bad)?;
            let client_id = self.symbols.resolve(&step.client_id).map_err(bad)?;
            frames
                .push(encode_request(step.api, step.version, index as i32, client_id.as_str(), &request).map_err(bad)?);
            session.leftovers.add(step, &request, &self.symbols.prefix);
            self.requests.push(request);
        }
        // The response to this shows that the broker has read the requests before it and kept the connection.
        let probe = schema::api("ApiVersions").filter(|_| steps.iter().any(|step| !step.expects_response()));
        frames.extend(probe.and_then(|api| encode_request(api, 0, -1, Some(CLIENT_ID), &json!({})).ok()));

        let user =
            steps.first().and_then(|step| step.user.as_ref()).map(|user| user.replacen('$', &self.symbols.prefix, 1));
        self.idle_connections.extend(self.connection.take_if(|connection| connection.user != user));
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => session.connect_as(user).await?,
        };
        let sent_at = session.host.now();
        connection.send(&frames, WAIT_MAX).await;
        let indexes = first..first + steps.len();
        if let [step] = steps
            && step.may_wait()
        {
            self.waiting.push((first, connection));
        } else {
            let mut is_open = true;
            for index in indexes.clone().filter(|index| steps[index - first].expects_response()) {
                let received = if is_open { connection.receive(WAIT_MAX).await } else { Received::Closed };
                let took = (steps.len() == 1).then(|| session.host.now().since(sent_at));
                is_open = self.accept(session, index, received, took);
            }
            if probe.is_some() && !(is_open && matches!(connection.receive(WAIT_MAX).await, Received::Frame(_))) {
                is_open = false;
                let silent = indexes.clone().filter(|index| !steps[index - first].expects_response());
                silent.for_each(|index| self.replies[index] = Reply::new(Reply::CLOSED));
            }
            if is_open {
                self.connection = Some(connection);
            } else {
                // Finds out whether the broker is still there.
                self.connection = Some(session.connect().await?);
            }
        }
        for (index, step) in indexes.zip(steps) {
            session
                .settle(step, &self.requests[index], &self.replies[index].body, &mut self.symbols, self.pace)
                .await?;
        }
        if steps.iter().any(|step| !step.is_read_only()) {
            self.collect_waiting(session).await?;
        }
        Ok(())
    }

    /// Takes the responses that the coordinator no longer holds back.
    async fn collect_waiting(&mut self, session: &mut Session<H>) -> Result<(), Error> {
        // Newest first: it is the one that may release the others.
        let mut still_waiting = Vec::new();
        while let Some((index, mut connection)) = self.waiting.pop() {
            let mut received = connection.receive(self.pace.patience()).await;
            if matches!(received, Received::TimedOut) {
                let is_held = session.holds_back(&self.program.steps[index], &self.requests[index]).await?;
                received = connection.receive(if is_held { self.pace.pause() } else { HOLD_MAX }).await;
            }
            if matches!(received, Received::TimedOut) {
                still_waiting.insert(0, (index, connection));
                continue;
            }
            if self.accept(session, index, received, None) {
                self.connection.get_or_insert(connection);
            }
            self.replies[index].waited = self.requests.len() - 1 - index;
        }
        self.waiting = still_waiting;
        Ok(())
    }

    /// Records what came for a step. Returns whether the connection can be used further.
    fn accept(&mut self, session: &Session<H>, index: usize, received: Received, took: Option<Duration>) -> bool {
        let step = &self.program.steps[index];
        let (mut body, extra_bytes) = match received {
            Received::Closed => (json!(Reply::CLOSED), 0),
            Received::TimedOut => (json!(Reply::NO_RESPONSE), 0),
            Received::Frame(frame) => decode_as_a_client(step.api.name, step.version, index as i32, &frame)
                .unwrap_or_else(|error| (json!(format!("malformed response: {error}")), 0)),
        };
        if let Some(alteration) = &session.alteration {
            alteration.apply(step, &mut body);
        }
        let (request, metadata) = (&self.requests[index], &session.metadata);
        let may_have_quotas = self.program.steps[..index].iter().any(|step| step.api.name == "AlterClientQuotas");
        Exchange { step, request, metadata, may_have_quotas, took, extra_bytes }.check(&mut body);
        self.symbols.bind(step, request, &body);
        self.replies[index].body = body;
        self.replies[index].body.is_object()
    }
}

/// How long a JoinGroup or SyncGroup response may take if the group's state gives no reason to hold it back.
const HOLD_MAX: Duration = Duration::from_secs(1);
