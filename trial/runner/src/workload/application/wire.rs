//! Records the Kafka requests of applications, as the gateway does for real clients.

use std::sync::Arc;

use audit::{InjectedFault, Origin, Tap, Traffic};
use bytes::{Buf, BytesMut};
use evidence::NodeName;
use model::{Endpoint, Time};
use parking_lot::Mutex;
use sim::{Transfer, Wiretap, World};

/// The traffic of all applications of a run. It has none before [`Wire::begin`].
#[derive(Clone, Default)]
pub(crate) struct Wire(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    tap: Tap,
    processes: u32,
    connections: u32,
}

struct Connection {
    wire: Wire,
    world: World,
    origin: Origin,
    /// The incomplete frame of each [`Transfer`].
    frames: Mutex<[BytesMut; 2]>,
}

impl Wire {
    pub(super) fn begin(&self) {
        self.0.lock().tap = Tap::keeping_fetched_records();
    }

    /// Taps the connections of a new process to brokers.
    pub(super) fn of_new_process(&self, world: &World) -> impl Fn(&Endpoint) -> Option<Wiretap> + use<> {
        let next = |counter: &mut u32| {
            *counter += 1;
            *counter
        };
        let (wire, world, process) = (self.clone(), world.clone(), next(&mut self.0.lock().processes));
        move |endpoint| {
            if NodeName::is_of_application(&endpoint.host) {
                return None;
            }
            let broker = endpoint.host.trim_start_matches(|letter: char| !letter.is_ascii_digit()).parse().unwrap_or(0);
            let origin = Origin { connection: next(&mut wire.0.lock().connections), process, broker };
            let connection = Connection { wire: wire.clone(), world: world.clone(), origin, frames: Mutex::default() };
            Some(Arc::new(move |transfer, bytes: &[u8]| connection.observe(transfer, bytes)))
        }
    }

    /// A process has crashed or failed, so it is not to blame for the sends that it did not retry.
    pub(super) fn note_death(&self, name: &str, now: Time) {
        if let Some(traffic) = self.0.lock().tap.traffic_mut() {
            traffic.faults.push(InjectedFault {
                words: format!("crash {name}"),
                armed: now,
                began: now,
                ends_process: true,
            });
        }
    }

    pub(crate) fn with_traffic<T>(&self, look: impl FnOnce(&Traffic) -> T) -> Option<T> {
        self.0.lock().tap.traffic().map(look)
    }

    /// Ends the recording.
    pub(crate) fn take(&self, now: Time) -> Option<Traffic> {
        let mut traffic = self.0.lock().tap.take_traffic()?;
        traffic.ended = Some(now);
        Some(traffic)
    }
}

impl Connection {
    fn observe(&self, transfer: Transfer, bytes: &[u8]) {
        let (buffer, tap) = (&mut self.frames.lock()[transfer as usize], &mut self.wire.0.lock().tap);
        buffer.extend_from_slice(bytes);
        while let Some((length, rest)) = buffer.split_first_chunk()
            && u32::from_be_bytes(*length) as usize <= rest.len()
        {
            let length = buffer.get_u32() as usize;
            let frame = buffer.split_to(length).freeze();
            match transfer {
                Transfer::Sent => _ = tap.request(self.origin, frame, self.world.now()),
                Transfer::Received => tap.response(self.origin.connection, frame, self.world.now()),
            }
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.wire.0.lock().tap.closed(self.origin.connection, self.world.now());
    }
}
