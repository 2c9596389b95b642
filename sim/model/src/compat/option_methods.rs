//! The released trait methods that each return a single option.
//!
//! The simulator reads only `options()`, but a user's program may still call these methods on one
//! of our systems, for example to forward them from a wrapper.

/// Implements the single-option methods of the named trait by reading `options()`.
///
/// The `impl` block must define `options()` without calling these methods. The default `options()`
/// does call them, so it would recurse forever.
#[doc(hidden)]
#[macro_export]
macro_rules! released_option_methods {
    (SystemUnderTest) => {
        $crate::released_option_methods! {
            @fields $crate::system::SystemUnderTest::options;
            capabilities: $crate::system::Capabilities,
            dialect: $crate::system::Dialect,
            supported_settings: Vec<&'static str>,
            own_settings: &'static [$crate::system::OwnSetting],
            reads_disks: bool,
            decodes_messages: bool,
            has_short_steps: bool,
            survives_fork: bool
        }

        fn inapplicable_checks(&self) -> Vec<&'static str> {
            $crate::system::SystemUnderTest::options(self).inapplicable_checks()
        }
    };
    (BlackBox) => {
        $crate::released_option_methods! {
            @fields $crate::system::black_box::BlackBox::options;
            has_short_steps: bool,
            survives_fork: bool
        }
    };
    (RingSystem) => {
        $crate::released_option_methods! {
            @fields $crate::system::ring::RingSystem::options;
            ring_capabilities: $crate::system::ring::RingCapabilities,
            supported_settings: Vec<&'static str>,
            survives_fork: bool
        }
    };
    (@fields $options:expr; $($name:ident: $value:ty),+) => {
        $(fn $name(&self) -> $value {
            $options(self).$name
        })+
    };
}
