//! Scenarios for implementations of Raft: those of the course, extended ones, and targeted ones.

pub(crate) mod chaos;
pub(crate) mod course_2a;
pub(crate) mod course_2b;
pub(crate) mod course_2c;
pub(crate) mod course_2d;
pub(crate) mod disks;
pub(crate) mod efficiency;
pub(crate) mod membership;
pub(crate) mod networks;
pub(crate) mod targeted;
