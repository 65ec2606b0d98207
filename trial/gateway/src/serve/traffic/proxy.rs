//! One external connection on its way to a broker. Whole frames pass the tap, and the faults that wait for them.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use audit::{Origin, refuse};
use bytes::{Bytes, BytesMut};
use futures_util::future::try_join;
use futures_util::stream::{FuturesUnordered, StreamExt};
use host::{Connection as _, Host, Reader, Writer};
use model::Endpoint;
use parking_lot::Mutex;
use protocol::frame_size;
use runner::aimed::words::{Interception, Moment};
use sim::SimHost;
use tokio::sync::{Notify, Semaphore, mpsc};

use super::access::LENGTH_BYTES;
use super::gateway::Link;
use super::wire::Wire;
use crate::serve::Output;

/// How long the bootstrap port waits for one broker before it also tries the next.
const NEXT_BROKER_AFTER: Duration = Duration::from_millis(500);
/// The most that is sent to a client at once.
const CHUNK_BYTES: usize = 64 << 10;
/// How long a connection stays open after a late request, so that the broker executes that.
const LINGER: Duration = Duration::from_secs(5);
/// The default of `socket.request.max.bytes`. A longer request is forwarded as it arrives, and not observed.
pub(crate) const REQUEST_BYTES_MAX: usize = 100 << 20;

pub(crate) struct Proxy {
    pub(crate) host: SimHost,
    pub(crate) link: Link,
    pub(crate) wire: Wire,
    pub(crate) origin: Origin,
    /// What the client may still be sent before it has read the rest.
    pub(crate) window: Arc<Semaphore>,
}

/// The responses that the client is owed, in order: none stands for one of the broker's.
#[derive(Default)]
struct Owed {
    responses: Mutex<VecDeque<Option<Bytes>>>,
    changed: Notify,
    /// A request whose client has lost the connection, and after how long the broker is to get it.
    late: Mutex<Option<(Bytes, Duration)>>,
}

impl Proxy {
    /// Carries the connection to its end. `origin.broker` is zero for the bootstrap port.
    pub(crate) async fn run(mut self, brokers: &[Endpoint], input: mpsc::UnboundedReceiver<Bytes>) {
        let result = async {
            let (broker, connection) = connect(&self.host, brokers, self.origin).await?;
            self.origin.broker = broker;
            let ((mut reader, mut writer), owed) = (connection.split(), Owed::default());
            let result = try_join(self.inwards(input, &mut writer, &owed), self.outwards(&mut reader, &owed)).await;
            if let Some((frame, delay)) = owed.late.into_inner() {
                let host = self.host.clone();
                self.host.spawn_detached(async move {
                    host.sleep(delay).await;
                    let _the_broker_has_closed_it = writer.write(&[frame]).await;
                    host.sleep(LINGER).await;
                    drop(reader);
                });
            }
            result
        };
        if result.await.is_err() {
            self.closed();
            self.link.send(Output::Reset { connection: self.origin.connection });
        }
    }

    async fn inwards(
        &self,
        mut input: mpsc::UnboundedReceiver<Bytes>,
        writer: &mut impl Writer,
        owed: &Owed,
    ) -> io::Result<()> {
        let (mut buffer, mut is_framed, mut login) = (BytesMut::new(), true, None);
        while let Some(bytes) = input.recv().await {
            buffer.extend_from_slice(&bytes);
            while is_framed {
                match frame_size(&buffer, REQUEST_BYTES_MAX) {
                    Ok(Some(size)) if size <= buffer.len() => {
                        let frame = self.wire.lock().access.pass(buffer.split_to(size).freeze(), &mut login)?;
                        self.request(frame, writer, owed).await?;
                    }
                    Ok(_) => break,
                    Err(_) => is_framed = false,
                }
            }
            if !is_framed {
                writer.write(&[buffer.split().freeze()]).await?;
            }
            let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
            self.link.send(Output::Taken { connection: self.origin.connection, length });
        }
        writer.shutdown().await
    }

    async fn request(&self, frame: Bytes, writer: &mut impl Writer, owed: &Owed) -> io::Result<()> {
        let body = frame.slice(LENGTH_BYTES..);
        let observed = self.wire.lock().tap.request(self.origin, body.clone(), self.host.world_time());
        let lasting_error = self.wire.lock().failing.error(self.origin.process, &body);
        let interception = match (lasting_error, &observed) {
            (Some(code), _) => Some(Interception::Fail(code)),
            (None, Some(observed)) => self.wire.trigger(self.origin, observed, Some(&body)).await,
            (None, None) => None,
        };
        match interception {
            Some(Interception::Fail(code) | Interception::FailAlways(code)) => {
                if interception == Some(Interception::FailAlways(code)) {
                    self.wire.lock().failing.add(self.origin.process, &body, code);
                }
                owed.responses.lock().push_back(refuse(body, code));
                owed.changed.notify_one();
                return Ok(());
            }
            Some(Interception::Late(delay)) => *owed.late.lock() = Some((frame.clone(), delay)),
            Some(Interception::Drop | Interception::Delay(_)) | None => {}
        }
        self.intercept(interception).await?;
        if observed.is_none_or(|observed| observed.expects_response) {
            owed.responses.lock().push_back(None);
        }
        writer.write(&[frame]).await
    }

    async fn outwards(&self, reader: &mut impl Reader, owed: &Owed) -> io::Result<()> {
        let mut buffer = BytesMut::new();
        loop {
            let own = owed.responses.lock().pop_front_if(|first| first.is_some()).flatten();
            if let Some(frame) = own {
                self.deliver(frame).await?;
            } else if let Some(size) =
                frame_size(&buffer, usize::MAX).ok().flatten().filter(|size| *size <= buffer.len())
            {
                owed.responses.lock().pop_front();
                self.response(buffer.split_to(size).freeze()).await?;
            } else {
                tokio::select! {
                    biased;
                    () = owed.changed.notified() => {}
                    () = self.wire.idle_reset.notified() => if owed.responses.lock().is_empty() {
                        return Err(ErrorKind::ConnectionReset.into());
                    },
                    read = reader.read(&mut buffer) => if read? == 0 { break },
                }
            }
        }
        self.closed();
        self.link.send(Output::Finished { connection: self.origin.connection });
        Ok(())
    }

    async fn response(&self, frame: Bytes) -> io::Result<()> {
        let observed = {
            let wire = self.wire.lock();
            let is_awaited = wire.armed.iter().any(|armed| armed.moment == Moment::Response);
            is_awaited.then(|| wire.tap.peek(self.origin.connection, &frame.slice(LENGTH_BYTES..))).flatten()
        };
        if let Some(observed) = observed {
            self.intercept(self.wire.trigger(self.origin, &observed, None).await).await?;
        }
        self.deliver(frame).await
    }

    async fn intercept(&self, interception: Option<Interception>) -> io::Result<()> {
        match interception {
            Some(Interception::Drop | Interception::Late(_)) => return Err(ErrorKind::ConnectionReset.into()),
            Some(Interception::Delay(delay)) => self.host.sleep(delay).await,
            Some(Interception::Fail(_) | Interception::FailAlways(_)) | None => {}
        }
        Ok(())
    }

    async fn deliver(&self, mut frame: Bytes) -> io::Result<()> {
        let connection = self.origin.connection;
        self.wire.lock().tap.response(connection, frame.slice(LENGTH_BYTES..), self.host.world_time());
        while !frame.is_empty() {
            let bytes = frame.split_to(frame.len().min(CHUNK_BYTES));
            let taken = self.window.acquire_many(u32::try_from(bytes.len()).unwrap_or(u32::MAX)).await;
            taken.map_err(io::Error::other)?.forget();
            self.link.send(Output::Bytes { connection, bytes });
        }
        Ok(())
    }

    fn closed(&self) {
        self.wire.lock().tap.closed(self.origin.connection, self.host.world_time());
    }
}

/// Returns the broker's number too. The bootstrap port takes the first that accepts, and begins with another each time.
async fn connect(
    host: &SimHost,
    brokers: &[Endpoint],
    origin: Origin,
) -> io::Result<(u32, <SimHost as Host>::Connection)> {
    let rotated = (0..brokers.len()).map(|place| (origin.connection as usize + place) % brokers.len());
    let mut candidates = rotated.filter(|index| origin.broker == 0 || origin.broker as usize == index + 1).peekable();
    let mut attempts = FuturesUnordered::new();
    loop {
        attempts.extend(
            candidates.next().map(|index| async move { (index as u32 + 1, host.connect(&brokers[index]).await) }),
        );
        tokio::select! {
            biased;
            attempt = attempts.next() => match attempt {
                Some((broker, Ok(connection))) => return Ok((broker, connection)),
                Some((_, Err(_))) => {}
                None => return Err(ErrorKind::ConnectionRefused.into()),
            },
            () = host.sleep(NEXT_BROKER_AFTER), if candidates.peek().is_some() => {}
        }
    }
}
