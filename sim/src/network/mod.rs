//! The simulated network: links with latency and loss, partitions, and connections that end as real ones do.
//!
//! Fault model, all of which the system must survive:
//! - Links have latency, segment loss (seen as delay: streams stay in order) and limited bandwidth. A machine's network
//!   card limits all its links together. Bytes queue for both.
//! - Links are blocked, per direction. Data in flight arrives once they are unblocked: after a back-off, or in one
//!   burst after a hold. A sender times out after about 15 minutes without an acknowledgement.
//! - Some messages arrive late, and what follows them on their connection waits. Other connections are not affected.
//! - Connection attempts are refused or dropped, while established connections keep working.
//! - Connections are reset at both ends; forgotten by one machine, which the other notices only when it sends; or
//!   stranded: their traffic is silently dropped while new connections work, as when a firewall loses its tables.
//!
//! As in TCP, nothing is corrupted, duplicated or reordered within a connection.

mod capture;
mod connection;
mod fabric;
mod interceptor;
mod link;
mod stream;

use std::sync::Arc;
use std::time::Duration;

use crate::confined::Confined;

pub use capture::Segment;
pub use connection::{GIVEN_UP_AFTER, WINDOW};
pub(crate) use fabric::Fabric;
pub use fabric::Knock;
use fabric::Severance;
pub use interceptor::Interceptor;
pub use link::{LinkSettings, Links};
use model::sorted::SortedMap;
pub use stream::{SimConnection, SimListener, SimReader, SimWriter, Transfer, Wiretap};

use crate::digest::NodeIndex;

/// The network of one world, for scenarios to set and to break. Cheap to clone.
#[derive(Clone)]
pub struct Network {
    fabric: Fabric,
    faults: Arc<Confined<Faults>>,
}

#[derive(Default)]
struct Faults {
    next: u32,
    /// Active faults.
    lasting: SortedMap<u32, (Links, Bar)>,
}

/// What a link fault blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bar {
    /// Everything.
    Partition,
    /// Everything; delivered in one burst afterwards.
    Hold,
    /// Connection attempts, which are refused.
    Refusal,
    /// Connection attempts, which are dropped.
    Silence,
}

/// An active link fault. Pass it to [`Network::lift`].
#[must_use = "a fault that is dropped can never be lifted"]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fault(u32);

impl Network {
    pub(crate) fn new(fabric: Fabric) -> Network {
        Network { fabric, faults: Arc::default() }
    }

    /// Configures every link except loopback links.
    pub fn set_default(&self, settings: LinkSettings) {
        self.fabric.state().set_default(settings);
    }

    /// Configures the given links.
    pub fn set_links(&self, links: &Links, settings: LinkSettings) {
        for &(from, to) in &links.0 {
            self.fabric.state().set_link(from, to, settings);
        }
    }

    /// Configures a node's loopback link.
    pub fn set_loopback(&self, node: NodeIndex, settings: LinkSettings) {
        self.fabric.state().set_link(node, node, settings);
    }

    /// Limits a node's total bandwidth in each direction, in bytes per second. `None` is unlimited.
    pub fn set_card(&self, node: NodeIndex, bandwidth: Option<u64>) {
        self.fabric.state().set_card(node, bandwidth);
    }

    /// Blocks links. Whatever is sent, or was on its way, is resent within a short back-off once the fault is lifted.
    pub fn partition(&self, links: &Links) -> Fault {
        self.bar(links, Bar::Partition)
    }

    /// Blocks links like [`Network::partition`], but what was held arrives in one burst as soon as the fault is lifted.
    pub fn hold(&self, links: &Links) -> Fault {
        self.bar(links, Bar::Hold)
    }

    /// Refuses connection attempts over these links. Established connections keep working.
    pub fn refuse(&self, links: &Links) -> Fault {
        self.bar(links, Bar::Refusal)
    }

    /// Drops connection attempts over these links. Established connections keep working.
    pub fn ignore(&self, links: &Links) -> Fault {
        self.bar(links, Bar::Silence)
    }

    /// Delays messages from the side that has opened a connection. `delay` gets the sender, and the start of a message.
    pub fn delay(&self, delay: impl Fn(NodeIndex, &[u8]) -> Option<Duration> + Send + 'static) -> Fault {
        let fault = self.bar(&Links::default(), Bar::Hold);
        self.fabric.state().delays.insert(fault.0, Box::new(delay));
        fault
    }

    /// Begins to copy all traffic.
    pub fn capture(&self) {
        self.fabric.state().capture = Some(capture::Capture::default());
    }

    /// Ends that.
    pub fn take_capture(&self) -> Vec<Segment> {
        self.fabric.state().capture.take().unwrap_or_default().segments
    }

    /// From now on a connection to `alias` goes to `endpoint`.
    pub fn add_alias(&self, alias: model::Endpoint, endpoint: model::Endpoint) {
        self.fabric.state().aliases.insert(alias, endpoint);
    }

    /// Predicts the result of connecting from the named node now, without affecting the run.
    pub fn foresee(&self, from: &str, to: &model::Endpoint) -> Knock {
        self.fabric.state().foresee(from, &to.host, to.port).unwrap_or(Knock::Silence)
    }

    /// Ends a fault; links of other faults stay as they are.
    pub fn lift(&self, fault: Fault) {
        self.fabric.state().delays.remove(&fault.0);
        if let Some((links, bar)) = self.faults.lock().lasting.remove(&fault.0) {
            for &(from, to) in &links.0 {
                self.fabric.state().unbar(from, to, fault.0, bar);
            }
        }
    }

    /// Ends all faults.
    pub fn lift_all(&self) {
        let faults: Vec<Fault> = self.faults.lock().lasting.keys().map(|&fault| Fault(fault)).collect();
        faults.into_iter().for_each(|fault| self.lift(fault));
    }

    /// Resets every connection over these links. Each end sees the reset once it is reachable.
    pub fn reset(&self, links: &Links) {
        self.fabric.state().sever(links, Severance::Reset);
    }

    /// The source of each link forgets its connections with the target. Its process gets an error at once, the peer
    /// only when it sends.
    pub fn forget(&self, links: &Links) {
        self.fabric.state().sever(links, Severance::Forgotten);
    }

    /// Silently drops all further traffic of existing connections over these links.
    pub fn strand(&self, links: &Links) {
        self.fabric.state().sever(links, Severance::Stranded);
    }

    fn bar(&self, links: &Links, bar: Bar) -> Fault {
        let faults = &mut *self.faults.lock();
        let fault = faults.next;
        faults.next += 1;
        for &(from, to) in &links.0 {
            self.fabric.state().bar(from, to, fault, bar);
        }
        faults.lasting.insert(fault, (links.clone(), bar));
        Fault(fault)
    }
}
