//! A bucket of S3, Google Cloud Storage or Azure, with blocking requests.

use std::time::Duration;

use bytes::Bytes;
use miette::{IntoDiagnostic, miette};
use object_store::aws::AmazonS3Builder;
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, RetryConfig};
use tokio::runtime::{Builder, Runtime};

use super::location::{Cloud, Url};

/// Kubernetes kills a pod 30 s after it has asked it to end, and a wrong address should be reported soon.
const RETRYING_MAX: Duration = Duration::from_secs(10);

pub(super) struct Bucket {
    store: Box<dyn ObjectStore>,
    cloud: Cloud,
    runtime: Runtime,
}

impl Bucket {
    /// Credentials, region and endpoint come from the environment.
    pub(super) fn open(url: &Url) -> miette::Result<Bucket> {
        fn boxed(store: impl ObjectStore) -> Box<dyn ObjectStore> {
            Box::new(store)
        }
        let retry = RetryConfig { retry_timeout: RETRYING_MAX, ..RetryConfig::default() };
        let (cloud, name) = (url.cloud, &url.bucket);
        let store = match cloud {
            Cloud::Amazon => AmazonS3Builder::from_env().with_bucket_name(name).with_retry(retry).build().map(boxed),
            Cloud::Google => {
                GoogleCloudStorageBuilder::from_env().with_bucket_name(name).with_retry(retry).build().map(boxed)
            }
            Cloud::Azure => {
                MicrosoftAzureBuilder::from_env().with_container_name(name).with_retry(retry).build().map(boxed)
            }
        };
        let store = store.map_err(|error| refused(cloud, &error))?;
        // Its own thread notices connections that the store closes between two uploads.
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().into_diagnostic()?;
        Ok(Bucket { store, cloud, runtime })
    }

    /// The names of the files right below a key, and those of the folders.
    pub(super) fn list(&self, key: &str) -> miette::Result<(Vec<String>, Vec<String>)> {
        let found = self.wait(async { self.store.list_with_delimiter(Some(&Path::parse(key)?)).await })?;
        let name = |path: &Path| path.filename().map(str::to_owned);
        let files = found.objects.iter().filter_map(|object| name(&object.location));
        Ok((files.collect(), found.common_prefixes.iter().filter_map(name).collect()))
    }

    pub(super) fn get(&self, key: &str) -> miette::Result<Bytes> {
        self.wait(async { self.store.get(&Path::parse(key)?).await?.bytes().await })
    }

    pub(super) fn put(&self, key: &str, content: Vec<u8>) -> miette::Result<()> {
        self.wait(async { self.store.put(&Path::parse(key)?, content.into()).await.map(drop) })
    }

    fn wait<T>(&self, request: impl Future<Output = object_store::Result<T>>) -> miette::Result<T> {
        self.runtime.block_on(request).map_err(|error| refused(self.cloud, &error))
    }
}

fn refused(cloud: Cloud, error: &object_store::Error) -> miette::Report {
    let variables = match cloud {
        Cloud::Amazon => "AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION, AWS_ENDPOINT_URL and AWS_ALLOW_HTTP",
        Cloud::Google => "GOOGLE_APPLICATION_CREDENTIALS",
        Cloud::Azure => "AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY",
    };
    miette!(help = format!("check that the bucket exists, and check {variables}"), "{error}")
}
