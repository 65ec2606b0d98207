//! What `trial conform` reads: files of programs and of intended differences, and the responses of any broker.

use conform::{Intended, compare, decode_response, read_cases};

/// Those with the most kinds of field.
const APIS: [&str; 4] = ["Fetch", "JoinGroup", "ConsumerGroupDescribe", "ApiVersions"];

pub(crate) fn programs(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let intended = Intended::parse(&text).unwrap_or_default();
    for case in read_cases(&text).unwrap_or_default() {
        let _is_cluster_wide = case.program.is_cluster_wide();
        if let Some(expected) = &case.expected {
            let others: Vec<_> = expected.iter().rev().cloned().collect();
            let differences = compare(&case.program, expected, &others, &intended).differences;
            differences.iter().for_each(|difference| drop(difference.signature()));
        }
    }
}

/// The first two bytes choose the API and the version. The correlation id is 0.
pub(crate) fn replies(data: &[u8]) {
    if let [api, version, frame @ ..] = data {
        let _refused = decode_response(APIS[usize::from(*api) % APIS.len()], i16::from(*version), 0, frame);
    }
}
