//! The clients of a secured cluster: an administrator who changes ACLs, users and quotas, and guests who probe them.

mod first_admin;
mod guest;
mod logins;
mod probes;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::{Admin, ClientError, UserInfo};
use evidence::{GUEST_ADDRESS, Probe, Seen, What};
use host::Host;
use model::sorted::SortedMap;
use model::{AclFilter, ScramCredential, SecurityChange, Time};
use parking_lot::Mutex;
use protocol::ErrorCode;
use scenarios::{SaslMechanism, Scenario, SecurityAction};
use server::Mechanism;
use sim::{Node, SimHost, World};

use self::guest::Guest;
use super::clients::{Finishing, Kind, Stage, Starter, Unfinished};
use super::{WorkloadContext, sleep_until, tasks};
use crate::cluster::security::{FIRST_ADMIN, mechanism, password, secured_address};

const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The first administrator's password changes so often, evenly spread over the run.
const ROTATIONS: u32 = 12;

/// The iterations of each SCRAM guest's newest password. Each password has one more than the last.
type Passwords = Arc<Mutex<SortedMap<String, i32>>>;

pub(super) struct Guests(Vec<Node>);

impl Kind for Guests {
    const FINISHES: Stage = Stage::Healed;

    fn start(starter: &mut Starter<'_>) -> Guests {
        Guests(start_all(&starter.nodes.world, starter.scenario, starter.context, starter.workload_ends()))
    }

    async fn finish(self, run: &Finishing<'_>) -> Result<(), Unfinished> {
        run.end_tasks(&self.0).await;
        Ok(())
    }
}

/// Starts them, to run until `end`.
fn start_all(world: &World, scenario: &Scenario, context: &WorkloadContext, end: Time) -> Vec<Node> {
    let Some(security) = &scenario.security else { return Vec::new() };
    let (start, passwords, mut stream) = (world.now(), Passwords::default(), world.stream("workload/security"));
    let first = security.guests.keys().map(|user| (start, SecurityAction::NewPassword(user.clone())));
    let later = security
        .changes
        .iter()
        .filter_map(|change| Some((start + super::phases::draw(change.at, &mut stream), change.action().ok()?)));
    let mut actions: Vec<_> = first.chain(later).collect();
    actions.sort_by_key(|(at, _)| *at);
    let rotations = (0..ROTATIONS).map(|round| {
        let action = if round % 4 == 3 { SecurityAction::DeleteUser } else { SecurityAction::NewPassword };
        (start + end.since(start) / ROTATIONS * round, action(FIRST_ADMIN.into()))
    });
    let mut guests = security.guests.clone();
    guests.insert(FIRST_ADMIN.into(), SaslMechanism::ScramSha256);
    passwords.lock().insert(FIRST_ADMIN.into(), *ScramCredential::ITERATIONS.start());
    let (mut nodes, topic_ids) = (Vec::new(), Arc::default());
    for (name, actions) in [("security administrator", actions), ("password rotation", rotations.collect())] {
        let administrator =
            Administrator { context: context.clone(), guests: guests.clone(), passwords: passwords.clone() };
        nodes.push(tasks::start(world, name, move |host| administrator.clone().run(host, actions.clone(), end)));
    }
    for (user, of_user) in &guests {
        let guest = Guest {
            user: user.clone(),
            mechanism: mechanism(*of_user),
            passwords: passwords.clone(),
            brokers: context.bootstrap.iter().map(secured_address).collect(),
            topics: scenario.topics.iter().map(|topic| topic.name.clone()).collect(),
            topic_ids: Arc::clone(&topic_ids),
            known: Arc::default(),
        };
        if user == FIRST_ADMIN {
            // One for each broker, so that it is there when that broker starts.
            for broker in &guest.brokers {
                let (name, guest) = (
                    format!("guest {user} of {} from {GUEST_ADDRESS}", broker.host),
                    Guest { brokers: vec![broker.clone()], ..guest.clone() },
                );
                nodes.push(tasks::start(world, &name, move |host| guest.clone().run(host, end)));
            }
        } else {
            nodes.push(tasks::start(world, &format!("guest {user} from {GUEST_ADDRESS}"), move |host| {
                guest.clone().run(host, end)
            }));
        }
    }
    nodes
}

#[derive(Clone)]
struct Administrator {
    context: WorkloadContext,
    guests: BTreeMap<String, SaslMechanism>,
    passwords: Passwords,
}

impl Administrator {
    async fn run(self, host: SimHost, actions: Vec<(Time, SecurityAction)>, end: Time) {
        let admin = Admin::new(host.clone(), self.context.client(&host));
        let work = async {
            for (at, action) in actions {
                sleep_until(&host, at).await;
                for change in self.changes(action) {
                    let sent = host.world_time();
                    while make(&admin, &change).await.is_err() {
                        host.sleep(RETRY_INTERVAL).await;
                    }
                    let seen = Seen::Confirmed(change);
                    host.note(What::Probed(Box::new(Probe { user: "ANONYMOUS".into(), broker: None, sent, seen })));
                }
            }
        };
        let _or_time_is_up = host::timeout(&host, end.since(host.world_time()), work).await;
    }

    fn changes(&self, action: SecurityAction) -> Vec<SecurityChange> {
        let credential = |user: String, is_set: bool| {
            let Mechanism::Scram(mechanism) = mechanism(*self.guests.get(&user)?) else { return None };
            let iterations = is_set.then(|| {
                let mut passwords = self.passwords.lock();
                *passwords
                    .entry(user.clone())
                    .and_modify(|last| *last += 1)
                    .or_insert(*ScramCredential::ITERATIONS.start())
            });
            Some(SecurityChange::Credential { user, mechanism, iterations })
        };
        match action {
            SecurityAction::Add(acl) => vec![SecurityChange::AclAdded(acl)],
            SecurityAction::Revoke(acls) => acls.map(SecurityChange::AclRemoved).into(),
            SecurityAction::NewPassword(user) => Vec::from_iter(credential(user, true)),
            SecurityAction::DeleteUser(user) => Vec::from_iter(credential(user, false)),
            SecurityAction::Quota(entity, key, rate) => {
                vec![SecurityChange::Quota { entity, key, rate: rate.map(Into::into) }]
            }
        }
    }
}

async fn make(admin: &Admin<SimHost>, change: &SecurityChange) -> Result<(), ClientError> {
    match change.clone() {
        SecurityChange::AclAdded(acl) => admin.create_acls(&[acl]).await,
        SecurityChange::AclRemoved(acl) => admin.delete_acls(&[AclFilter::from(acl)]).await.map(drop),
        SecurityChange::Credential { user, mechanism, iterations: Some(iterations) } => {
            let word = password(&user, iterations);
            admin.set_password(&UserInfo { name: user, mechanism, iterations }, &word).await
        }
        SecurityChange::Credential { user, mechanism, iterations: None } => {
            match admin.delete_password(&user, mechanism).await {
                Err(ClientError::Refused { code: ErrorCode::ResourceNotFound, .. }) => Ok(()),
                result => result,
            }
        }
        SecurityChange::Quota { entity, key, rate } => admin.alter_quotas(&entity, &[(key, rate.map(f64::from))]).await,
    }
}
