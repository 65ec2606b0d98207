//! Where the results of a fuzz are: in a folder, or in an object store, with a folder as its working copy.

use std::fmt::{Display, Formatter};
use std::path::PathBuf;

use crate::files::folder;

/// Working copies lie below this folder.
const COPIES: &str = "runs";

#[derive(Clone, Debug)]
pub struct Location {
    pub(super) folder: PathBuf,
    pub(super) url: Option<Url>,
}

#[derive(Clone, Debug)]
pub(super) struct Url {
    pub(super) cloud: Cloud,
    pub(super) bucket: String,
    /// Without a slash at either end; empty for the whole bucket.
    pub(super) key: String,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Cloud {
    Amazon,
    Google,
    Azure,
}

impl Location {
    pub fn parse(path: PathBuf) -> Result<Location, String> {
        let url = path.to_str().and_then(|text| text.split_once("://"));
        let Some((scheme, rest)) = url.filter(|(scheme, _)| *scheme != "file") else {
            return Ok(Location { folder: folder(path)?, url: None });
        };
        let cloud = [Cloud::Amazon, Cloud::Google, Cloud::Azure].into_iter().find(|cloud| cloud.scheme() == scheme);
        let cloud = cloud.ok_or("expected a folder, or a URL that begins with s3://, gs:// or az://")?;
        let rest = rest.trim_end_matches('/');
        let (bucket, key) = rest.split_once('/').unwrap_or((rest, ""));
        let is_bucket = bucket.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        if !is_bucket || rest.split('/').any(|name| matches!(name, "" | "." | "..") || name.contains('*')) {
            return Err(format!("write {scheme}://BUCKET/FOLDER, without `*`, `.`, `..` or empty names"));
        }
        let url = Url { cloud, bucket: bucket.into(), key: key.into() };
        Ok(Location { folder: url.copy(), url: Some(url) })
    }
}

impl Url {
    pub(super) fn join(&self, name: &str) -> Url {
        let key = if self.key.is_empty() { name.to_owned() } else { format!("{}/{name}", self.key) };
        Url { key, ..self.clone() }
    }

    /// Where its working copy lies.
    pub(super) fn copy(&self) -> PathBuf {
        [COPIES, self.cloud.scheme(), &self.bucket, &self.key].iter().collect()
    }
}

impl Display for Url {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}://{}/{}", self.cloud.scheme(), self.bucket, self.key)
    }
}

impl Cloud {
    fn scheme(self) -> &'static str {
        match self {
            Cloud::Amazon => "s3",
            Cloud::Google => "gs",
            Cloud::Azure => "az",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_local_copy_of_a_bucket_is_under_the_runs_folder() {
        let folder = |text: &str| Location::parse(text.into()).map(|place| place.folder).ok();
        assert_eq!(folder("/shared/fuzz"), Some("/shared/fuzz".into()));
        assert_eq!(folder("s3://nightly/fuzz/2/"), Some("runs/s3/nightly/fuzz/2".into()));
        assert_eq!(folder("gs://nightly"), Some("runs/gs/nightly".into()));
        for wrong in ["s3://", "s3:///a", "s3://a//b", "s3://../a", "az://a/../b", "s3://a/*", "s3://a b", "ftp://a"] {
            assert_eq!(folder(wrong), None, "{wrong}");
        }
    }
}
