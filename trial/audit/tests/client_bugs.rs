//! A finding names a documented bug only for the library and the releases that have it.

use protocol::messages::{ApiVersionsRequest, string};
use protocol::wire::Response;

use crate::session::Fate::Acknowledged;
use crate::session::Session;

fn of_client(id: &str, request_version: i16, [name, version]: [&str; 2]) -> Session {
    let (mut session, mut request) = (Session::new(), ApiVersionsRequest::default());
    (request.client_software_name, request.client_software_version) = (string(name), string(version));
    session.client_id = id.into();
    session.exchange(request_version, &request, Some(Response::ApiVersions(Default::default())));
    session
}

fn bug(session: &mut Session) -> Option<String> {
    let (audit, _) = session.judge(&["orders -> invoices: exactly-once"]);
    assert!(!audit.findings.is_empty());
    let text = audit::report::text(&audit);
    Some(text.split_once("  bug    this matches ")?.1.split(',').next()?.to_owned())
}

#[test]
fn delivered_aborted_records_are_blamed_on_the_libraries_that_deliver_them() {
    let named = |id, request_version, software| {
        let mut session = of_client(id, request_version, software);
        session.feed(&["a"]).fetch(0).produce("a", Acknowledged).fetch_aborted("z", 1);
        bug(session.produce("z", Acknowledged).commit(1))
    };
    assert_eq!(named("app@host (github.com/segmentio/kafka-go)", 0, ["", ""]).unwrap(), "kafka-go-aborted");
    assert_eq!(named("shop", 0, ["", ""]).unwrap(), "kafka-go-aborted");
    assert_eq!(named("shop", 3, ["confluent-kafka-go", "1.5.2"]).unwrap(), "librdkafka 3020");
    assert_eq!(named("shop", 3, ["confluent-kafka-go", "1.6.1"]), None);
    assert_eq!(named("aiokafka-0.15.0", 0, ["", ""]), None);
    assert_eq!(named("rdkafka", 3, ["apache-kafka-java", "1.0.0"]), None);
}

#[test]
fn a_duplicate_is_the_librarys_only_if_one_client_has_fetched_the_record_twice() {
    let named = |version, between: fn(&mut Session) -> &mut Session| {
        let mut session = of_client("shop", 3, ["confluent-kafka-python", version]);
        between(session.feed(&["a"]).fetch(0).produce("a", Acknowledged)).timestamp = 1;
        bug(session.fetch(0).produce("a", Acknowledged).commit(1))
    };
    assert_eq!(named("2.1.0-rdkafka-2.1.0", |session| session).unwrap(), "librdkafka 4261");
    assert_eq!(named("2.1.0-rdkafka-2.1.1", |session| session), None);
    assert_eq!(named("2.1.0-rdkafka-2.1.0", Session::kill), None);
}
