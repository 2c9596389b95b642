//! The messages of `proto/shardlab/v1/kv.proto`, which documents them. They are written out, so
//! that a build needs no compiler for that file. The tests of the Python client use every field.

use bytes::Bytes;
pub use prost::Message;

#[derive(Clone, Copy, Message)]
pub struct WriteCondition {
    #[prost(oneof = "ConditionTest", tags = "1, 2, 3")]
    pub test: Option<ConditionTest>,
}

#[derive(Clone, Copy, prost::Oneof)]
pub enum ConditionTest {
    #[prost(bool, tag = "1")]
    Exists(bool),
    #[prost(uint64, tag = "2")]
    Version(u64),
    #[prost(uint64, tag = "3")]
    Tag(u64),
}

#[derive(Message)]
pub struct GetRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
}

#[derive(Message)]
pub struct GetResponse {
    #[prost(bytes = "bytes", optional, tag = "1")]
    pub value: Option<Bytes>,
    #[prost(uint64, tag = "2")]
    pub version: u64,
    #[prost(uint64, tag = "3")]
    pub tag: u64,
}

#[derive(Message)]
pub struct PutRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
    #[prost(message, optional, tag = "3")]
    pub condition: Option<WriteCondition>,
    #[prost(string, tag = "4")]
    pub request_id: String,
    #[prost(uint64, optional, tag = "5")]
    pub ttl_millis: Option<u64>,
}

/// Also `AppendResponse`.
#[derive(Message)]
pub struct PutResponse {
    #[prost(uint64, tag = "1")]
    pub version: u64,
}

#[derive(Message)]
pub struct AppendRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
    #[prost(message, optional, tag = "3")]
    pub condition: Option<WriteCondition>,
    #[prost(string, tag = "4")]
    pub request_id: String,
}

#[derive(Message)]
pub struct DeleteRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(message, optional, tag = "2")]
    pub condition: Option<WriteCondition>,
    #[prost(string, tag = "3")]
    pub request_id: String,
}

#[derive(Message)]
pub struct DeleteResponse {
    #[prost(bool, tag = "1")]
    pub existed: bool,
}

#[derive(Message)]
pub struct ScanRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub prefix: Bytes,
    #[prost(uint32, optional, tag = "2")]
    pub limit: Option<u32>,
    #[prost(string, tag = "3")]
    pub cursor: String,
}

#[derive(Message)]
pub struct ScanResponse {
    #[prost(message, repeated, tag = "1")]
    pub items: Vec<KeyValue>,
    #[prost(string, tag = "2")]
    pub cursor: String,
}

#[derive(Message)]
pub struct KeyValue {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
}

#[derive(Message)]
pub struct WatchRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub prefix: Bytes,
    #[prost(string, tag = "2")]
    pub cursor: String,
}

#[derive(Message)]
pub struct WatchResponse {
    #[prost(string, tag = "1")]
    pub cursor: String,
    #[prost(enumeration = "WatchKind", tag = "2")]
    pub kind: i32,
    #[prost(bytes = "bytes", tag = "3")]
    pub key: Bytes,
    #[prost(bytes = "bytes", optional, tag = "4")]
    pub value: Option<Bytes>,
    #[prost(uint64, tag = "5")]
    pub version: u64,
}

#[derive(Clone, Copy, Debug, prost::Enumeration)]
pub enum WatchKind {
    Progress = 0,
    Put = 1,
    Append = 2,
    Prepend = 3,
    Touch = 4,
    Delete = 5,
    Expire = 6,
}
