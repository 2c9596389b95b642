//! Lab 3: the laboratory is the service of a student's Raft.

pub(crate) mod advice;
pub(crate) mod plans;
pub(crate) mod server;
mod targeted;
