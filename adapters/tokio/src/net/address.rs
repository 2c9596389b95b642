//! What `bind` and `connect` accept: all that tokio's do, and anything that has `to_string`.
//!
//! One trait cannot cover both, because the standard library might give a tuple `Display` one day.
//! So [`Address`] has a parameter that says which kind a type is, and the compiler infers it.

// tidy: allow(pure): addresses are plain values, which reach no network.
pub(super) use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4, SocketAddrV6};

/// An address such as `"s1:80"`, `("s1", 80)` or a `SocketAddr`.
pub trait ToSocketAddrs:
    Address<Self::Kind>
    // Generic code may also pass references. Only the bounds of a supertrait hold for its callers.
    + for<'a> Alias<&'a Self, Of = &'a Self>
    + for<'a> Alias<&'a Self, Of: Address<Self::KindOfReference>>
    + for<'a, 'b> Alias<&'a &'b Self, Of = &'a &'b Self>
    + for<'a, 'b> Alias<&'a &'b Self, Of: Address<Self::KindOfSecondReference>>
{
    /// Whether this type is text or a pair. Only the compiler needs the three kinds.
    type Kind;
    /// The kind of `&Self`.
    type KindOfReference;
    /// The kind of `&&Self`.
    type KindOfSecondReference;
}

impl<T: ToSocketAddrs + ?Sized> ToSocketAddrs for &T {
    type Kind = T::KindOfReference;
    type KindOfReference = T::KindOfSecondReference;
    type KindOfSecondReference = Indirect;
}

#[allow(unreachable_pub, reason = "public signatures name these, but users must not")]
mod sealed {
    pub trait Address<Kind> {
        /// The candidates, each as `HOST:PORT`.
        fn texts(&self) -> Vec<String>;
    }

    pub enum Text {}
    pub enum Parts {}
    pub enum Indirect {}

    pub trait Alias<T> {
        type Of;
    }

    impl<S: ?Sized, T> Alias<T> for S {
        type Of = T;
    }
}

pub(super) use sealed::Address;
use sealed::{Alias, Indirect, Parts, Text};

impl<T: ToString + ?Sized> Address<Text> for T {
    fn texts(&self) -> Vec<String> {
        vec![self.to_string()]
    }
}

impl<T: Address<Parts> + ?Sized> Address<Parts> for &T {
    fn texts(&self) -> Vec<String> {
        (**self).texts()
    }
}

/// With fewer references, the kind of a `&&str` would be ambiguous.
impl<T: ToSocketAddrs + ?Sized> Address<Indirect> for &&&T {
    fn texts(&self) -> Vec<String> {
        <T as Address<T::Kind>>::texts(self)
    }
}

impl Address<Parts> for &[SocketAddr] {
    fn texts(&self) -> Vec<String> {
        self.iter().map(ToString::to_string).collect()
    }
}

macro_rules! pairs {
    ($($host:ty),*) => {$(
        impl Address<Parts> for ($host, u16) {
            fn texts(&self) -> Vec<String> {
                let (host, port) = (self.0.to_string(), self.1);
                vec![if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }]
            }
        }

        kinds!(Parts: ($host, u16));
    )*};
}

macro_rules! kinds {
    ($kind:ty: $($address:ty),*) => {$(
        impl ToSocketAddrs for $address {
            type Kind = $kind;
            type KindOfReference = $kind;
            type KindOfSecondReference = $kind;
        }
    )*};
}

pairs!(&str, String, IpAddr, Ipv4Addr, Ipv6Addr);
kinds!(Parts: &[SocketAddr]);
kinds!(Text: str, String, SocketAddr, SocketAddrV4, SocketAddrV6);
