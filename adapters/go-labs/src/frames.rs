//! The kinds of frames, as in `go/shardlab/link`, each with its numbers and its data.

/// To the guest: its number, the size of a group, the length of Raft's state, a seed, and settings
/// of the lab. The data is the state and the snapshot.
pub(crate) const BOOT: u8 = b'b';
/// From the guest: an id, the number of a server, a site, and the calling object or 0. To the
/// guest: an id.
pub(crate) const REQUEST: u8 = b'q';
/// From the guest: the id and a site. To the guest: the id, and whether the call has succeeded.
pub(crate) const REPLY: u8 = b'r';
/// The length of Raft's state, and a site.
pub(crate) const SAVE: u8 = b'w';
/// The results of `GetState`.
pub(crate) const STATE: u8 = b't';
pub(crate) const MISUSE: u8 = b'm';
pub(crate) const STUCK: u8 = b'd';
pub(crate) const REMARK: u8 = b'o';
pub(crate) const OVERTAKE: u8 = b'v';

/// To the guest: an id. From the guest: the id, and the results of `Start`.
pub(crate) const START: u8 = b's';
/// From the guest: an index and a site.
pub(crate) const COMMAND: u8 = b'c';
/// Likewise. To the guest: the index for a call of `Snapshot`.
pub(crate) const SNAPSHOT: u8 = b'p';
/// The service is ready for the next message of `applyCh`.
pub(crate) const NEXT: u8 = b'n';

/// To the guest: an id and an object. From the guest: the id. The data is JSON.
pub(crate) const OPERATION: u8 = b'x';
/// The counter executes the operation with this tag.
pub(crate) const EXECUTE: u8 = b'e';
/// The counter gets this value from a snapshot.
pub(crate) const RESTORE: u8 = b'u';
