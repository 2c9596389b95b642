//! Just enough of the binary protocol to refuse it.
//!
//! A binary client takes a line of text for the header of a huge reply, and waits for the rest.
//! Some also keep waiting after the connection has ended. So each request gets a binary error.

use bytes::{Buf, BufMut};

/// The first byte of a request.
pub const REQUEST_MAGIC: u8 = 0x80;
pub const HEADER_SIZE: usize = 24;
pub const REFUSAL: &str = "CLIENT_ERROR the binary protocol is not supported";

const RESPONSE_MAGIC: u8 = 0x81;
const STATUS_NOT_SUPPORTED: u16 = 0x83;
/// The position of the data type in a header. The only type is 0.
const DATA_TYPE: usize = 5;

/// The header of a request.
#[derive(PartialEq, Eq, Debug)]
pub struct BinaryHeader {
    opcode: u8,
    pub body_size: usize,
    /// The number by which the client finds the request of a reply.
    opaque: u32,
}

impl BinaryHeader {
    /// False if no further input can make these bytes a request.
    pub fn can_begin(input: &[u8]) -> bool {
        let allows = |at: usize, wanted| input.get(at).is_none_or(|byte| *byte == wanted);
        allows(0, REQUEST_MAGIC) && allows(DATA_TYPE, 0)
    }

    /// `None` if the header is incomplete.
    pub fn parse(input: &[u8]) -> Option<BinaryHeader> {
        let mut numbers = input.get(8..HEADER_SIZE)?;
        let (body_size, opaque) = (numbers.get_u32() as usize, numbers.get_u32());
        Some(BinaryHeader { opcode: input[1], body_size, opaque })
    }

    pub fn refuse(&self, output: &mut Vec<u8>) {
        let line = format!("{REFUSAL}\r\n");
        // No key, no extras, and the data type.
        output.put_slice(&[RESPONSE_MAGIC, self.opcode, 0, 0, 0, 0]);
        output.put_u16(STATUS_NOT_SUPPORTED);
        output.put_u32(line.len() as u32);
        output.put_u32(self.opaque);
        // No unique.
        output.put_u64(0);
        output.put_slice(line.as_bytes());
    }
}
