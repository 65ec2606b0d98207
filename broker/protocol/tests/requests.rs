//! Requests, good and bad: what is valid comes through whole, and whatever is not is refused without harm.

use bytes::{BufMut, Bytes, BytesMut};
use model::MetadataVersion;
use proptest::prelude::*;
use protocol::messages::*;
use protocol::wire::{Request, Response, decode_request, encode_response, refuse_api_versions};
use protocol::{Header, RequestError, encode_request};

use crate::samples;

#[test]
fn every_request_round_trips_in_every_version() {
    for (key, version, frame) in samples::every_request() {
        let (header, request) =
            decode_request(frame.clone()).unwrap_or_else(|error| panic!("{key} {version}: {error}"));
        let expected = Header { api_key: key, version, correlation_id: 77, client_id: Some(string("sample")) };
        assert_eq!(header, expected);
        if let Request::Produce(produce) = request {
            assert_eq!(produce.topic_data[0].partition_data[0].records, Some(samples::batch()));
        }
    }
}

#[test]
fn offsets_by_topic_id_are_decoded_as_kafkas_client_encodes_them() {
    let of_version_10 = samples::every_request().into_iter().filter(|(_, version, _)| *version == 10);
    let mut seen = 0;
    for (_, _, frame) in of_version_10 {
        match decode_request(frame).unwrap().1 {
            Request::OffsetCommit(commit) => {
                let topic = &commit.topics[0];
                let partition = &topic.partitions[0];
                assert_eq!((&*commit.group_id.0, commit.generation_id_or_member_epoch), ("billing", 5));
                assert_eq!((topic.topic_id.as_u128(), topic.partitions.len()), (samples::ID, 1));
                assert_eq!((partition.partition_index, partition.committed_offset), (2, 77));
                assert_eq!((partition.committed_leader_epoch, partition.committed_metadata.as_deref()), (3, Some("x")));
            }
            Request::OffsetFetch(fetch) => {
                let topics = fetch.groups[0].topics.as_ref().unwrap();
                assert_eq!((topics[0].topic_id.as_u128(), &topics[0].partition_indexes), (samples::ID, &vec![2, 3]));
                assert_eq!((fetch.groups[1].topics.as_ref(), fetch.require_stable), (None, true));
            }
            _ => continue,
        }
        seen += 1;
    }
    assert_eq!(seen, 2);
}

#[test]
fn offsets_by_topic_id_are_encoded_as_kafkas_client_encodes_them() {
    for (_, _, frame) in samples::every_request().into_iter().filter(|(_, version, _)| *version == 10) {
        let written = match decode_request(frame.clone()).unwrap().1 {
            Request::OffsetCommit(commit) => encode_request(10, 77, &string("sample"), &commit),
            Request::OffsetFetch(fetch) => encode_request(10, 77, &string("sample"), &fetch),
            _ => continue,
        };
        assert_eq!(written.unwrap()[4..], frame);
    }
}

#[test]
fn version_1_of_add_raft_voter_has_one_more_field() {
    let listener = add_raft_voter_request::Listener::default().with_name(string("L")).with_host(string("h"));
    let request = AddRaftVoterRequest::default().with_cluster_id(None).with_timeout_ms(5).with_voter_id(4);
    let request = request.with_listeners(vec![listener.with_port(9)]);
    let frame = encode_request(1, 0, &string(""), &request).unwrap().slice(4..);
    let body = [&b"\0\0\0\0\x05\0\0\0\x04"[..], &[0; 16], b"\x02\x02L\x02h\0\x09\0\x01\0"].concat();
    assert_eq!(frame[11..], body);
    assert_eq!(decode_request(frame).unwrap().1, Request::AddRaftVoter(request));
}

#[test]
fn a_client_id_that_is_not_utf_8_is_accepted() {
    let (header, _) = decode_request(Bytes::from_static(b"\0\x12\0\0\0\0\0\x01\0\x04caf\xe9")).unwrap();
    assert_eq!(header.client_id.as_deref(), Some("caf\u{fffd}"));
}

#[test]
fn a_request_cut_anywhere_is_malformed() {
    for (key, version, frame) in samples::every_request() {
        for end in 0..frame.len() {
            let result = decode_request(frame.slice(..end));
            assert!(matches!(result, Err(RequestError::Malformed(_))), "{key} {version} cut at {end}: {result:?}");
        }
    }
}

#[test]
fn bytes_after_the_body_are_ignored() {
    for (key, version, frame) in samples::every_request() {
        let (_, alone) = decode_request(frame.clone()).unwrap();
        let (_, followed) = decode_request([&frame[..], &[0, 1, 0]].concat().into()).unwrap();
        assert_eq!(alone, followed, "{key} {version}");
    }
}

#[test]
fn the_all_topics_metadata_request_of_librdkafka_2_16_is_decoded() {
    let frame = b"\0\x03\0\x0d\0\0\0\x03\0\x07rdkafka\0\0\0\0\0\x01\0\0";
    let (_, request) = decode_request(Bytes::from_static(frame)).unwrap();
    assert!(matches!(request, Request::Metadata(metadata) if metadata.topics.is_none()));
}

#[test]
fn an_array_of_two_billion_entries_is_malformed() {
    let mut frame = BytesMut::from(&[0, 3, 0, 1, 0, 0, 0, 1, 0xff, 0xff][..]);
    frame.put_i32(i32::MAX);
    assert!(matches!(decode_request(frame.freeze()), Err(RequestError::Malformed(_))));
}

#[test]
fn unknown_apis_and_versions_are_distinguished_and_keep_their_correlation_id() {
    let unknown = Bytes::from_static(&[0x7f, 0, 0, 1, 0, 0, 0, 5]);
    assert!(matches!(decode_request(unknown), Err(RequestError::UnknownApi { header }) if header.correlation_id == 5));
    for (key, version) in [(0, 2), (0, 14), (18, 6), (1, 3), (3, -1)] {
        let mut frame = BytesMut::new();
        frame.put_i16(key);
        frame.put_i16(version);
        frame.put_i32(6);
        frame.put_slice(b"whatever a later version may say");
        match decode_request(frame.freeze()) {
            Err(RequestError::UnsupportedVersion { header }) => assert_eq!(header.correlation_id, 6),
            other => panic!("{key} {version}: {other:?}"),
        }
    }
}

#[test]
fn requests_are_encoded_as_in_kafka() {
    let client = string("kcat");
    let oldest = encode_request(0, 1, &client, &ApiVersionsRequest::default()).unwrap();
    assert_eq!(oldest[..], *b"\0\0\0\x0e\0\x12\0\0\0\0\0\x01\0\x04kcat");
    let request =
        ApiVersionsRequest::default().with_client_software_name(string("ab")).with_client_software_version(string("9"));
    let flexible = encode_request(3, 2, &client, &request).unwrap();
    // Tagged fields end the header; lengths are compact; tagged fields end the body.
    assert_eq!(flexible[..], *b"\0\0\0\x15\0\x12\0\x03\0\0\0\x02\0\x04kcat\0\x03ab\x029\0");
    let all_topics = encode_request(1, 3, &client, &MetadataRequest::default().with_topics(None)).unwrap();
    assert_eq!(all_topics[..], *b"\0\0\0\x12\0\x03\0\x01\0\0\0\x03\0\x04kcat\xff\xff\xff\xff");
}

#[test]
fn a_null_client_id_and_tagged_header_fields_are_accepted() {
    // Metadata 9, all topics, with one unknown tagged field of two bytes in its header.
    let frame = b"\0\x03\0\x09\0\0\0\x01\xff\xff\x01\x05\x02zz\0\x01\0\0\0";
    let (header, request) = decode_request(Bytes::from_static(frame)).unwrap();
    assert_eq!(header.client_id, None);
    assert!(matches!(request, Request::Metadata(metadata) if metadata.topics.is_none()));
}

#[test]
fn a_too_new_api_versions_request_gets_a_version_0_response() {
    let header = Header { api_key: 18, version: 99, correlation_id: 8, client_id: None };
    let (header, response) = refuse_api_versions(MetadataVersion::NEWEST, &header);
    let parts = encode_response(&header, &response).unwrap();
    let bytes = parts.concat();
    // No tagged fields in the header; error 35; then an array with a plain length and one entry: ApiVersions 0 to 5.
    assert_eq!(bytes[4..], [0, 0, 0, 8, 0, 35, 0, 0, 0, 1, 0, 18, 0, 0, 0, 5]);
    assert!(matches!(response, Response::ApiVersions(_)));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, ..ProptestConfig::default() })]

    #[test]
    fn random_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let _ = decode_request(bytes.into());
    }

    #[test]
    fn random_bodies_of_every_api_never_panic(
        index in any::<prop::sample::Index>(),
        body in prop::collection::vec(prop_oneof![Just(0_u8), Just(1), Just(0xff), Just(0x7f), any::<u8>()], 0..120),
    ) {
        let requests = samples::every_request();
        let (key, version, _) = &requests[index.index(requests.len())];
        let mut frame = BytesMut::new();
        frame.put_i16(*key);
        frame.put_i16(*version);
        frame.put_slice(&body);
        let _ = decode_request(frame.freeze());
    }

    #[test]
    fn mutated_requests_never_panic(
        index in any::<prop::sample::Index>(),
        changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
        cut in any::<prop::sample::Index>(),
    ) {
        let requests = samples::every_request();
        let mut frame = requests[index.index(requests.len())].2.to_vec();
        for (at, value) in changes {
            let at = at.index(frame.len());
            frame[at] = value;
        }
        let _ = decode_request(frame.clone().into());
        frame.truncate(cut.index(frame.len()));
        let _ = decode_request(frame.into());
    }
}

#[test]
fn a_marker_has_its_transaction_version_from_version_2_on() {
    use protocol::txn_markers::{transaction_version, with_transaction_version};

    let topic = write_txn_markers_request::WritableTxnMarkerTopic::default().with_name(topic_name("a"));
    let marker = write_txn_markers_request::WritableTxnMarker::default()
        .with_producer_id(WireProducerId(7))
        .with_producer_epoch(3)
        .with_transaction_result(true)
        .with_topics(vec![topic.with_partition_indexes(vec![4])])
        .with_coordinator_epoch(5);
    let request = WriteTxnMarkersRequest::default().with_markers(vec![with_transaction_version(marker, 2)]);
    let common = [2, 0, 0, 0, 0, 0, 0, 0, 7, 0, 3, 1, 2, 2, b'a', 2, 0, 0, 0, 4, 0, 0, 0, 0, 5];
    for (version, rest, expected) in [(1, &[0, 0][..], 0), (2, &[2, 0, 0][..], 2)] {
        let frame = encode_request(version, 1, &string(""), &request).unwrap().slice(4..);
        assert_eq!(frame[11..], [&common[..], rest].concat());
        let (_, Request::WriteTxnMarkers(read)) = decode_request(frame).unwrap() else { panic!("another API") };
        assert_eq!((read.markers[0].producer_epoch, transaction_version(&read.markers[0])), (3, expected));
    }
}
