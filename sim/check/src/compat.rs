//! The names that methods, constants and variants have in release 220e376.

// Constants and functions stand in for renamed variants.
#![allow(non_snake_case, non_upper_case_globals)]

use crate::lin::prefix_tree::Tree;
use crate::lin::{ContentInterner, KeyAccess, KvModel, KvOp, SearchResult, Timed};

#[doc(hidden)]
impl<'h> ContentInterner<'h> {
    #[deprecated(note = "use `set_append_only`")]
    pub fn follow(&mut self, longest: &'h [u8]) {
        self.set_append_only(longest);
    }

    #[deprecated(note = "use `use_tree`")]
    pub fn take_apart(&mut self, tree: Tree<'h>) {
        self.use_tree(tree);
    }

    #[deprecated(note = "use `value_len`")]
    pub fn len(&self, content: u32) -> usize {
        self.value_len(content)
    }

    #[deprecated(note = "use `equals`")]
    pub fn is(&mut self, content: u32, observed: u32) -> bool {
        self.equals(content, observed)
    }

    #[deprecated(note = "use `is_part_of_observed`")]
    pub fn is_part_of_seen(&self, bytes: &[u8]) -> bool {
        self.is_part_of_observed(bytes)
    }

    #[deprecated(note = "use `observed_bytes`")]
    pub fn seen_bytes(&self) -> usize {
        self.observed_bytes()
    }
}

#[doc(hidden)]
impl<'h> KvModel<'h> {
    #[deprecated(note = "use `set_append_only`")]
    pub fn follow(&mut self, longest: &'h [u8]) {
        self.set_append_only(longest);
    }

    #[deprecated(note = "use `index_versions`")]
    pub fn learn(&mut self, ops: &[Timed<KvOp<'h>>]) {
        self.index_versions(ops);
    }

    #[deprecated(note = "use `canonicalize`")]
    pub fn blur(&self, ops: &mut [Timed<KvOp<'h>>]) {
        self.canonicalize(ops);
    }

    #[deprecated(note = "use `preprocess`")]
    pub fn study(&mut self, ops: &mut [Timed<KvOp<'h>>]) {
        self.preprocess(ops);
    }
}

#[doc(hidden)]
impl<'h> KvOp<'h> {
    #[deprecated(note = "use `Impossible`")]
    pub const Never: Self = Self::Impossible;
}

#[doc(hidden)]
impl SearchResult {
    #[deprecated(note = "use `Linearizable`")]
    pub const fn Order(value: Vec<usize>) -> Self {
        Self::Linearizable(value)
    }

    #[deprecated(note = "use `NotLinearizable`")]
    pub const None: Self = Self::NotLinearizable;
    #[deprecated(note = "use `LimitReached`")]
    pub const TooLarge: Self = Self::LimitReached;
}

#[doc(hidden)]
impl<'h> KeyAccess<'h> {
    #[deprecated(note = "use `Listed`")]
    pub const fn Shown(first: &'h [u8], second: u64) -> Self {
        Self::Listed(first, second)
    }

    #[deprecated(note = "use `NotListed`")]
    pub const NotShown: Self = Self::NotListed;
    #[deprecated(note = "use `MalformedScan`")]
    pub const Disorder: Self = Self::MalformedScan;
}
