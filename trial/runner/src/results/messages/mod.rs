//! Turns captured traffic into the messages that a page shows. This happens after the run, and only for a page.

mod meaning;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use bytes::{Bytes, BytesMut};
use model::sorted::SortedMap;
use protocol::wire::{Request, decode_request};
use reports::internal::{Message, Wire};
use sim::{NodeIndex, Segment, World};

use self::meaning::{Decoder, Part};
use super::Finished;

/// The first bytes of TLS read as a larger size, so an encrypted connection shows no messages.
const FRAME_BYTES_MAX: usize = 100 << 20;

#[derive(Clone, Debug, Default)]
pub(crate) struct Capture {
    segments: Vec<Segment>,
    names: SortedMap<NodeIndex, String>,
}

impl Capture {
    pub(crate) fn take(world: &World) -> Capture {
        let names = world.nodes().iter().map(|node| (node.index(), node.name().into())).collect();
        Capture { segments: world.network().take_capture(), names }
    }
}

/// One direction of a connection.
#[derive(Default)]
struct Stream {
    unparsed: BytesMut,
    written: usize,
    read: usize,
    /// Where each unread frame ends, and its messages.
    unread: VecDeque<(usize, Range<usize>)>,
    /// The last routine text of each partition.
    routine: SortedMap<Option<String>, String>,
}

/// Requests without a response, with their versions, by connection and correlation id.
type Pending = SortedMap<(u64, i32), (i16, Request)>;

impl Finished {
    /// Empty without [`Branch::list_messages`](crate::Branch::list_messages).
    #[doc(hidden)]
    pub fn wire(&self) -> Wire {
        let Capture { segments, names } = &self.branch.capture;
        let mut decoder = Decoder { topics: &self.run.topics, wire: Wire::default() };
        let (mut streams, mut pending, mut messages) = (BTreeMap::<_, Stream>::new(), Pending::new(), Vec::new());
        for segment @ &Segment { time, is_request, nodes: (from, to), .. } in segments {
            let stream = streams.entry((segment.connection, is_request)).or_default();
            stream.unparsed.extend_from_slice(&segment.written);
            stream.written += segment.written.len();
            while let Ok(Some(frame)) = protocol::next_frame(&mut stream.unparsed, FRAME_BYTES_MAX) {
                let (first, parts) = (messages.len(), decode(&mut decoder, &mut pending, segment, frame));
                for Part { partition, text, records, is_routine, is_delivery } in parts.unwrap_or_default() {
                    if !is_routine || stream.routine.insert(partition.clone(), text.clone()).as_ref() != Some(&text) {
                        let (nodes, sent, received) = ([from, to].map(|node| names[&node].clone()), time, None);
                        messages.push(Message {
                            sent,
                            received,
                            nodes,
                            is_request,
                            is_delivery,
                            partition,
                            text,
                            records,
                        });
                    }
                }
                stream.unread.push_back((stream.written - stream.unparsed.len(), first..messages.len()));
            }
            stream.read += segment.read;
            while let Some((_, read)) = stream.unread.pop_front_if(|(end, _)| *end <= stream.read) {
                messages[read].iter_mut().for_each(|message| message.received = Some(time));
            }
        }
        Wire { messages, ..decoder.wire }
    }
}

fn decode(decoder: &mut Decoder<'_>, pending: &mut Pending, segment: &Segment, frame: Bytes) -> Option<Vec<Part>> {
    if !segment.is_request {
        let (version, request) = pending.remove(&(segment.connection, protocol::correlation_id(&frame).ok()?))?;
        return decoder.response(&request, version, frame).ok();
    }
    let (header, request) = decode_request(frame).ok()?;
    let parts = decoder.request(&request);
    pending.insert((segment.connection, header.correlation_id), (header.version, request));
    Some(parts)
}
