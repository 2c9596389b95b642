//! One end of a connection: it puts segments in order, and keeps its own until they have arrived.

use crate::segment::{SegmentContent, SocketAddrV4};
use labrpc::Time;
use std::collections::{BTreeMap, VecDeque};
use std::task::Waker;
use std::time::Duration;

/// A writer waits while this many of its bytes are unread.
pub(crate) const WINDOW: usize = 128 << 10;
/// The first wait before a segment is sent again, as on Linux. It doubles up to the second.
pub(crate) const PATIENCE: [Duration; 2] = [Duration::from_millis(200), Duration::from_secs(2)];

/// Why a call fails, with the meanings of POSIX.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StreamError {
    /// Nothing listens at the address.
    Refused,
    /// The other end is gone.
    Reset,
    /// This end has been shut down for writing.
    BrokenPipe,
    /// No node has the address.
    Unreachable,
    /// The node listens at this port already.
    AddressInUse,
    /// The address to listen at is not one of this node.
    AddressNotAvailable,
}

pub(crate) struct ConnectionEnd {
    /// Its own address, and that of the other end.
    pub(crate) addresses: [SocketAddrV4; 2],
    pub(crate) is_established: bool,
    pub(crate) error: Option<StreamError>,
    /// Whether the program has closed it. It stays until its segments have arrived.
    pub(crate) is_abandoned: bool,
    pub(crate) input: StreamInput,
    pub(crate) output: StreamOutput,
}

#[derive(Default)]
pub(crate) struct StreamInput {
    pub(crate) next_place: u64,
    early: BTreeMap<u64, SegmentContent>,
    pub(crate) bytes: VecDeque<u8>,
    pub(crate) has_ended: bool,
    pub(crate) reader: Option<Waker>,
}

#[derive(Default)]
pub(crate) struct StreamOutput {
    pub(crate) next_place: u64,
    pub(crate) on_the_way: BTreeMap<u64, SegmentContent>,
    /// When those segments are sent again, and how long the wait for that has been.
    pub(crate) repetition: Option<(Time, Duration)>,
    pub(crate) unread_bytes: usize,
    pub(crate) has_ended: bool,
    pub(crate) writer: Option<Waker>,
}

pub(crate) fn wake(waiter: &mut Option<Waker>) {
    waiter.take().into_iter().for_each(Waker::wake);
}

impl ConnectionEnd {
    pub(crate) fn new(addresses: [SocketAddrV4; 2]) -> ConnectionEnd {
        let (is_established, error, is_abandoned, input, output) = Default::default();
        ConnectionEnd { addresses, is_established, error, is_abandoned, input, output }
    }

    pub(crate) fn receive(&mut self, place: u64, content: SegmentContent) {
        if place >= self.input.next_place && self.error.is_none() {
            self.input.early.insert(place, content);
        }
        while let Some(content) = self.input.early.remove(&self.input.next_place) {
            self.input.next_place += 1;
            match content {
                SegmentContent::Connect(..) | SegmentContent::Accept => {
                    self.is_established = true;
                    wake(&mut self.output.writer);
                }
                SegmentContent::Data(bytes) => self.input.bytes.extend(&bytes[..]),
                SegmentContent::Close => self.input.has_ended = true,
                SegmentContent::Reset => self.reset(),
                SegmentContent::KeepAlive => {}
            }
            wake(&mut self.input.reader);
        }
    }

    /// What has arrived stays readable.
    pub(crate) fn reset(&mut self) {
        let error = if self.is_established { StreamError::Reset } else { StreamError::Refused };
        (self.error, self.output.repetition) = (Some(error), None);
        self.output.on_the_way.clear();
        wake(&mut self.input.reader);
        wake(&mut self.output.writer);
    }
}
