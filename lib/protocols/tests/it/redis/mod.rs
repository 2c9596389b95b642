//! Tests of the Redis protocol: a comparison with Redis, and tests of what Redis cannot show.

mod differential;
mod directed;
mod extended;
mod hostile;
mod script;
mod split;
mod unsupported;
