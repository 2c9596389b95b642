//! How the released types and messages say that a store is out of disk space.
//!
//! Neither [`Response`] nor [`Failure`](crate::rsm::Failure) can gain a variant, so they carry this
//! refusal as a [`TooLarge`] with a limit of 0. All other code matches on [`SizeRefusal`].

use crate::rsm::machine::{SizeRefusal, TooLarge};
use crate::rsm::message::{Response, ServerReply};
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// No [`Response`] begins with this byte, so a clerk from before release 0.1.3 treats the reply as
/// invalid, and retries until its deadline.
const OUT_OF_SPACE: &[u8] = b"\xffno room";

impl SizeRefusal {
    pub(crate) fn from_released(TooLarge { size, limit }: TooLarge) -> SizeRefusal {
        match limit {
            0 => SizeRefusal::OutOfSpace { size },
            _ => SizeRefusal::OverLimit { size, limit },
        }
    }

    pub(crate) fn into_released(self) -> TooLarge {
        match self {
            SizeRefusal::OutOfSpace { size } => TooLarge { size, limit: 0 },
            SizeRefusal::OverLimit { size, limit } => TooLarge { size, limit },
        }
    }
}

impl<R: Serialize, A: Serialize> ServerReply<R, A> {
    pub(crate) fn encode(&self) -> Bytes {
        match self {
            ServerReply::OutOfSpace => Bytes::from_static(OUT_OF_SPACE),
            ServerReply::Response(response) => {
                labgob::encode(response).expect("responses are far below the limit").into()
            }
        }
    }
}

impl<R, A> ServerReply<R, A> {
    /// Decodes a reply. `decode` reads an ordinary response, either whole or only its start.
    pub(crate) fn decode_with<'a>(
        bytes: &'a [u8],
        decode: impl FnOnce(&'a [u8]) -> Result<Response<R, A>, labgob::Error>,
    ) -> Option<Self> {
        match bytes {
            OUT_OF_SPACE => Some(ServerReply::OutOfSpace),
            _ => decode(bytes).ok().map(ServerReply::Response),
        }
    }
}

/// Decodes the reply to a request of this size into the released type.
pub(crate) fn decode_response<R: DeserializeOwned, A: DeserializeOwned>(
    reply: &[u8],
    size: usize,
) -> Option<Response<R, A>> {
    Some(match ServerReply::decode_with(reply, labgob::decode)? {
        ServerReply::Response(response) => response,
        ServerReply::OutOfSpace => {
            Response::TooLarge(SizeRefusal::OutOfSpace { size: size as u64 }.into_released())
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_keeps_the_bytes_and_the_error_of_release_0_1_3() {
        let bytes = ServerReply::<(), ()>::OutOfSpace.encode();
        assert_eq!(&bytes[..], b"\xffno room");
        let error = TooLarge { size: 7, limit: 0 };
        assert_eq!(decode_response::<(), ()>(&bytes, 7), Some(Response::TooLarge(error)));
        assert!(error.is_lack_of_room());
        assert!(!TooLarge { size: 7, limit: 6 }.is_lack_of_room());
    }
}
