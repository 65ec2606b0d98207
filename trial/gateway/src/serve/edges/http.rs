//! HTTP/1.1 without I/O (RFC 9112), for the servers that run inside the simulation.

use bytes::{Buf, Bytes, BytesMut};
use httparse::Status;

/// Above the defaults of common servers, which are 8 KiB for the head and 1 to 10 MiB for the body.
const HEAD_BYTES_MAX: usize = 64 << 10;
const BODY_BYTES_MAX: usize = 64 << 20;
const HEADERS_MAX: usize = 128;

pub(super) struct Request {
    pub(super) method: String,
    /// The path and the query.
    pub(super) target: String,
    /// With names in lower case.
    pub(super) headers: Vec<(String, Bytes)>,
    pub(super) body: Bytes,
}

pub(super) struct Response {
    pub(super) status: u16,
    pub(super) content_type: &'static str,
    pub(super) body: String,
}

pub(super) trait Handler: Send + Sync {
    fn handle(&mut self, request: &Request) -> Response;
}

/// The server's end of one connection.
pub(super) struct Server {
    handler: Box<dyn Handler>,
    buffer: BytesMut,
    /// The request whose body is still to come.
    incomplete: Option<Incomplete>,
}

struct Incomplete {
    request: Request,
    /// None if the body comes in chunks.
    length: Option<usize>,
    chunks: BytesMut,
    is_last: bool,
}

/// The status for a request that cannot be read. The connection ends with it.
type Refusal = u16;

impl Request {
    pub(super) fn header(&self, name: &str) -> Option<&Bytes> {
        self.headers.iter().find(|(own, _)| own == name).map(|(_, value)| value)
    }

    fn has(&self, name: &str, value: &str) -> bool {
        self.header(name).is_some_and(|own| own.eq_ignore_ascii_case(value.as_bytes()))
    }
}

impl Server {
    pub(super) fn new(handler: Box<dyn Handler>) -> Server {
        Server { handler, buffer: BytesMut::new(), incomplete: None }
    }

    /// Returns what is to be sent, and whether the connection ends after that.
    pub(super) fn receive(&mut self, bytes: &[u8]) -> (Bytes, bool) {
        self.buffer.extend_from_slice(bytes);
        let mut out = Vec::new();
        loop {
            match self.next_request(&mut out) {
                Ok(None) => return (out.into(), false),
                Ok(Some(Incomplete { request, is_last, .. })) => {
                    out.extend(self.handler.handle(&request).encode(&request.method, is_last));
                    if is_last {
                        return (out.into(), true);
                    }
                }
                Err(status) => return ([&out[..], &failure(status)].concat().into(), true),
            }
        }
    }

    fn next_request(&mut self, out: &mut Vec<u8>) -> Result<Option<Incomplete>, Refusal> {
        let mut next = match self.incomplete.take() {
            Some(incomplete) => incomplete,
            None => {
                let Some(head) = self.head()? else { return Ok(None) };
                if head.request.has("expect", "100-continue") && self.buffer.is_empty() && head.length != Some(0) {
                    out.extend(b"HTTP/1.1 100 Continue\r\n\r\n");
                }
                head
            }
        };
        next.request.body = match next.length {
            Some(length) if length <= self.buffer.len() => self.buffer.split_to(length).freeze(),
            None if self.chunks(&mut next.chunks)? => next.chunks.split().freeze(),
            _ => {
                self.incomplete = Some(next);
                return Ok(None);
            }
        };
        Ok(Some(next))
    }

    fn head(&mut self) -> Result<Option<Incomplete>, Refusal> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut head = httparse::Request::new(&mut headers);
        let size = match head.parse(&self.buffer) {
            Ok(Status::Complete(size)) => size,
            Ok(Status::Partial) if self.buffer.len() <= HEAD_BYTES_MAX => return Ok(None),
            Ok(Status::Partial) | Err(httparse::Error::TooManyHeaders) => return Err(431),
            Err(httparse::Error::Version) => return Err(505),
            Err(_) => return Err(400),
        };
        let headers = head.headers.iter().map(|one| (one.name.to_ascii_lowercase(), Bytes::copy_from_slice(one.value)));
        let [method, target] = [head.method, head.path].map(|text| text.unwrap_or_default().to_owned());
        let request = Request { method, target, headers: headers.collect(), body: Bytes::new() };
        let is_last = head.version == Some(0) || request.has("connection", "close");
        let length = match (request.header("transfer-encoding"), request.header("content-length")) {
            (Some(_), _) if request.has("transfer-encoding", "chunked") => None,
            (Some(_), _) => return Err(501),
            (None, Some(length)) => Some(str::from_utf8(length).ok().and_then(|text| text.parse().ok()).ok_or(400u16)?),
            (None, None) => Some(0),
        };
        if Some(BODY_BYTES_MAX) < length {
            return Err(413);
        }
        self.buffer.advance(size);
        Ok(Some(Incomplete { request, length, chunks: BytesMut::new(), is_last }))
    }

    /// Moves the whole chunks from the buffer to `body`. True after the last one and its trailers.
    fn chunks(&mut self, body: &mut BytesMut) -> Result<bool, Refusal> {
        loop {
            let (start, size) = match httparse::parse_chunk_size(&self.buffer) {
                Ok(Status::Complete((start, size))) => (start, usize::try_from(size).unwrap_or(usize::MAX)),
                Ok(Status::Partial) if self.buffer.len() <= HEAD_BYTES_MAX => return Ok(false),
                Ok(Status::Partial) | Err(_) => return Err(400),
            };
            if BODY_BYTES_MAX - body.len() < size {
                return Err(413);
            }
            if size == 0 {
                let mut trailers = [httparse::EMPTY_HEADER; HEADERS_MAX];
                let length = match httparse::parse_headers(&self.buffer[start..], &mut trailers) {
                    Ok(Status::Complete((length, _))) => length,
                    Ok(Status::Partial) if self.buffer.len() <= HEAD_BYTES_MAX => return Ok(false),
                    Ok(Status::Partial) | Err(_) => return Err(400),
                };
                self.buffer.advance(start + length);
                return Ok(true);
            }
            let Some(chunk) = self.buffer.get(start..start + size + 2) else { return Ok(false) };
            body.extend_from_slice(chunk.strip_suffix(b"\r\n").ok_or(400u16)?);
            self.buffer.advance(start + size + 2);
        }
    }
}

impl Response {
    fn encode(&self, method: &str, is_last: bool) -> Vec<u8> {
        let Response { status, content_type, body } = self;
        let mut text = format!("HTTP/1.1 {status} {}\r\n", reason(*status));
        text += if is_last { "Connection: close\r\n" } else { "" };
        text += if matches!(status, 429 | 503) { "Retry-After: 1\r\n" } else { "" };
        if *status == 204 {
            return (text + "\r\n").into();
        }
        text += &format!("Content-Type: {content_type}\r\nContent-Length: {}\r\n\r\n", body.len());
        (text + if method == "HEAD" { "" } else { body }).into()
    }
}

/// A response with this status, after which the connection ends.
pub(super) fn failure(status: u16) -> Bytes {
    Response { status, content_type: "text/plain", body: format!("{}\n", reason(status)) }.encode("", true).into()
}

/// That of the response that begins with these bytes, if they are HTTP/1.
pub(super) fn status(bytes: &[u8]) -> Option<u16> {
    let rest = bytes.strip_prefix(b"HTTP/1.")?;
    str::from_utf8(rest.get(2..5)?).ok()?.parse().ok()
}

fn reason(status: u16) -> &'static str {
    match status {
        ..300 => "OK",
        404 => "Not Found",
        413 => "Content Too Large",
        415 => "Unsupported Media Type",
        429 => "Too Many Requests",
        503 => "Service Unavailable",
        505 => "HTTP Version Not Supported",
        300..500 => "Bad Request",
        500.. => "Server Error",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Echo;

    impl Handler for Echo {
        fn handle(&mut self, request: &Request) -> Response {
            let body = format!("<{} {}>", request.target, String::from_utf8_lossy(&request.body));
            Response { status: 200, content_type: "text/plain", body }
        }
    }

    const REQUESTS: &[u8] = b"POST /a HTTP/1.1\r\nContent-Length: 2\r\n\r\nhi\
        PUT /b HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n1;x=y\r\nc\r\n0\r\nTrailer: 1\r\n\r\n\
        GET /c HTTP/1.0\r\n\r\n";

    #[test]
    fn requests_are_read_however_their_bytes_are_split() {
        for size in 1..=REQUESTS.len() {
            let mut server = Server::new(Box::new(Echo));
            let (parts, ends): (Vec<_>, Vec<_>) = REQUESTS.chunks(size).map(|part| server.receive(part)).unzip();
            let text = String::from_utf8(parts.concat()).unwrap();
            let bodies: Vec<_> = text.split(['<', '>']).skip(1).step_by(2).collect();
            assert_eq!(bodies, ["/a hi", "/b abc", "/c "]);
            assert_eq!(ends.iter().position(|has_ended| *has_ended), Some(ends.len() - 1));
        }
    }

    #[test]
    fn a_request_that_cannot_be_read_ends_the_connection_with_its_status() {
        for (request, expected) in [
            (&b"PRI * HTTP/2.0\r\n\r\n"[..], 505),
            (b"\x16\x03\x01\x02\x00", 400),
            (b"POST / HTTP/1.1\r\nContent-Length: 99999999999\r\n\r\n", 413),
            (b"POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nffffffffffffffff\r\n", 413),
        ] {
            let (response, has_ended) = Server::new(Box::new(Echo)).receive(request);
            assert_eq!((status(&response), has_ended), (Some(expected), true));
        }
    }

    #[test]
    fn no_damaged_request_causes_a_panic() {
        for (at, byte) in (0..REQUESTS.len()).flat_map(|at| (0..=u8::MAX).map(move |byte| (at, byte))) {
            let damaged = [&REQUESTS[..at], &[byte], &REQUESTS[at + 1..]].concat();
            let (response, _) = Server::new(Box::new(Echo)).receive(&damaged);
            assert!(response.is_empty() || status(&response).is_some());
        }
    }
}
