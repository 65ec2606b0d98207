//! Real sockets for tasks of the simulation. No call blocks: a task that has to wait is woken at a later tick.

use std::future::poll_fn;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpStream};
use std::os::fd::{AsRawFd, RawFd};
use std::sync::{Arc, Weak};
use std::task::{Poll, Waker};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::try_join;
use host::{Connection, Reader, Writer};
use model::sorted::SortedMap;
use parking_lot::Mutex;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use sim::SimConnection;
use socket2::{Domain, SockRef, Socket, Type};

const READ_BYTES: usize = 64 << 10;

/// The tasks that wait, by socket and direction.
#[derive(Default)]
pub(super) struct Sockets(Mutex<SortedMap<(RawFd, u16), Waiting>>);

/// A task that is dropped closes its socket, so this does not keep that open.
type Waiting = (Weak<TcpStream>, Waker);

impl Sockets {
    /// Wakes the tasks whose sockets are ready.
    pub(super) fn wake_ready(&self) {
        let waiting = &mut *self.0.lock();
        waiting.retain(|_, (socket, _)| 0 < socket.strong_count());
        let open: Vec<_> = waiting.iter().filter_map(|(key, (socket, _))| Some((*key, socket.upgrade()?))).collect();
        let mut polled: Vec<PollFd<'_>> = open
            .iter()
            .map(|((_, flags), socket)| PollFd::new(&**socket, PollFlags::from_bits_retain(*flags)))
            .collect();
        let _the_next_tick_tries_again = poll(&mut polled, Some(&Timespec::default()));
        let ready = open.iter().zip(&polled).filter(|(_, polled)| !polled.revents().is_empty());
        ready.filter_map(|((key, _), _)| waiting.remove(key)).for_each(|(_, waker)| waker.wake());
    }

    pub(super) async fn connect(&self, port: u16) -> io::Result<Arc<TcpStream>> {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        socket.set_nonblocking(true)?;
        match socket.connect(&SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into()) {
            Err(error) if error.raw_os_error() != Some(rustix::io::Errno::INPROGRESS.raw_os_error()) => {
                return Err(error);
            }
            Ok(()) | Err(_) => {}
        }
        let socket = Arc::new(TcpStream::from(socket));
        let is_connected = |socket: &TcpStream| match socket.take_error()? {
            Some(error) => Err(error),
            None => socket.peer_addr().map_err(|_| ErrorKind::WouldBlock.into()),
        };
        self.when_ready(&socket, PollFlags::OUT, is_connected).await.map(|_| socket)
    }

    /// Copies in both directions until both have ended. If the simulated connection fails, the real one is reset.
    pub(super) async fn join(&self, socket: Arc<TcpStream>, connection: io::Result<SimConnection>) {
        let copy = async {
            let (mut reader, mut writer) = connection?.split();
            socket.set_nonblocking(true).and_then(|()| socket.set_nodelay(true))?;
            try_join(self.copy_to(&socket, &mut reader), self.copy_from(&socket, &mut writer)).await
        };
        if copy.await.is_err() {
            let _it_is_closed_anyway = SockRef::from(&*socket).set_linger(Some(Duration::ZERO));
        }
    }

    async fn copy_to(&self, socket: &Arc<TcpStream>, reader: &mut impl Reader) -> io::Result<()> {
        let mut buffer = BytesMut::new();
        while 0 < reader.read(&mut buffer).await? {
            let mut bytes = buffer.split();
            while !bytes.is_empty() {
                let written = self.when_ready(socket, PollFlags::OUT, |mut socket| socket.write(&bytes)).await?;
                bytes = bytes.split_off(written);
            }
        }
        socket.shutdown(Shutdown::Write)
    }

    async fn copy_from(&self, socket: &Arc<TcpStream>, writer: &mut impl Writer) -> io::Result<()> {
        let mut buffer = vec![0; READ_BYTES];
        loop {
            match self.when_ready(socket, PollFlags::IN, |mut socket| socket.read(&mut buffer)).await? {
                0 => return writer.shutdown().await,
                length => writer.write(&[Bytes::copy_from_slice(&buffer[..length])]).await?,
            }
        }
    }

    async fn when_ready<T>(
        &self,
        socket: &Arc<TcpStream>,
        flags: PollFlags,
        mut call: impl FnMut(&TcpStream) -> io::Result<T>,
    ) -> io::Result<T> {
        poll_fn(|context| match call(socket) {
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {
                self.0
                    .lock()
                    .insert((socket.as_raw_fd(), flags.bits()), (Arc::downgrade(socket), context.waker().clone()));
                Poll::Pending
            }
            result => Poll::Ready(result),
        })
        .await
    }
}
