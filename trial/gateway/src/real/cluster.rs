//! The real side of one run: its machines, the relay of each node, and the ticks that tie it to real time.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use evidence::{Entry, Harm, What};
use futures_util::future::{BoxFuture, FutureExt, select_all};
use host::{Host, Listener as _};
use model::{Endpoint, Timestamp};
use parking_lot::Mutex;
use runner::cluster::plans_of;
use runner::real::Relay;
use rustix::event::{PollFd, Timespec, poll};
use rustix::process::{Resource, Rlimit, Signal, getrlimit, setrlimit};
use rustix::time::{Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, timerfd_create, timerfd_settime};
use scenarios::Spec;
use server::Config;
use sim::{Knock, SimHost, World};
use tempfile::TempDir;
use tokio::sync::{mpsc, oneshot, watch};

use super::addresses::{Addresses, Listener};
use super::machine::{Machine, Order, disk_in, end_of_output, log_in};
use super::sockets::Sockets;
use super::template::Template;
use super::{Broker, Failure, Logs};
use crate::serve::TICK;
use crate::serve::network::port::{Port, bound};

/// How often a relay tries the port of a process that does not listen.
const LISTEN_POLL: Duration = Duration::from_millis(10);

pub(super) struct Cluster {
    template: Template,
    addresses: Addresses,
    nodes: BTreeMap<String, Node>,
    routes: Mutex<Vec<Route>>,
    sockets: Sockets,
    /// The real time at which it was opened. The simulation's thread cannot read the clock.
    opened: Timestamp,
    failure: Failure,
    /// None once it is closed.
    folder: Mutex<Option<TempDir>>,
}

struct Node {
    machine: Machine,
    /// Takes the connections that the current process opens, with their destinations.
    outgoing: Mutex<Option<mpsc::UnboundedSender<(TcpStream, Endpoint)>>>,
    has_ever_listened: AtomicBool,
}

/// The port to which the connections of one node to one listener are redirected. It accepts, refuses or ignores them as
/// the simulated network would.
struct Route {
    from: String,
    to: Endpoint,
    port: Port,
}

impl Cluster {
    /// Reserves ports and creates the folders. The processes start with their nodes.
    pub(super) fn open(broker: &Broker, scenario: &Spec, gateway: &[SocketAddr]) -> io::Result<Cluster> {
        // The tracer keeps every file of every node open.
        let most = getrlimit(Resource::Nofile).maximum;
        let _a_power_loss_reports_too_few = setrlimit(Resource::Nofile, Rlimit { current: most, maximum: most });
        let (plans, failure) = (plans_of(scenario), Failure::default());
        let (folder, mut addresses) = (TempDir::with_prefix("trial-cluster-")?, Addresses::reserve(&plans, gateway)?);
        let (mut nodes, mut routes) = (BTreeMap::new(), Vec::new());
        for name in plans.into_iter().map(|plan| plan.name) {
            let mut ports = BTreeMap::new();
            for listener in addresses.listeners.clone() {
                let address = addresses.reserve_port()?;
                ports.extend([(listener.advertised, address.port()), (listener.port, address.port())]);
                routes.push(Route { from: name.clone(), to: listener.simulated, port: Port::new(bound(address)?)? });
            }
            let machine = Machine::new(&name, folder.path().join(name.replace(' ', "-")), ports, failure.clone())?;
            nodes.insert(name, Node { machine, outgoing: Mutex::default(), has_ever_listened: false.into() });
        }
        Ok(Cluster {
            template: Template { broker: broker.clone(), stated: scenario.cluster.stated_config() },
            addresses,
            nodes,
            routes: routes.into(),
            sockets: Sockets::default(),
            opened: crate::serve::now(),
            failure,
            folder: Some(folder).into(),
        })
    }

    /// Kills the processes, and removes their files. Fails if the run could not go on.
    pub(super) fn close(&self) -> Result<Logs, String> {
        let folder = &mut *self.folder.lock();
        let failure = self.failure.get();
        self.failure.set("the run was interrupted".into());
        self.nodes.values().for_each(|node| node.machine.order(Order::Quit));
        self.nodes.values().for_each(|node| node.machine.join());
        let files = self
            .nodes
            .values()
            .flat_map(|node| [log_in(&node.machine.folder), node.machine.folder.join("server.properties")]);
        let read =
            |path: PathBuf| Some((path.strip_prefix(folder.as_ref()?).ok()?.to_owned(), std::fs::read(&path).ok()?));
        let logs = Logs(files.filter_map(read).collect());
        *folder = None;
        failure.map_or(Ok(logs), Err)
    }

    /// Returns only if the run cannot go on.
    async fn tick(&self, world: &World) -> io::Result<Infallible> {
        world.set_time(self.opened);
        for listener in &self.addresses.listeners {
            world.network().add_alias(Endpoint::new("127.0.0.1", listener.advertised), listener.simulated.clone());
        }
        let (timer, interval) = (timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::CLOEXEC)?, TICK.try_into());
        let interval: Timespec = interval.map_err(io::Error::other)?;
        timerfd_settime(&timer, TimerfdTimerFlags::empty(), &Itimerspec { it_interval: interval, it_value: interval })?;
        let (mut next, mut due) = (world.now(), 0);
        loop {
            next = next + TICK;
            world.sleep_until(next).await;
            // The only call that blocks. It returns the number of ticks that have passed, so lost time is made up.
            if due == 0 {
                let mut count = [0; 8];
                rustix::io::retry_on_intr(|| rustix::io::read(&timer, &mut count))?;
                due = u64::from_ne_bytes(count);
            }
            due -= 1;
            if let Some(reason) = self.failure.get() {
                return Err(io::Error::other(reason));
            }
            self.accept_outgoing(world);
            self.sockets.wake_ready();
        }
    }

    fn accept_outgoing(&self, world: &World) {
        let routes = &mut *self.routes.lock();
        for Route { from, to, port } in routes.iter_mut() {
            // That also drops the connections which a dead process has left in the backlog.
            let is_down = self.nodes[from].outgoing.lock().as_ref().is_none_or(mpsc::UnboundedSender::is_closed);
            port.set(if is_down { Knock::NobodyListens } else { world.network().foresee(from, to) });
            if port.has_failed() {
                port.retry();
            }
        }
        let listening = routes.iter().enumerate().filter_map(|(index, route)| Some((index, route.port.interest()?)));
        let (indexes, mut polled): (Vec<usize>, Vec<PollFd<'_>>) = listening.unzip();
        let _the_next_tick_tries_again = poll(&mut polled, Some(&Timespec::default()));
        let ready = indexes.into_iter().zip(polled).filter(|(_, polled)| !polled.revents().is_empty());
        for index in ready.map(|(index, _)| index).collect::<Vec<_>>() {
            let Route { from, to, port } = &mut routes[index];
            for (socket, _) in port.accept() {
                let _it_has_crashed =
                    self.nodes[from].outgoing.lock().as_ref().map(|node| node.send((socket, to.clone())));
            }
        }
    }

    async fn run_node(
        self: Arc<Self>,
        host: SimHost,
        config: Config,
        mut stop: watch::Receiver<bool>,
    ) -> Result<(), String> {
        let node = &self.nodes[host.name()];
        let (folder, (exited, status), (sender, outgoing)) =
            (&node.machine.folder, oneshot::channel(), mpsc::unbounded_channel());
        *node.outgoing.lock() = Some(sender);
        let launch = self.template.launch(&config, &self.addresses, folder, &disk_in(folder));
        node.machine.order(Order::Start(Box::new(launch), exited));
        let (has_listened, mut was_stopped) = (AtomicBool::new(false), false);
        let incoming =
            self.addresses.of(config.node_id).map(|one| self.relay_incoming(&host, one, &has_listened).boxed());
        let terminate = async {
            was_stopped = stop.wait_for(|stop| *stop).await.is_ok();
            node.machine.order(Order::Terminate);
            std::future::pending::<Infallible>().await
        };
        let status = tokio::select! {
            biased;
            Ok(status) = status => status,
            never = terminate => match never {},
            never = self.relay_outgoing(&host, outgoing) => match never {},
            (never, ..) = select_all(incoming) => match never {},
        };
        // A JVM exits with 128 and the number of the signal. A server that is still starting may report an error.
        let by_signal = [status.signal(), status.code().map(|code| code - 128)].contains(&Some(Signal::TERM.as_raw()));
        if was_stopped && (status.success() || by_signal || !has_listened.into_inner()) {
            return Ok(());
        }
        let output = end_of_output(&log_in(folder));
        if !node.has_ever_listened.load(Ordering::Relaxed) {
            self.failure.set(format!("{} did not start ({status}). The end of its output:\n{output}", host.name()));
        }
        Err(format!("{status}: {}", output.lines().last().unwrap_or_default()))
    }

    /// Listens on the simulated network for as long as the process listens on its port.
    async fn relay_incoming(
        self: &Arc<Self>,
        host: &SimHost,
        listener: &Listener,
        has_listened: &AtomicBool,
    ) -> Infallible {
        loop {
            if self.sockets.connect(listener.port).await.is_ok()
                && let Ok(simulated) = host.listen(&listener.simulated).await
            {
                has_listened.store(true, Ordering::Relaxed);
                self.nodes[host.name()].has_ever_listened.store(true, Ordering::Relaxed);
                while let Ok(connection) = simulated.accept().await
                    && let Ok(socket) = self.sockets.connect(listener.port).await
                {
                    let cluster = self.clone();
                    host.spawn_detached(async move { cluster.sockets.join(socket, Ok(connection)).await });
                }
            }
            host.sleep(LISTEN_POLL).await;
        }
    }

    async fn relay_outgoing(
        self: &Arc<Self>,
        host: &SimHost,
        mut outgoing: mpsc::UnboundedReceiver<(TcpStream, Endpoint)>,
    ) -> Infallible {
        while let Some((socket, to)) = outgoing.recv().await {
            let (cluster, own) = (self.clone(), host.clone());
            host.spawn_detached(async move { cluster.sockets.join(socket.into(), own.connect(&to).await).await });
        }
        std::future::pending().await
    }
}

impl Relay for Cluster {
    fn keep_pace(self: Arc<Self>, world: World) -> BoxFuture<'static, String> {
        Box::pin(async move {
            let Err(error) = self.tick(&world).await;
            self.failure.set(error.to_string());
            error.to_string()
        })
    }

    fn serve(
        self: Arc<Self>,
        host: SimHost,
        config: Config,
        stop: watch::Receiver<bool>,
    ) -> BoxFuture<'static, Result<(), String>> {
        Box::pin(self.run_node(host, config, stop))
    }

    fn missed_power_losses(&self) -> Vec<String> {
        self.nodes.values().filter_map(|node| node.machine.missed_power_loss.get().cloned()).collect()
    }

    fn set_disk_full(&self, node: &str, is_full: bool) {
        self.nodes.get(node).iter().for_each(|node| node.machine.order(Order::SetFull(is_full)));
    }

    fn observe(&self, entry: &Entry) {
        let order = match entry.what {
            What::NodeCrashed | What::NodeStopped { .. } => Order::Kill,
            What::PowerLost => Order::LosePower,
            What::DiskHurt { harm: Harm::Wiped, .. } => Order::Wipe,
            What::NodePaused => Order::Pause,
            What::NodeResumed => Order::Resume,
            _ => return,
        };
        if let Some(node) = self.nodes.get(&*entry.node.0) {
            node.machine.order(order);
        }
    }
}
