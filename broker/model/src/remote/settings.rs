//! Where the object store is, and which values its client can use without a panic.

use std::net::{Ipv4Addr, Ipv6Addr};

use crate::Secret;

const URL_FORMS: &str = "write a directory, s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX";
/// Clouds allow 1,024 bytes for a whole object name.
const VALUE_BYTES_MAX: usize = 1_024;

/// Where the object store is. An empty value is taken from the environment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoreSettings {
    /// The URL of the bucket.
    pub url: String,
    /// The address of an S3-compatible service.
    pub endpoint: String,
    /// The bucket's region.
    pub region: String,
    /// The access key id.
    pub access_key: String,
    /// The secret that belongs to `access_key`.
    pub secret_key: Secret,
}

impl StoreSettings {
    /// The first key whose value cannot be used, and the remedy. Neither repeats the value, which may have credentials.
    pub fn mistake(&self) -> Option<(&'static str, &'static str)> {
        let is_cloud = self.url.contains("://") && !self.url.starts_with("file://");
        let is_account = self.url.starts_with("az://");
        let is_key = |key: &str| if is_account { is_name(key) } else { !key.chars().any(char::is_control) };
        let unless = |is_valid: bool, value: &str, help| {
            (is_cloud && !value.is_empty() && (!is_valid || VALUE_BYTES_MAX < value.len())).then_some(help)
        };
        let StoreSettings { url, endpoint, region, access_key, .. } = self;
        let mistakes = [
            ("remote.log.storage.url", url_mistake(url)),
            (
                "remote.log.storage.endpoint",
                unless(is_endpoint(endpoint), endpoint, "write http://HOST:PORT or https://HOST"),
            ),
            ("remote.log.storage.region", unless(is_name(region), region, "write a name such as us-east-1")),
            ("remote.log.storage.access.key", unless(is_key(access_key), access_key, "remove its stray characters")),
        ];
        mistakes.into_iter().find_map(|(key, help)| Some((key, help?)))
    }
}

/// `url` without a user and password before its host, and without a query.
pub fn without_credentials(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://").filter(|(scheme, _)| *scheme != "file") else { return url.into() };
    // A secret key may contain slashes, and a prefix may contain `@`.
    let has_user = rest.split('/').next().is_some_and(|authority| authority.contains([':', '@']));
    let rest = if has_user { rest.rsplit('@').next().unwrap_or(rest) } else { rest };
    format!("{scheme}://{}", rest.split('?').next().unwrap_or(rest))
}

fn url_mistake(url: &str) -> Option<&'static str> {
    let of_path = |path: &str| {
        let is_plain = path.split('/').all(|part| part != "..") && !path.chars().any(char::is_control);
        (!is_plain).then_some("write the path without `..` and control characters")
    };
    match url.split_once("://") {
        // As a relative path, a mistyped scheme would give each broker a store of its own.
        None if [":", "//"].iter().any(|end| matches!(url.split_once(end), Some(("s3" | "gs" | "az", _)))) => {
            Some("write `://` after the scheme, or `./` before a directory of this name")
        }
        None if !url.is_empty() => of_path(url),
        Some(("file", path)) if path.starts_with('/') => of_path(path),
        Some(("s3" | "gs" | "az", _)) if without_credentials(url) != url => {
            Some("put the credentials in remote.log.storage.access.key and remote.log.storage.secret.key")
        }
        Some(("s3" | "gs" | "az", rest)) if rest.len() <= VALUE_BYTES_MAX => {
            let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
            if !is_name(bucket) {
                return Some("the name of a bucket has only letters, digits, `.`, `-` and `_`");
            }
            let has_empty_part = prefix.contains("//") || prefix.split('/').any(|part| part == ".");
            of_path(prefix).or(has_empty_part.then_some("write the prefix without `//` and `.`"))
        }
        _ => Some(URL_FORMS),
    }
}

fn is_name(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

fn is_endpoint(endpoint: &str) -> bool {
    let plain = without_credentials(endpoint);
    let Some(("http" | "https", rest)) = plain.split_once("://") else { return false };
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    let (host, port) = authority.rsplit_once(':').filter(|(_, port)| !port.ends_with(']')).unwrap_or((authority, "0"));
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let is_host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        None if host.rsplit('.').next().is_some_and(is_number) => host.parse::<Ipv4Addr>().is_ok(),
        None => is_name(host),
    };
    let is_path = path.split('/').all(|part| part.is_empty() || is_name(part)) && !endpoint.contains('?');
    is_host && is_number(port) && port.parse::<u16>().is_ok() && is_path
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wrong_key(url: &str, endpoint: &str) -> Option<&'static str> {
        let settings = StoreSettings { url: url.into(), endpoint: endpoint.into(), ..StoreSettings::default() };
        settings.mistake().map(|(key, _)| key)
    }

    #[test]
    fn an_invalid_address_is_refused_with_its_key() {
        for url in [
            "s3://my bucket",
            "s3://key:se/cret@bucket",
            "az://box?sig=1",
            "s3://b/a//c",
            "/a/../b",
            "s3://",
            "s3:/b",
            "gs//b",
        ] {
            assert_eq!(wrong_key(url, ""), Some("remote.log.storage.url"), "{url}");
        }
        for endpoint in ["minio:9000", "http://", "http://a b", "http://a:99999", "http://1.2.3.400", "http://a/b c"] {
            assert_eq!(wrong_key("s3://b", endpoint), Some("remote.log.storage.endpoint"), "{endpoint}");
        }
        for endpoint in ["", "http://[::1]", "http://[::1]:9000/", "https://a.b/account1", "http://me:pa/ss@a:1"] {
            assert_eq!(wrong_key("s3://b/team@x/é 1/", endpoint), None, "{endpoint}");
        }
        assert_eq!(without_credentials("http://me:p@/ss@a:1/b?sig=1"), "http://a:1/b");
    }
}
