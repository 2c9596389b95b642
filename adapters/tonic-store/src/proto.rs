//! The messages of the store, and the code that tonic generates for them.

#![allow(clippy::too_many_lines, reason = "generated code")]

include!(concat!(env!("OUT_DIR"), "/example.Store.rs"));

#[derive(Clone, prost::Message)]
pub struct KeyQuery {
    #[prost(string, tag = "1")]
    pub key: String,
}

#[derive(Clone, prost::Message)]
pub struct KeyContent {
    #[prost(string, optional, tag = "1")]
    pub value: Option<String>,
}

#[derive(Clone, prost::Message)]
pub struct KeySuffix {
    #[prost(string, tag = "1")]
    pub key: String,
    #[prost(string, tag = "2")]
    pub value: String,
}

#[derive(Clone, prost::Message)]
pub struct SuffixStored {}
