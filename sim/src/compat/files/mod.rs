//! Files and command lines of the release 220e376. Its formats have the version 1.

pub(crate) mod results;

pub(crate) use sim_model::compat::check_name;
