//! What earlier releases have stored. Only this module knows their data: it converts to today's
//! form, and the nodes know one format. `docs/how-to/upgrade.md` lists the formats.

pub(crate) mod backup;
mod format_1;
pub mod upgrade;
