//! The names that methods, constants and variants have in release 220e376.

// Constants and functions stand in for renamed variants.
#![allow(non_snake_case, non_upper_case_globals)]

use crate::Origin;

#[doc(hidden)]
impl Origin {
    #[deprecated(note = "use `Course`")]
    pub const Usual: Self = Self::Course;
    #[deprecated(note = "use `Extended`")]
    pub const Ours: Self = Self::Extended;
    #[deprecated(note = "use `Targeted`")]
    pub const Directed: Self = Self::Targeted;
}
