//! Tests with real processes, sockets and files.
//!
//! These tests have a separate binary: simulations in parallel would take the processors that a
//! real cluster needs to reply in time.

mod across_shards;
mod backup_files;
mod browser;
mod cluster;
mod config_files;
mod dashboard;
mod full_disk;
mod grpc;
mod grpc_client;
mod handover;
mod health;
mod hosts;
mod http;
mod http_client;
mod http_semantics;
mod idle_watches;
mod inspect;
mod listings;
mod load_test;
mod lost_majority;
mod machine;
mod many_watchers;
mod many_watches;
mod members;
mod metrics;
mod operator_errors;
mod privacy;
mod protocols;
mod recorder;
mod resource_limits;
mod restore;
mod right_answers;
mod ring;
mod ring_losses;
mod ring_storage;
mod ring_torture;
mod run_page;
mod sandbox;
mod scripting;
mod slowness;
mod smoke;
mod stalled_disk;
mod storage;
mod stored;
mod tls;
mod tls_everywhere;
mod torture;
mod watch;
