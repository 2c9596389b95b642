//! Tests of the Redis protocol: a comparison with Redis, and tests of what Redis cannot show.

mod across_shards;
mod differential;
mod directed;
mod extended;
mod hostile;
mod script;
mod unsupported;
