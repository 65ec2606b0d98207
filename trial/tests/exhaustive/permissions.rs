//! Guests would notice a missing check in any API.

use std::collections::BTreeSet;

use evidence::{Seen, What};
use runner::Runner;
use scenarios::catalogue;

/// These deny nothing. A missing check shows as a name that the guest should not have seen.
const LISTINGS: [&str; 3] = ["DescribeCluster", "ListGroups", "ListTransactions"];

#[test]
fn every_api_with_permissions_is_probed_both_allowed_and_denied() {
    let file = catalogue().iter().find(|file| file.name() == "every-api-checks-its-permissions").unwrap();
    let finished = Runner::new(&file.spec().unwrap()).run(1);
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
