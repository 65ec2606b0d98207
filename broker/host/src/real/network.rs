//! TCP as tokio gives it, with or without TLS.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::task::Poll;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use model::Endpoint;
#[cfg(target_os = "linux")]
use rustix::fs::sendfile;
use rustix::io::Errno;
use rustix::net::sockopt;
#[cfg(target_os = "linux")]
use tokio::io::Interest;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};

#[cfg(target_os = "linux")]
use super::cold;
use super::encrypted;
use crate::file_range::{FileRange, Source};
use crate::{Tls, TlsStream, network};

/// Room made before a read: a frame of a usual size comes in one piece.
const READ_BYTES: usize = 16 << 10;
/// Less room than this is not worth a system call.
const READ_BYTES_MIN: usize = 4 << 10;
/// How long a listener waits when the machine has no room for another connection: others must close first.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// One warning is logged per this many pauses: once in ten seconds.
const PAUSES_PER_WARNING: u32 = 200;

/// A peer that says nothing for so long is asked by the kernel whether it is still there, …
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// … again after each of these times, …
const PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// … and taken for gone when it left so many questions unanswered. Its machine may have lost its power, or its address.
const PROBES_MAX: u32 = 6;

/// Sockets that listen at every address of one name: `localhost` is both 127.0.0.1 and ::1.
pub struct RealListener {
    endpoint: Endpoint,
    sockets: Vec<TcpListener>,
    /// How often it waited for room.
    pauses: AtomicU32,
}

impl RealListener {
    pub(super) async fn bind(endpoint: Endpoint) -> io::Result<RealListener> {
        let addresses = resolve(&endpoint).await?;
        RealListener::bind_each(endpoint, addresses, TcpListener::bind).await
    }

    async fn bind_each<F: Future<Output = io::Result<TcpListener>>>(
        endpoint: Endpoint,
        addresses: Vec<SocketAddr>,
        bind: impl Fn(SocketAddr) -> F,
    ) -> io::Result<RealListener> {
        let mut sockets = Vec::new();
        let mut refused = None;
        for address in addresses {
            match bind(address).await {
                Ok(socket) => sockets.push(socket),
                // A name may have an address of a kind that is switched off here, as ::1 without IPv6.
                Err(error) if is_unusable_address(&error) => {
                    refused = Some(io::Error::new(io::ErrorKind::AddrNotAvailable, error));
                }
                Err(error) => return Err(error),
            }
            // A port that is free at one address may be taken at another.
            if endpoint.port == 0 && !sockets.is_empty() {
                break;
            }
        }
        match (sockets.first(), refused) {
            (Some(socket), _) => {
                let port = socket.local_addr()?.port();
                Ok(RealListener { endpoint: Endpoint { port, ..endpoint }, sockets, pauses: AtomicU32::new(0) })
            }
            (None, Some(error)) => Err(error),
            (None, None) => Err(unknown_name(&endpoint.host)),
        }
    }

    async fn accept_any(&self) -> io::Result<TcpStream> {
        poll_fn(|context| {
            for socket in &self.sockets {
                if let Poll::Ready(accepted) = socket.poll_accept(context) {
                    return Poll::Ready(accepted.map(|(stream, _)| stream));
                }
            }
            Poll::Pending
        })
        .await
    }
}

impl network::Listener for RealListener {
    type Connection = RealConnection;

    fn endpoint(&self) -> Endpoint {
        self.endpoint.clone()
    }

    #[allow(clippy::disallowed_methods, reason = "the Host is where tokio's timers are")]
    async fn accept(&self) -> io::Result<RealConnection> {
        loop {
            match self.accept_any().await {
                Ok(stream) => match RealConnection::new(stream) {
                    Ok(connection) => return Ok(connection),
                    Err(error) => tracing::debug!(%error, "connection closed before it was accepted"),
                },
                Err(error) if is_gone(&error) => tracing::debug!(%error, "connection closed before it was accepted"),
                Err(error) if is_short_of_room(&error) => {
                    if self.pauses.fetch_add(1, Ordering::Relaxed).is_multiple_of(PAUSES_PER_WARNING) {
                        tracing::warn!(%error, "out of file descriptors or memory for new connections; retrying");
                    }
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
                Err(error) => return Err(error),
            }
        }
    }
}

fn is_any_of(error: &io::Error, codes: &[Errno]) -> bool {
    Errno::from_io_error(error).is_some_and(|code| codes.contains(&code))
}

/// The kernel lacks the address family, or has no address or route in it.
fn is_unusable_address(error: &io::Error) -> bool {
    is_any_of(error, &[Errno::AFNOSUPPORT, Errno::PROTONOSUPPORT, Errno::ADDRNOTAVAIL, Errno::NETUNREACH])
}

/// An error of the new connection, not of the listener. Linux passes pending network errors on: see accept(2).
fn is_gone(error: &io::Error) -> bool {
    const CODES: &[Errno] = &[
        Errno::CONNABORTED,
        Errno::CONNRESET,
        Errno::INTR,
        Errno::TIMEDOUT,
        Errno::NETDOWN,
        Errno::NETUNREACH,
        Errno::HOSTDOWN,
        Errno::HOSTUNREACH,
        Errno::PROTO,
        Errno::NOPROTOOPT,
        Errno::OPNOTSUPP,
        #[cfg(target_os = "linux")]
        Errno::NONET,
    ];
    is_any_of(error, CODES)
}

/// Too many open files here or on the whole machine, or no memory for another socket.
fn is_short_of_room(error: &io::Error) -> bool {
    is_any_of(error, &[Errno::MFILE, Errno::NFILE, Errno::NOBUFS, Errno::NOMEM])
}

/// One TCP connection, without Nagle's delay; it ends when the peer's machine is gone.
pub struct RealConnection {
    stream: Transport<TcpStream, Box<dyn TlsStream>>,
    peer: String,
}

enum Transport<Tcp, Encrypted> {
    Tcp(Tcp),
    Tls(Encrypted),
}

impl RealConnection {
    fn new(stream: TcpStream) -> io::Result<RealConnection> {
        stream.set_nodelay(true)?;
        sockopt::set_socket_keepalive(&stream, true)?;
        let tuned = sockopt::set_tcp_keepidle(&stream, SILENCE_MAX)
            .and_then(|()| sockopt::set_tcp_keepintvl(&stream, PROBE_INTERVAL))
            .and_then(|()| sockopt::set_tcp_keepcnt(&stream, PROBES_MAX));
        if let Err(error) = tuned {
            tracing::debug!(%error, "cannot set the keepalive times; the system's defaults apply");
        }
        let peer = stream.peer_addr()?.to_string();
        Ok(RealConnection { stream: Transport::Tcp(stream), peer })
    }

    fn into_tcp(self) -> io::Result<(TcpStream, String)> {
        match self.stream {
            Transport::Tcp(stream) => Ok((stream, self.peer)),
            Transport::Tls(_) => Err(io::Error::other("the connection already uses TLS")),
        }
    }

    pub(super) async fn open(endpoint: Endpoint) -> io::Result<RealConnection> {
        let mut errors = Vec::new();
        for address in resolve(&endpoint).await? {
            match TcpStream::connect(address).await {
                // TCP may join a socket to itself if its own free port is the one that it asks for.
                Ok(stream) if stream.local_addr()? == address => {
                    errors.push(io::ErrorKind::ConnectionRefused.into());
                }
                Ok(stream) => return RealConnection::new(stream),
                Err(error) => errors.push(error),
            }
        }
        Err(most_telling(errors).unwrap_or_else(|| unknown_name(&endpoint.host)))
    }
}

/// The last error of an address that this machine can use. Failure detection relies on a refusal, which an address of a
/// disabled family must not hide.
fn most_telling(errors: Vec<io::Error>) -> Option<io::Error> {
    errors.into_iter().max_by_key(|error| !is_unusable_address(error))
}

impl network::Connection for RealConnection {
    type Reader = RealReader;
    type Writer = RealWriter;

    fn peer(&self) -> String {
        self.peer.clone()
    }

    fn split(self) -> (RealReader, RealWriter) {
        match self.stream {
            Transport::Tcp(stream) => {
                let (reader, writer) = stream.into_split();
                (RealReader(Transport::Tcp(reader)), RealWriter(Transport::Tcp(writer)))
            }
            Transport::Tls(stream) => {
                let (reader, writer) = tokio::io::split(stream);
                (RealReader(Transport::Tls(reader)), RealWriter(Transport::Tls(writer)))
            }
        }
    }

    async fn accept_tls(self, tls: &dyn Tls) -> io::Result<(RealConnection, Option<String>)> {
        let (stream, peer) = self.into_tcp()?;
        let (stream, subject) = tls.accept(stream).await?;
        Ok((RealConnection { stream: Transport::Tls(stream), peer }, subject))
    }

    async fn connect_tls(self, tls: &dyn Tls, server_name: &str) -> io::Result<RealConnection> {
        let (stream, peer) = self.into_tcp()?;
        Ok(RealConnection { stream: Transport::Tls(tls.connect(stream, server_name).await?), peer })
    }
}

fn make_room(buffer: &mut BytesMut) {
    if buffer.capacity() - buffer.len() < READ_BYTES_MIN {
        buffer.reserve(READ_BYTES);
    }
}

/// The receiving half of a [`RealConnection`].
pub struct RealReader(Transport<OwnedReadHalf, encrypted::Reader>);

impl network::Reader for RealReader {
    async fn read(&mut self, buffer: &mut BytesMut) -> io::Result<usize> {
        // A peer that sends without end must not keep others from running.
        tokio::task::consume_budget().await;
        let socket = match &mut self.0 {
            Transport::Tcp(socket) => socket,
            Transport::Tls(reader) => {
                make_room(buffer);
                return encrypted::read(reader, buffer).await;
            }
        };
        loop {
            socket.readable().await?;
            // Made only now, so that a connection that says nothing holds no memory.
            let had_none = buffer.capacity() == 0;
            make_room(buffer);
            match socket.try_read_buf(buffer) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock && had_none => *buffer = BytesMut::new(),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => return result,
            }
        }
    }
}

/// The sending half of a [`RealConnection`].
pub struct RealWriter(Transport<OwnedWriteHalf, encrypted::Writer>);

async fn write_all(writer: &mut (impl AsyncWrite + Unpin), parts: &[Bytes]) -> io::Result<()> {
    let mut slices: Vec<IoSlice<'_>> =
        parts.iter().filter(|part| !part.is_empty()).map(|part| IoSlice::new(part)).collect();
    let mut rest = &mut slices[..];
    while !rest.is_empty() {
        let written = writer.write_vectored(rest).await?;
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        IoSlice::advance_slices(&mut rest, written);
    }
    writer.flush().await
}

impl network::Writer for RealWriter {
    async fn write(&mut self, parts: &[Bytes]) -> io::Result<()> {
        match &mut self.0 {
            Transport::Tcp(socket) => write_all(socket, parts).await,
            Transport::Tls(writer) => write_all(writer, parts).await,
        }
    }

    /// By the kernel, from the page cache to the socket. With TLS, through memory.
    #[cfg(target_os = "linux")]
    async fn send_file(&mut self, range: &FileRange) -> io::Result<()> {
        let FileRange { source, position, length } = range;
        let Source::Kernel(file, threads) = source else { return self.write(&[range.read()?]).await };
        let (mut position, end) = (*position, *position + *length as u64);
        cold::read_ahead(file, position..end, threads);
        let mut in_memory = position;
        while position < end {
            if position == in_memory {
                in_memory = end.min(position + cold::STRETCH);
                cold::bring(file, position, in_memory, threads).await;
            }
            let Transport::Tcp(socket) = &self.0 else {
                let length = encrypted::PIECE_BYTES.min(in_memory - position);
                self.write(&[FileRange { source: source.clone(), position, length: length as usize }.read_here()?])
                    .await?;
                position += length;
                continue;
            };
            let stream = socket.as_ref();
            stream.writable().await?;
            let rest = (in_memory - position) as usize;
            let sent = stream.try_io(Interest::WRITABLE, || Ok(sendfile(stream, file, Some(&mut position), rest)?));
            match sent {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(_) => {}
                Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => {}
                // This file system does not support sendfile.
                Err(error) if is_any_of(&error, &[Errno::INVAL, Errno::NOSYS]) => {
                    self.write(&[FileRange { source: source.clone(), position, length: rest }.read_here()?]).await?;
                    position = in_memory;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    async fn shutdown(&mut self) -> io::Result<()> {
        match &mut self.0 {
            Transport::Tcp(socket) => socket.shutdown().await,
            Transport::Tls(writer) => writer.shutdown().await,
        }
    }
}

/// Every address of `endpoint`, each once.
async fn resolve(endpoint: &Endpoint) -> io::Result<Vec<SocketAddr>> {
    let found = tokio::net::lookup_host((endpoint.host.as_str(), endpoint.port)).await.map_err(|error| {
        io::Error::new(io::ErrorKind::NotFound, format!("cannot resolve \"{}\": {error}", endpoint.host))
    })?;
    let mut addresses: Vec<SocketAddr> = Vec::new();
    for address in found {
        if !addresses.contains(&address) {
            addresses.push(address);
        }
    }
    Ok(addresses)
}

fn unknown_name(host: &str) -> io::Error {
    io::Error::new(io::ErrorKind::NotFound, format!("\"{host}\" resolves to no address"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;
    use std::sync::Arc;

    use super::super::disk_threads::DiskThreads;
    use super::*;
    use crate::{Connection as _, Listener as _, Reader as _, Writer as _};

    async fn pair() -> (RealConnection, RealConnection) {
        let listener = RealListener::bind(Endpoint::new("127.0.0.1", 0)).await.unwrap();
        let (near, far) = tokio::join!(RealConnection::open(listener.endpoint()), listener.accept());
        (near.unwrap(), far.unwrap())
    }

    #[tokio::test]
    async fn parts_larger_than_any_socket_buffer_arrive_whole_and_in_order() {
        let (near, far) = pair().await;
        let (_near_reader, mut writer) = near.split();
        let (mut reader, _far_writer) = far.split();
        let parts: Vec<Bytes> = (0..2_000u32)
            .map(|part| Bytes::from(vec![part as u8; (part as usize * 37) % 10_000]))
            .chain([Bytes::new(), Bytes::from(vec![7; 8 << 20])])
            .collect();
        let sent = parts.concat();
        let sending = async {
            writer.write(&parts).await.unwrap();
            writer.shutdown().await.unwrap();
        };
        let receiving = async {
            let mut received = BytesMut::new();
            while reader.read(&mut received).await.unwrap() != 0 {}
            received
        };
        let ((), received) = tokio::join!(sending, receiving);
        assert!(received == sent, "{} bytes of {}", received.len(), sent.len());
    }

    #[tokio::test]
    async fn a_file_range_is_sent_unchanged() {
        let (near, far) = pair().await;
        let (_near_reader, mut writer) = near.split();
        let (mut reader, _far_writer) = far.split();
        let bytes: Vec<u8> = (0..5_000_000u32).map(|at| (at / 7) as u8).collect();
        let directory = tempfile::tempdir().unwrap();
        let threads = DiskThreads::start(directory.path()).unwrap();
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(&bytes, 0).unwrap();
        let file = Arc::new(file);
        let source = Source::Kernel(file.clone(), threads.clone());
        let range = |position, length| FileRange { source: source.clone(), position, length };
        let sending = async {
            writer.write(&[Bytes::from_static(b"before")]).await.unwrap();
            writer.send_file(&range(3, 4_999_000)).await.unwrap();
            let beyond = writer.send_file(&range(4_999_990, 11)).await.unwrap_err();
            assert_eq!(beyond.kind(), io::ErrorKind::UnexpectedEof);
            writer.shutdown().await.unwrap();
        };
        let receiving = async {
            let mut received = BytesMut::new();
            while reader.read(&mut received).await.unwrap() != 0 {}
            received
        };
        let ((), received) = tokio::join!(sending, receiving);
        assert!(received == [b"before", &bytes[3..4_999_003], &bytes[4_999_990..]].concat());
        assert!(range(3, 4_999_000).read().unwrap() == bytes[3..4_999_003]);
    }

    #[tokio::test]
    async fn a_listener_on_localhost_binds_all_its_addresses() {
        let free = RealListener::bind(Endpoint::new("localhost", 0)).await.unwrap().endpoint();
        let listener = RealListener::bind(free.clone()).await.unwrap();
        for socket in &listener.sockets {
            let address = socket.local_addr().unwrap();
            let endpoint = Endpoint::new(address.ip().to_string(), address.port());
            let (near, far) = tokio::join!(RealConnection::open(endpoint), listener.accept());
            assert_eq!(near.unwrap().peer(), address.to_string());
            far.unwrap();
        }
        let again = RealListener::bind(free).await.err().unwrap();
        assert_eq!(again.kind(), io::ErrorKind::AddrInUse);
    }

    #[tokio::test]
    async fn an_unknown_name_and_a_closed_port_are_distinguished() {
        let unknown = RealConnection::open(Endpoint::new("no-such-host.invalid", 1)).await.err().unwrap();
        assert_eq!(unknown.kind(), io::ErrorKind::NotFound);
        let closed = RealListener::bind(Endpoint::new("127.0.0.1", 0)).await.unwrap().endpoint();
        let refused = RealConnection::open(closed).await.err().unwrap();
        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
    }

    #[tokio::test]
    async fn a_kernel_without_ipv6_listens_at_the_other_addresses_of_a_name() {
        let without_ipv6 = |address: SocketAddr| async move {
            if address.is_ipv6() { Err(Errno::AFNOSUPPORT.into()) } else { TcpListener::bind(address).await }
        };
        let [six, four]: [SocketAddr; 2] = ["[::1]:0", "127.0.0.1:0"].map(|address| address.parse().unwrap());
        let bind = |addresses| RealListener::bind_each(Endpoint::new("localhost", 0), addresses, without_ipv6);
        let listener = bind(vec![six, four, four]).await.unwrap();
        let bound: Vec<_> = listener.sockets.iter().map(|socket| socket.local_addr().unwrap().ip()).collect();
        assert_eq!(bound, [four.ip()]);
        assert_eq!(bind(vec![six]).await.err().unwrap().kind(), io::ErrorKind::AddrNotAvailable);
    }

    #[test]
    fn an_address_of_a_disabled_family_hides_no_refusal() {
        for unusable in [Errno::AFNOSUPPORT, Errno::ADDRNOTAVAIL, Errno::NETUNREACH] {
            for codes in [[Errno::CONNREFUSED, unusable], [unusable, Errno::CONNREFUSED]] {
                let chosen = most_telling(codes.map(io::Error::from).into()).unwrap();
                assert_eq!(chosen.kind(), io::ErrorKind::ConnectionRefused, "{codes:?}");
            }
        }
    }

    #[test]
    fn a_network_error_of_one_connection_does_not_pause_the_listener() {
        assert!([Errno::HOSTUNREACH, Errno::PROTO, Errno::NETDOWN].into_iter().all(|code| is_gone(&code.into())));
        assert!(![Errno::BADF, Errno::INVAL, Errno::MFILE].into_iter().any(|code| is_gone(&code.into())));
    }

    #[tokio::test]
    #[cfg(target_os = "linux")]
    #[allow(clippy::disallowed_methods, reason = "sendfile refuses this file")]
    async fn a_file_that_the_kernel_cannot_send_is_read_and_written() {
        let (near, far) = pair().await;
        let ((_near_reader, mut writer), (mut reader, _far_writer)) = (near.split(), far.split());
        let bytes = std::fs::read("/proc/self/cmdline").unwrap();
        let file = Arc::new(std::fs::File::open("/proc/self/cmdline").unwrap());
        let source = Source::Kernel(file, DiskThreads::start("/proc".as_ref()).unwrap());
        writer.send_file(&FileRange { source, position: 2, length: bytes.len() - 2 }).await.unwrap();
        writer.shutdown().await.unwrap();
        let mut received = BytesMut::new();
        while reader.read(&mut received).await.unwrap() != 0 {}
        assert_eq!(received, bytes[2..]);
    }
}
