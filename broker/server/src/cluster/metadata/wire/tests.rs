//! Reading the voter set with a release that may be older than the leader's.

use bytes::BytesMut;
use model::{BrokerId, mark_control, patch_batch};
use protocol::records::{self, Compression, ProducerFields};
use roles::quorum::Voter;

use super::*;

/// The leader's response: a voter record at offset 7 in epoch 3, committed or not.
fn response(high_watermark: i64) -> FetchResponse {
    let voter = |id| Voter { id: BrokerId(id), directory: None, endpoint: Endpoint::new("node", 9093) };
    let voters = Record::Voters(VoterSet::new([voter(1), voter(2)]));
    let record = records::Record { value: Some(voters.encode().into()), ..records::Record::default() };
    let mut batch = BytesMut::from(records::encode_batch(&[record], Compression::None, ProducerFields::default()));
    patch_batch(&mut batch, Offset(7), LeaderEpoch(3));
    mark_control(&mut batch);
    let leader = LeaderIdAndEpoch::default().with_leader_id(WireBrokerId(1)).with_leader_epoch(3);
    let partition = PartitionData::default()
        .with_current_leader(leader)
        .with_high_watermark(high_watermark)
        .with_records(Some(batch.freeze()));
    FetchResponse::default().with_responses(vec![FetchableTopicResponse::default().with_partitions(vec![partition])])
}

#[test]
fn an_unsupported_voters_record_is_reported_whether_committed_or_not() {
    for high_watermark in [7, 8] {
        match parse_fetch_response(response(high_watermark), MetadataVersion::NEWEST).unwrap().response.body {
            Body::Records { spans, .. } => assert_eq!(spans[0].voters.as_ref().map(VoterSet::len), Some(2)),
            other => panic!("{other:?}"),
        }
        let parsed = parse_fetch_response(response(high_watermark), MetadataVersion::OLDEST);
        let Err(WireError::Voters(VotersError::Record(error))) = parsed else { panic!("{parsed:?}") };
        assert!(matches!(error, RecordError::Newer { needs: MetadataVersion(2), .. }), "{error}");
        assert!(error.to_string().contains("run a newer release here"), "{error}");
    }
}
