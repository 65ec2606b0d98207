//! Subscriptions by pattern on a broker with ACLs.

use model::{Acl, AclOperation, PatternType, Permission, ResourceType};

use super::*;
use crate::controller::{Authorizer, Record as MetadataRecord, SecurityRecord};

/// The members alice and bob, who subscribe to everything.
struct Pair {
    world: World,
    members: [(&'static str, i32, Partitions); 2],
}

impl Pair {
    fn change(&mut self, record: fn(Acl) -> SecurityRecord, user: &str, topic: &str) {
        let acl = Acl {
            resource: ResourceType::Topic,
            pattern: PatternType::Literal,
            name: topic.into(),
            principal: format!("User:{user}"),
            host: Acl::WILDCARD.into(),
            operation: AclOperation::Read,
            permission: Permission::Allow,
        };
        Arc::make_mut(&mut self.world.cluster).apply(&MetadataRecord::Security(record(acl)));
    }

    /// How many partitions each has after some heartbeats.
    fn settle(&mut self) -> [usize; 2] {
        for turn in 0..8 {
            let (user, epoch, owned) = &mut self.members[turn % 2];
            let (topics, pattern) = (Some(BTreeSet::new()), Some(name(".*")));
            let request =
                Ask::Guide(ConsumerHeartbeat { topics, pattern, ..consumer(user, *epoch, Some(owned.clone())) });
            self.world.decide(|groups, moment, out| {
                let acls = &moment.cluster.security.acls;
                let authorizer =
                    Authorizer { acls, super_users: &[], allows_unprotected: false, planted: Planted::NONE };
                groups.request_from(
                    Viewer::new(authorizer, &format!("User:{user}"), "host"),
                    moment,
                    (Ticket(0), request),
                    out,
                );
            });
            let response = guided(self.world.take_response(Ticket(0)).unwrap());
            (*epoch, *owned) = (response.epoch, response.assigned.unwrap());
        }
        self.members.each_ref().map(|(_, _, owned)| partitions(owned).len())
    }

    fn change_coordinator(&mut self) {
        self.world.groups = self.world.next_coordinator().with_authorizer();
        self.world.groups.begin(self.world.now, &self.world.cluster);
    }
}

#[test]
fn a_pattern_follows_the_acls_of_each_member_across_coordinators() {
    let world = World { cluster: cluster(&[(1, "orders", 4), (2, "secrets", 1)]), ..World::new() };
    let mut pair = Pair { world, members: ["alice", "bob"].map(|user| (user, 0, Partitions::new())) };
    pair.change(SecurityRecord::AddAcl, "alice", "orders");
    assert_eq!(pair.settle(), [4, 0]);
    pair.change(SecurityRecord::AddAcl, "bob", "orders");
    assert_eq!(pair.settle(), [2, 2]);

    let before = pair.members.clone();
    pair.change_coordinator();
    pair.settle();
    assert_eq!(pair.members, before, "a new coordinator does not rebalance");

    pair.change_coordinator();
    pair.change(SecurityRecord::RemoveAcl, "alice", "orders");
    assert_eq!(pair.settle(), [0, 4]);
    pair.change(SecurityRecord::AddAcl, "alice", "secrets");
    assert_eq!(pair.settle(), [1, 4]);
}
