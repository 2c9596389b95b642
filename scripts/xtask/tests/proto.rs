//! Generates the messages of gRPC from the compiled `kv.proto`. The test is in this package, so
//! that no other build needs the generator.

use prost::Message;
use std::path::Path;

/// Also gives each argument of a method the number of its last field.
#[test]
fn the_messages_are_generated_from_the_proto_file() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../server/src/gateway/grpc");
    let files =
        prost_types::FileDescriptorSet::decode(&*std::fs::read(folder.join("kv.binpb")).unwrap())
            .unwrap();
    let file = files.file[0].clone();
    let out = tempfile::tempdir().unwrap();
    prost_build::Config::new().bytes(["."]).out_dir(out.path()).compile_fds(files).unwrap();
    let mut code = std::fs::read_to_string(out.path().join("shardlab.v1.rs")).unwrap();
    for method in &file.service[0].method {
        let name = method.input_type().rsplit('.').next().unwrap();
        let fields = &file.message_type.iter().find(|it| it.name() == name).unwrap().field;
        let last = fields.iter().map(|field| field.number()).max().unwrap();
        code += &format!("impl super::wire::CallArgument for {name} {{\n");
        code += &format!("    const FIELDS: u32 = {last};\n}}\n");
    }
    let path = &folder.join("shardlab.v1.rs");
    if std::env::var_os("UPDATE_PAGES").is_some() {
        std::fs::write(path, &code).unwrap();
    }
    assert!(std::fs::read_to_string(path).unwrap() == code, "run this test with UPDATE_PAGES=1");
}
