//! See `shardlab_fuzz::handshake`.

#![no_main]
#![allow(missing_docs)] // the macro generates a public function without docs

libfuzzer_sys::fuzz_target!(|data: &[u8]| shardlab_fuzz::handshake::holds(data));
