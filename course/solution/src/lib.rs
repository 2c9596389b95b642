//! The labs. The grader takes the other files of this directory, and brings its own copy of this
//! one.

#![forbid(unsafe_code)]

//~ bug
mod bugs;
// lab 2

// lab 3
pub mod raft;
// lab 4

// lab 5

// lab 5D

use shardlab_labs::Submission;

/// The implementations that the tester runs.
pub fn submission() -> Submission {
    let labs = Submission::EMPTY;
    //~ bug
    let labs = Submission { bugs: bugs::ALL, ..labs };
    // lab 2

    // lab 4

    // lab 5

    // lab 5D

    labs.with_raft::<raft::RaftServer>()
}
