//! The names of release 220e376. A public module re-exports the module of the same name here.

pub mod root {

    #[deprecated(note = "use `ObjectModel`")]
    pub use crate::ObjectModel as Vocabulary;
}
