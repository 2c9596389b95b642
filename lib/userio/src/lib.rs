//! What every command needs at its edge: [`text`] files as editors save them, a [`path`] as people
//! type it, and [`output`] whose reader may leave. This package knows no format and no command.

#![warn(missing_docs)]

pub mod output;
pub mod path;
pub mod secret;
pub mod text;

#[cfg(unix)]
mod file;

#[cfg(unix)]
pub use file::{
    FileDraft, RereadableInput, STANDARD_INPUT, STANDARD_OUTPUT, WriteRule, hide_from_others,
    is_draft, is_standard_output, is_stream, make_private, open_input, write_file, write_file_as,
};
