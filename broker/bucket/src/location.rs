//! Turns the keys `remote.log.storage.*` into a client of `object_store`.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use model::remote::{StoreSettings, without_credentials};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{ObjectStore, RetryConfig};

/// The broker retries too, and an operator should hear of the error rather than of a timeout.
const RETRIES_MAX: usize = 2;

pub(crate) struct Location {
    pub(crate) store: Box<dyn ObjectStore>,
    /// For S3: a client that adds a checksum header, which Object Lock requires and some other services reject. It also
    /// deletes objects one by one, which all services can.
    alternative: Option<Box<dyn ObjectStore>>,
    /// Whether uploads, and deletions, last succeeded with the alternative.
    prefers_alternative: [AtomicBool; 2],
    prefix: Path,
    pub(crate) is_directory: bool,
    /// `object_store` sends no checksum to this cloud, so each upload is read back.
    pub(crate) lacks_checksums: bool,
}

#[derive(Clone, Copy)]
pub(crate) enum Change {
    Upload,
    Deletion,
}

/// Builds a cloud's client from the environment, and then from the options that have a value.
macro_rules! build {
    ($builder:expr, $options:expr) => {{
        let retry =
            RetryConfig { max_retries: RETRIES_MAX, retry_timeout: Duration::from_secs(10), ..Default::default() };
        let mut builder = $builder.with_retry(retry);
        for (key, value) in $options.into_iter().filter(|(_, value)| !value.is_empty()) {
            builder = builder.with_config(key.parse()?, value);
        }
        Box::new(builder.build()?)
    }};
}

impl Location {
    pub(crate) fn of(settings: &StoreSettings) -> Result<Location, String> {
        let settings = &with_environment(settings.clone());
        if let Some((key, help)) = settings.mistake() {
            return Err(format!(
                "the value of {key}, or of the environment variable in its place, is not valid: {help}"
            ));
        }
        let url = settings.url.as_str();
        let location = match url.split_once("://") {
            None => directory(url),
            Some(("file", path)) => directory(path),
            Some((scheme, rest)) => cloud(scheme, rest, settings).map_err(|error| error.to_string()),
        };
        location.map_err(|why| format!("cannot use remote.log.storage.url {url:?}: {why}"))
    }

    /// Makes a change with the client that made the last one, or else with the other. Returns the first error.
    pub(crate) async fn change<'a, F: Future<Output = object_store::Result<()>>>(
        &'a self,
        kind: Change,
        request: impl Fn(&'a dyn ObjectStore) -> F,
    ) -> object_store::Result<()> {
        let Some(alternative) = self.alternative.as_deref() else { return request(&*self.store).await };
        let (clients, preference) = ([&*self.store, alternative], &self.prefers_alternative[kind as usize]);
        let preferred = preference.load(Ordering::Relaxed);
        let Err(error) = request(clients[usize::from(preferred)]).await else { return Ok(()) };
        request(clients[usize::from(!preferred)]).await.map_err(|_| error)?;
        preference.store(!preferred, Ordering::Relaxed);
        Ok(())
    }

    pub(crate) fn path(&self, name: &str) -> Path {
        self.prefix.parts().chain(name.split('/').map(Into::into)).collect()
    }
}

/// The library panics at a bad value from there too.
fn with_environment(mut settings: StoreSettings) -> StoreSettings {
    use AmazonS3ConfigKey::{AccessKeyId, Endpoint, Region, S3Endpoint};
    let StoreSettings { url, endpoint, region, access_key, .. } = &mut settings;
    let environment = AmazonS3Builder::from_env();
    for (value, keys) in [(endpoint, &[S3Endpoint, Endpoint][..]), (region, &[Region]), (access_key, &[AccessKeyId])] {
        if value.is_empty() && url.starts_with("s3://") {
            *value = keys.iter().find_map(|key| environment.get_config_value(key)).unwrap_or_default();
        }
    }
    settings
}

/// The first write creates the directory.
fn directory(path: &str) -> Result<Location, String> {
    let absolute = std::path::absolute(path).map_err(|error| error.to_string())?;

    let prefix = Path::from_absolute_path(absolute).map_err(|error| error.to_string())?;
    Ok(Location {
        store: Box::new(LocalFileSystem::new().with_fsync(true)),
        alternative: None,
        prefers_alternative: Default::default(),
        prefix,
        is_directory: true,
        lacks_checksums: false,
    })
}

fn cloud(scheme: &str, rest: &str, settings: &StoreSettings) -> object_store::Result<Location> {
    #[allow(deprecated, reason = "the provider with post-quantum key exchange is a large C library")]
    let _already_installed = tokio_rustls::rustls::crypto::ring::default_provider().install_default();
    let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
    let StoreSettings { endpoint, region, access_key, secret_key, .. } = settings;
    // No store takes them from there, and errors repeat the address.
    let endpoint = without_credentials(endpoint);
    let (endpoint, access_key, secret_key) = (endpoint.as_str(), access_key.as_str(), secret_key.expose().as_str());
    // The broker has its own timeout.
    let common = [("allow_http", if endpoint.starts_with("http://") { "true" } else { "" }), ("timeout", "1h")];
    let mut alternative: Option<Box<dyn ObjectStore>> = None;
    let store: Box<dyn ObjectStore> = match scheme {
        "s3" => {
            let own = [
                ("endpoint", endpoint),
                // It would take precedence if the environment had it.
                ("aws_endpoint_url_s3", endpoint),
                ("region", region.as_str()),
                ("access_key_id", access_key),
                ("secret_access_key", secret_key),
                // The store then verifies the SHA-256 of each upload.
                ("unsigned_payload", "false"),
            ];
            let (builder, options) =
                (AmazonS3Builder::from_env().with_bucket_name(bucket), common.into_iter().chain(own));
            let other = [("checksum_algorithm", "sha256"), ("disable_bulk_delete", "true")];
            alternative = Some(build!(builder.clone(), options.clone().chain(other)));
            build!(builder, options)
        }
        "gs" => {
            let own = [("base_url", endpoint), ("service_account_key", secret_key)];
            build!(GoogleCloudStorageBuilder::from_env().with_bucket_name(bucket), common.into_iter().chain(own))
        }
        _ => {
            let own = [("endpoint", endpoint), ("account_name", access_key), ("access_key", secret_key)];
            build!(MicrosoftAzureBuilder::from_env().with_container_name(bucket), common.into_iter().chain(own))
        }
    };
    Ok(Location {
        store,
        alternative,
        prefers_alternative: Default::default(),
        prefix: Path::parse(prefix)?,
        is_directory: false,
        lacks_checksums: scheme != "s3",
    })
}
