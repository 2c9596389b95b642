//! A second Raft passes the scenarios that it supports, the simulator detects the planted bugs, and
//! the guide quotes the current code.

mod book;
mod bugs;
mod ring;
mod submission;
mod suite;
