//! Where the sources, sinks and dependencies of one run listen, and the placeholders that tell each command.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::atomic::{AtomicU32, Ordering};

use miette::miette;
use model::sorted::SortedMap;

use super::Options;
use super::edges::{SinkKind, SourceKind};
use super::shell::Environment;
use crate::serve::edges::{Edge, Role, registry};
use crate::serve::{Plan, Site};

/// Below the ports that systems give to clients, one of which could take a port while its server restarts.
const PORTS: std::ops::Range<u32> = 12_000..32_000;
const REGISTRY_VARIABLE: &str = "SCHEMA_REGISTRY_URL";

pub(super) struct Wiring {
    /// Where each dependency listens, and each copy of the application for each HTTP source.
    targets: SortedMap<String, Vec<SocketAddr>>,
    reserved: Vec<u16>,
    /// The name of each edge that has a door, and the door's address once that is known.
    doors: Vec<(String, Option<SocketAddr>)>,
    /// The dependencies that the tracer diverts, so that they need no door.
    diverted: Vec<(SocketAddr, String)>,
}

impl Wiring {
    /// `wanted` are the ports of an earlier run that follow those of the cluster.
    pub(super) fn new(options: &Options, plan: &Plan, wanted: &[u16]) -> miette::Result<Wiring> {
        let door = |Edge { name, role }: &Edge| {
            if *role == Role::Registry {
                return (name.clone(), options.registry);
            }
            let kind = options.sinks.iter().find(|sink| sink.name == *name).map(|sink| &sink.kind);
            (name.clone(), if let Some(SinkKind::Http { address, .. }) = kind { *address } else { None })
        };
        let doors: Vec<_> = plan.edges.iter().filter(|edge| edge.has_door()).map(door).collect();
        let (mut wanted, mut reserved) = (wanted.iter().skip(doors.len()).copied(), Vec::new());
        let mut address = |fixed: Option<SocketAddr>| match fixed {
            Some(address) => Ok(address),
            None => {
                let port = free_port(wanted.next()).ok_or_else(|| miette!("no port of 127.0.0.1 is free"))?;
                reserved.push(port);
                Ok::<_, miette::Report>((Ipv4Addr::LOCALHOST, port).into())
            }
        };
        let (mut targets, copies) = (SortedMap::new(), options.services.iter().map(|service| service.copies).sum());
        for dependency in &options.dependencies {
            targets.insert(dependency.name.clone(), vec![address(dependency.address)?]);
        }
        for source in &options.sources {
            if let SourceKind::Http { address: fixed, .. } = source.kind {
                let all = (0..if fixed.is_some() { 1 } else { copies }).map(|_| address(fixed));
                targets.insert(source.name.clone(), all.collect::<Result<_, _>>()?);
            }
        }
        let running = options.dependencies.iter().filter(|one| one.program.is_none() && plan.has_simulated_time);
        let diverted = running.filter_map(|one| Some((one.address?, one.name.clone()))).collect();
        Ok(Wiring { targets, reserved, doors, diverted })
    }

    pub(super) fn site<'a>(&self, site: Site<'a>) -> Site<'a> {
        let doors = self.doors.iter().map(|(_, address)| *address).collect();
        Site { doors, targets: self.targets.clone(), reserved: self.reserved.clone(), ..site }
    }

    /// The session listens on these addresses, of which the last are those of the doors.
    pub(super) fn opened(&mut self, addresses: &[SocketAddr]) {
        self.doors.iter_mut().rev().zip(addresses.iter().rev()).for_each(|((_, own), address)| *own = Some(*address));
    }

    pub(super) fn diverted(&self) -> Vec<(SocketAddr, String)> {
        self.diverted.clone()
    }

    pub(super) fn address_of(&self, dependency: &str) -> SocketAddr {
        self.targets[dependency][0]
    }

    /// For a command that no fault is to reach.
    pub(super) fn direct(&self, environment: &Environment) -> Environment {
        let of_doors = self.doors.iter().filter_map(|(name, address)| Some((name, (*address)?)));
        let of_targets = self.targets.iter().map(|(name, all)| (name, all[0]));
        with_addresses(environment, of_doors.chain(of_targets).collect())
    }

    /// For the copy of the application with this index among those of all services.
    pub(super) fn of_copy(&self, environment: &Environment, index: usize) -> Environment {
        let of_targets = self.targets.iter().map(|(name, all)| (name, all[index % all.len()]));
        let doors = self.doors.iter().filter(|(name, _)| self.diverted.iter().all(|(_, other)| other != name));
        let of_doors = doors.filter_map(|(name, address)| Some((name, (*address)?)));
        with_addresses(environment, of_targets.chain(of_doors).collect())
    }
}

fn with_addresses(environment: &Environment, addresses: SortedMap<&String, SocketAddr>) -> Environment {
    let mut environment = environment.clone();
    for (name, address) in addresses {
        let whole = if name == registry::NAME { format!("http://{address}") } else { address.to_string() };
        if name == registry::NAME && std::env::var_os(REGISTRY_VARIABLE).is_none() {
            environment.set(REGISTRY_VARIABLE, &whole);
        }
        environment.define(format!("{{{name}}}"), whole);
        environment.define(format!("{{{name}.host}}"), address.ip().to_string());
        environment.define(format!("{{{name}.port}}"), address.port().to_string());
    }
    environment
}

/// No other run of this process gets it for a long time, and other processes begin elsewhere.
fn free_port(wanted: Option<u16>) -> Option<u16> {
    static TRIED: AtomicU32 = AtomicU32::new(0);
    let first = std::process::id().wrapping_mul(7_919);
    let next =
        |_| (PORTS.start + first.wrapping_add(TRIED.fetch_add(1, Ordering::Relaxed)) % PORTS.len() as u32) as u16;
    wanted.into_iter().chain(PORTS.map(next)).find(|port| TcpListener::bind((Ipv4Addr::UNSPECIFIED, *port)).is_ok())
}
