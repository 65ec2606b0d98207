//! The keys of tiered storage.

use std::time::Duration;

use model::Secret;
use model::remote::{StoreSettings, without_credentials};

use crate::entries::Entries;
use crate::keys::{Key, Shape};
use crate::problem::{Problem, Severity};
use crate::table::{INT_MAX, LONG_MAX};

const ENABLE: &str = "remote.log.storage.system.enable";
const URL: &str = "remote.log.storage.url";

/// A text field of the store's settings, which is empty unless it is set.
macro_rules! of_store {
    ($section:tt [] ($field:ident, $form:expr)) => {
        Shape::Text {
            form: $form,
            get: |config| Some(without_credentials(&config.added().tiering.store.$field)),
            set: |draft, text| {
                draft.config.topic_defaults.added.tiering.store.$field = text.into();
                Ok(())
            },
        }
    };
}

pub(crate) const KEYS: &[Key] = keys! {
    in [topic_defaults added tiering] {
        /// Whether topics can use tiered storage. Set it on every broker and controller.
        "remote.log.storage.system.enable" => is_enabled: bool, boolean();

        /// The object store of tiered storage, which all brokers must share.
        "remote.log.storage.url",
            of_store(url, "A directory, or `s3://`, `gs://` or `az://` with a bucket and a prefix");

        /// The address of the object store, if it is not the cloud's own.
        "remote.log.storage.endpoint", of_store(endpoint, "A URL, such as `http://localhost:9000`");

        /// The region of an S3 bucket. If empty, `AWS_REGION` or else us-east-1.
        "remote.log.storage.region", of_store(region, "Text");

        /// The access key id of S3, or the account name of Azure. If empty, credentials come from the environment.
        "remote.log.storage.access.key", of_store(access_key, "Text");

        /// The secret access key of S3, the account key of Azure, or the JSON key of a Google service account.
        "remote.log.storage.secret.key", text("Text, which is never shown", |_| None, |draft, text| {
            draft.config.topic_defaults.added.tiering.store.secret_key = Secret::new(text);
            Ok(())
        }), absent "none";

        /// How long one request to the object store may take, such as the upload of 32 MiB.
        "remote.log.storage.timeout.ms" => timeout: Duration, milliseconds(1, INT_MAX);

        /// How often leaders upload segments of tiered topics and apply their retention.
        "remote.log.manager.task.interval.ms" => task_interval: Duration, milliseconds(1, INT_MAX);

        /// The most that a broker uploads per second to the object store, on average.
        "remote.log.manager.copy.max.bytes.per.second" => copy_bytes_per_second_max: u64, bytes(1, LONG_MAX);

        /// The most that a broker reads per second from the object store for consumers, on average.
        "remote.log.manager.fetch.max.bytes.per.second" => fetch_bytes_per_second_max: u64, bytes(1, LONG_MAX);
    }
};

/// Kafka finds its store through a plug-in, so a file that was written for it has no URL.
pub(crate) fn check(entries: &Entries) -> Option<Problem> {
    let enabled = entries.get(ENABLE).filter(|entry| entry.value.text().eq_ignore_ascii_case("true"))?;
    let help = format!("set {URL} to a directory, or to a bucket such as s3://BUCKET/PREFIX");
    let text = |key: &str| entries.get(key).map_or("", |entry| entry.value.text()).to_owned();
    let mut store = StoreSettings::default();
    [store.url, store.endpoint, store.region, store.access_key] =
        ["url", "endpoint", "region", "access.key"].map(|name| text(&format!("remote.log.storage.{name}")));
    if store.url.is_empty() {
        return Some(enabled.problem(Severity::Error, "tiered storage needs an object store", help));
    }
    let Some((key, help)) = store.mistake() else {
        let is_meant_as_bucket = !store.url.contains("://") && [store.endpoint, store.access_key] != [""; 2];
        let why = format!("{URL} is a directory, so the endpoint and the keys have no effect");
        return entries
            .get(URL)
            .filter(|_| is_meant_as_bucket)
            .map(|url| url.problem(Severity::Warning, why, "for a bucket, write s3://BUCKET/PREFIX"));
    };
    Some(entries.get(key)?.problem(Severity::Error, format!("the value of {key} is not valid"), help))
}
