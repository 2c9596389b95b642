//! The formats and names of earlier releases. This module converts them to today's, so that no
//! other module knows them.

pub(crate) mod commands;
pub(crate) mod incarnation;
pub(crate) mod out_of_space;
