//! Guests would notice a missing check in any API.

use std::collections::BTreeSet;

use evidence::{Seen, What};
use scenarios::catalogue;
use trial::Options;

/// These deny nothing. A missing check shows as a name that the guest should not have seen.
const LISTINGS: [&str; 3] = ["DescribeCluster", "ListGroups", "ListTransactions"];

#[test]
fn guests_tell_allowed_from_denied_in_every_api_of_the_table() {
    let file = catalogue().iter().find(|file| file.name() == "every-api-checks-its-permissions").unwrap();
    let finished = trial::run(&file.scenario().unwrap(), 1, &Options::default());
    assert!(finished.is_as_expected(), "{:?}", finished.run.disappointments());
    let guarded = protocol::APIS.iter().filter(|api| !api.permissions.is_empty()).map(|api| format!("{:?}", api.key));
    let mut unseen: BTreeSet<_> =
        guarded.flat_map(|api| [(api.clone(), LISTINGS.contains(&&*api)), (api, true)]).collect();
    for entry in &finished.run.entries {
        if let What::Probed(probe) = &entry.what
            && let Seen::Access { request, is_allowed, .. } = &probe.seen
        {
            unseen.remove(&(request.clone(), *is_allowed));
        }
    }
    assert_eq!(unseen, BTreeSet::new(), "add a request to trial/runner/src/workload/security/probes.txt");
}
