//! Lab 5: a sharded key/value service.
