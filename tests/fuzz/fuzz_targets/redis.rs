//! See `shardlab_fuzz::redis`.

#![no_main]
#![allow(missing_docs)] // the macro generates a public function without docs

libfuzzer_sys::fuzz_target!(|data: &[u8]| shardlab_fuzz::redis::holds(data));
