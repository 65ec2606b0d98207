//! Reads a JWKS or a token from a URL. It goes through the `Host`, which no HTTP client library does.

use std::time::Duration;

use bytes::BytesMut;
use host::{Connection, Host, Reader, Writer, timeout};
use httparse::Status;
use model::{Endpoint, TlsSettings};

const TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 1 << 20;
const HEADERS_MAX: usize = 100;
const OK: u16 = 200;
const REDIRECTS: [u16; 5] = [301, 302, 303, 307, 308];
const REDIRECTS_MAX: usize = 20;

/// A form to send.
pub struct Post {
    /// The value of the `Authorization` header.
    pub authorization: String,
    /// The body, already encoded as `application/x-www-form-urlencoded`.
    pub form: String,
}

/// The content of a `file:`, `http:` or `https:` URL. A GET follows redirects, but never from `https:` to `http:`.
///
/// # Errors
/// One sentence with the URL.
pub async fn fetch<H: Host>(host: &H, url: &str, tls: &TlsSettings, post: Option<Post>) -> Result<Vec<u8>, String> {
    let content = match url.strip_prefix("file:") {
        Some(path) => host.read_file(path.strip_prefix("//").unwrap_or(path)).map_err(|error| error.to_string()),
        None => timeout(host, TIMEOUT, follow(host, url, tls, post)).await.unwrap_or_else(|_| Err("timed out".into())),
    };
    content.map_err(|why| format!("cannot read {}: {why}", printable(url)))
}

/// Without the user information and the query, which may have secrets.
pub fn printable(url: &str) -> &str {
    let url = url.rsplit_once('@').map_or(url, |(_, rest)| rest);
    url.split_once('?').map_or(url, |(start, _)| start)
}

async fn follow<H: Host>(host: &H, url: &str, tls: &TlsSettings, post: Option<Post>) -> Result<Vec<u8>, String> {
    if post.is_some() {
        return body(&exchange(host, url, tls, post).await?);
    }
    let mut url = url.to_owned();
    for _ in 0..REDIRECTS_MAX {
        let response = exchange(host, &url, tls, None).await?;
        let Some(location) = location(&response) else { return body(&response) };
        url = resolve(&url, location).ok_or("it redirects to a URL that is not https:")?;
    }
    Err(format!("it redirects more than {REDIRECTS_MAX} times"))
}

/// Where a response redirects to.
fn location(response: &[u8]) -> Option<&str> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut head = httparse::Response::new(&mut headers);
    head.parse(response).ok()?;
    head.code.filter(|code| REDIRECTS.contains(code))?;
    str::from_utf8(head.headers.iter().find(|header| header.name.eq_ignore_ascii_case("location"))?.value).ok()
}

fn resolve(url: &str, location: &str) -> Option<String> {
    let (scheme, rest) = url.split('?').next()?.split_once("://")?;
    Some(match location.split_once("://").filter(|(next, _)| next.chars().all(char::is_alphabetic)) {
        Some((next, _)) => (next == scheme || next == "https").then_some(location)?.into(),
        None if location.starts_with("//") => format!("{scheme}:{location}"),
        None if location.starts_with('/') => format!("{scheme}://{}{location}", rest.split('/').next()?),
        None => format!("{scheme}://{}/{location}", rest.rsplit_once('/').map_or(rest, |(folder, _)| folder)),
    })
}

/// Returns the whole response.
async fn exchange<H: Host>(host: &H, url: &str, tls: &TlsSettings, post: Option<Post>) -> Result<Vec<u8>, String> {
    let (default_port, rest) = match url.split_once("://") {
        _ if url.contains(|letter: char| !letter.is_ascii_graphic()) => {
            return Err("it has a space or is not ASCII".into());
        }
        Some(("https", rest)) => (443, rest),
        Some(("http", rest)) => (80, rest),
        _ => return Err("use an https:, http: or file: URL".into()),
    };
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    if authority.contains('@') {
        return Err("a user or a password in the URL is not supported".into());
    }
    let endpoint = authority.parse::<Endpoint>().or_else(|_| format!("{authority}:{default_port}").parse());
    let endpoint = endpoint.map_err(|why| why.to_string())?;
    let head = format!(
        "/{path} HTTP/1.1\r\nHost: {authority}\r\nUser-Agent: broker\r\nAccept: application/json\r\n\
         Connection: close\r\n"
    );
    let request = match post {
        None => format!("GET {head}\r\n"),
        Some(Post { authorization, form }) => format!(
            "POST {head}Authorization: {authorization}\r\nContent-Type: application/x-www-form-urlencoded\r\n\
             Content-Length: {}\r\n\r\n{form}",
            form.len()
        ),
    };
    let tls = url.starts_with("https").then(|| host.load_tls(tls)).transpose()?;
    let response = async {
        let mut connection = host.connect(&endpoint).await?;
        if let Some(tls) = tls {
            connection = connection.connect_tls(&*tls, &endpoint.host).await?;
        }
        let ((mut reader, mut writer), mut response) = (connection.split(), BytesMut::new());
        writer.write(&[request.into()]).await?;
        while reader.read(&mut response).await? != 0 {
            if RESPONSE_BYTES_MAX < response.len() {
                return Err(std::io::Error::other(format!("the response is larger than {RESPONSE_BYTES_MAX} bytes")));
            }
        }
        Ok(response)
    };
    response.await.map(Vec::from).map_err(|error| error.to_string())
}

/// The body of a whole response.
///
/// # Errors
/// If it is malformed, or its status is not 200.
pub fn body(response: &[u8]) -> Result<Vec<u8>, String> {
    let malformed = || "the response is not valid HTTP".to_owned();
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut head = httparse::Response::new(&mut headers);
    let Ok(Status::Complete(length)) = head.parse(response) else { return Err(malformed()) };
    if head.code != Some(OK) {
        return Err(format!("the response has the status {}", head.code.unwrap_or_default()));
    }
    let mut rest = &response[length..];
    if head.headers.iter().all(|header| !header.name.eq_ignore_ascii_case("transfer-encoding")) {
        return Ok(rest.into());
    }
    let mut body = Vec::new();
    loop {
        let Ok(Status::Complete((start, size))) = httparse::parse_chunk_size(rest) else { return Err(malformed()) };
        if size == 0 {
            return Ok(body);
        }
        let (chunk, after) =
            usize::try_from(size).ok().and_then(|size| rest[start..].split_at_checked(size)).ok_or_else(malformed)?;
        body.extend_from_slice(chunk);
        rest = after.strip_prefix(b"\r\n").ok_or_else(malformed)?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redirect_may_be_relative_and_keeps_tls() {
        let next = |location| resolve("https://a:1/b/c?d=/e", location);
        let found = ["/k?u=x://y", "k", "//h/k", "https://h/k"].map(|location| next(location).unwrap());
        assert_eq!(found, ["https://a:1/k?u=x://y", "https://a:1/b/k", "https://h/k", "https://h/k"]);
        assert_eq!([next("http://h/k"), next("file:///k")], [None, None]);
    }

    #[test]
    fn plain_and_chunked_bodies_are_read() {
        assert_eq!(body(b"HTTP/1.1 200 OK\r\n\r\n{}").unwrap(), b"{}");
        let chunked = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n1\r\nc\r\n0\r\n\r\n";
        assert_eq!(body(chunked).unwrap(), b"abc");
        assert!(body(&chunked[..chunked.len() - 6]).is_err());
        assert_eq!(body(b"HTTP/1.1 401 No\r\n\r\n").unwrap_err(), "the response has the status 401");
    }
}
