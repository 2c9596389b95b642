//! The messages between a guest and its adapter, and how they become bytes.

use bytes::{Buf, Bytes, BytesMut};
use labrpc::lock;
use std::collections::VecDeque;
use std::io::Read;
use std::sync::{Arc, Mutex};
use std::task::{Context, Waker};

/// Where a guest reads and writes its messages. All its other output is its log.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum GuestChannel {
    /// Lines on standard input and output. A message has no newline.
    #[default]
    Lines,
    /// [Frames](GuestFrame) on descriptor 4, each after its length in 4 bytes.
    Frames,
}

impl GuestChannel {
    /// The descriptors for reading and for writing.
    pub(super) fn descriptors(self) -> (u32, u32) {
        if self == GuestChannel::Lines { (0, 1) } else { (4, 4) }
    }

    /// The longest message of a guest, in MiB.
    pub(super) fn limit(self) -> usize {
        if self == GuestChannel::Lines { 4 } else { 64 }
    }

    /// Removes the first message, if it is complete. It does not end in the first `old` bytes.
    pub(super) fn split(self, output: &mut BytesMut, old: usize) -> Option<Bytes> {
        let (message, end) = match self {
            GuestChannel::Lines => {
                let newline = old + output[old..].iter().position(|byte| *byte == b'\n')?;
                (0..newline, newline + 1)
            }
            GuestChannel::Frames => {
                let end = 4 + u32::from_le_bytes(*output.first_chunk()?) as usize;
                (4..end, end)
            }
        };
        let message = Bytes::copy_from_slice(output.get(message)?);
        output.advance(end);
        Some(message)
    }
}

/// A message that is cheap for the guest. Its bytes are the kind, the count of the numbers, the
/// numbers in little endian, and the data.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GuestFrame {
    /// The adapter defines the kinds.
    pub kind: u8,
    /// At most 255.
    pub numbers: Vec<u64>,
    /// Any bytes.
    pub data: Bytes,
}

impl GuestFrame {
    /// `None` if the message is too short.
    pub fn decode(mut data: Bytes) -> Option<GuestFrame> {
        let (kind, count) = (data.try_get_u8().ok()?, data.try_get_u8().ok()?);
        let numbers = (0..count).map(|_| data.try_get_u64_le().ok()).collect::<Option<_>>()?;
        Some(GuestFrame { kind, numbers, data })
    }
}

/// What a guest has not read yet. A clone refers to the same queue, and any task may use it.
#[derive(Clone, Default)]
pub struct GuestInput(Arc<Mutex<(VecDeque<u8>, Option<Waker>)>>);

impl GuestInput {
    /// Sends a message of [`GuestChannel::Lines`].
    pub fn send_line(&self, line: &[u8]) {
        self.push(line, b"\n");
    }

    /// Sends a message of [`GuestChannel::Frames`].
    ///
    /// # Panics
    /// With more than 255 numbers.
    pub fn send_frame(&self, kind: u8, numbers: &[u64], data: &[u8]) {
        let mut head = ((2 + 8 * numbers.len() + data.len()) as u32).to_le_bytes().to_vec();
        head.extend([kind, numbers.len().try_into().expect("a frame has few numbers")]);
        head.extend(numbers.iter().flat_map(|number| number.to_le_bytes()));
        self.push(&head, data);
    }

    /// The unread bytes.
    pub fn backlog(&self) -> usize {
        lock(&self.0).0.len()
    }

    fn push(&self, first: &[u8], second: &[u8]) {
        let (queue, reader) = &mut *lock(&self.0);
        queue.extend(first);
        queue.extend(second);
        reader.take().into_iter().for_each(Waker::wake);
    }

    pub(super) fn read(&self, buffer: &mut [u8]) -> usize {
        lock(&self.0).0.read(buffer).expect("a queue cannot fail")
    }

    /// If nothing is there, the next message wakes the task.
    pub(super) fn is_ready(&self, context: &Context<'_>) -> bool {
        let (queue, reader) = &mut *lock(&self.0);
        *reader = queue.is_empty().then(|| context.waker().clone());
        reader.is_none()
    }
}
