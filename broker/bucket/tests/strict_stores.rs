//! S3-compatible services that refuse some requests, as a mock on loopback.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "the mock is a real server")]

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::mpsc;

use model::remote::StoreSettings;

/// Serves the requests whose head, in lower case, `accepts` is true for. Reports the method and status of each.
fn mock(accepts: fn(&str) -> bool) -> (StoreSettings, mpsc::Receiver<String>) {
    let (listener, (report, requests)) = (TcpListener::bind("127.0.0.1:0").unwrap(), mpsc::channel());
    let mut settings = StoreSettings::default();
    settings.endpoint = format!("http://{}", listener.local_addr().unwrap());
    (settings.url, settings.region) = ("s3://bucket".into(), "here".into());
    (settings.access_key, settings.secret_key) = ("key".into(), model::Secret::new("secret"));
    std::thread::spawn(move || {
        for connection in listener.incoming().flatten() {
            let mut reader = BufReader::new(&connection);
            let lines = reader.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty());
            let head = lines.collect::<Vec<_>>().join("\n").to_lowercase();
            let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            reader.read_exact(&mut vec![0; length.unwrap_or(0)]).unwrap();
            let status = if accepts(&head) { "200 OK" } else { "400 Bad Request" };
            report.send(format!("{} {}", head.split(' ').next().unwrap(), &status[..3])).unwrap();
            let headers = "ETag: \"1\"\r\nContent-Length: 0\r\nConnection: close";
            write!(&connection, "HTTP/1.1 {status}\r\n{headers}\r\n\r\n").unwrap();
        }
    });
    (settings, requests)
}

#[tokio::test]
async fn a_bucket_with_object_lock_gets_a_checksum_header_from_the_second_request_on() {
    let (settings, requests) = mock(|head| head.contains("\nx-amz-checksum-sha256: "));
    let store = bucket::open(&settings).unwrap();
    for name in ["a/1", "a/2"] {
        store.put(name.into(), vec!["hello".into()]).await.unwrap();
    }
    assert_eq!(requests.try_iter().collect::<Vec<_>>(), ["put 400", "put 200", "put 200"]);
}

#[tokio::test]
async fn a_store_without_bulk_deletes_has_its_objects_deleted_one_by_one() {
    let (settings, requests) = mock(|head| head.starts_with("delete "));
    let store = bucket::open(&settings).unwrap();
    store.delete(vec!["a/1".into(), "a/2".into()]).await.unwrap();
    store.delete(vec!["a/3".into()]).await.unwrap();
    assert_eq!(requests.try_iter().collect::<Vec<_>>(), ["post 400", "delete 200", "delete 200", "delete 200"]);
    assert!(store.put("a/4".into(), vec!["hello".into()]).await.is_err());
}
