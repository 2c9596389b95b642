//! Generates the client and the server of gRPC. Without a `.proto` file, it needs no `protoc`.

use tonic_build::manual::{Builder, Method, Service};

fn main() {
    let method = |name, route, input, output| {
        let method = Method::builder().name(name).route_name(route);
        method.input_type(input).output_type(output).codec_path("tonic_prost::ProstCodec").build()
    };
    let service = (Service::builder().package("example").name("Store"))
        .method(method("get", "Get", "super::KeyQuery", "super::KeyContent"))
        .method(method("append", "Append", "super::KeySuffix", "super::SuffixStored"));
    Builder::new().compile(&[service.build()]);
    println!("cargo::rerun-if-changed=build.rs");
}
