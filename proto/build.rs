//! Compiles the `.proto` files with `protox`, which needs no `protoc`, and lists their RPCs.

use std::error::Error;
use std::{env, fs, path::PathBuf};

use protox::prost_reflect::{DescriptorPool, MethodDescriptor, ServiceDescriptor};

fn main() -> Result<(), Box<dyn Error>> {
    let files = [
        "quorate/v1/types.proto",
        "quorate/v1/ipam.proto",
        "quorate/v1/admin.proto",
        "quorate/v1/certificates.proto",
        "quorate/v1/labels.proto",
        "quorate/v1/controller.proto",
        "quorate/v1/recovery.proto",
        "quorate/v1/streams.proto",
        "quorate/raft/v1/raft.proto",
        "quorate/storage/v1/storage.proto",
    ];
    let descriptors = protox::compile(files, ["proto"])?;
    let out = PathBuf::from(env::var("OUT_DIR")?);
    // Reflection shows only the public services.
    let public = protox::compile(&files[..8], ["proto"])?;
    fs::write(out.join("descriptors.bin"), prost::Message::encode_to_vec(&public))?;
    fs::write(out.join("every.bin"), prost::Message::encode_to_vec(&descriptors))?;
    fs::write(
        out.join("rpcs.rs"),
        rpcs(&DescriptorPool::from_file_descriptor_set(descriptors.clone())?)?,
    )?;
    let grpc = env::var_os("CARGO_FEATURE_GRPC").is_some();
    tonic_prost_build::configure()
        .build_client(grpc)
        .build_server(grpc)
        .codec_path("crate::codec::SmallBuffers")
        .bytes(".quorate.raft.v1")
        .bytes(".quorate.v1.StreamedCall")
        .bytes(".quorate.v1.StreamedAnswer")
        .compile_fds(descriptors)?;
    println!("cargo:rerun-if-changed=proto");
    Ok(())
}

/// The source of `public_rpcs!` and `RAFT_RPCS`.
fn rpcs(pool: &DescriptorPool) -> Result<String, Box<dyn Error>> {
    let (public, raft): (Vec<_>, Vec<_>) =
        pool.services().partition(|service| service.package_name() == "quorate.v1");
    // That one only carries the calls of others.
    let public = public.iter().filter(|service| service.name() != "Streams");
    let public = public.map(service).collect::<Result<String, _>>()?;
    let raft = raft.iter().flat_map(ServiceDescriptor::methods).map(|method| path(&method));
    let raft: Vec<String> = raft.collect();
    Ok(format!(
        "#[doc(hidden)] #[macro_export]
        macro_rules! public_rpcs {{ ($callback:ident) => {{ $callback! {{ {public} }} }} }}
        #[doc(hidden)] pub const RAFT_RPCS: &[&str] = &{raft:?};"
    ))
}

fn service(service: &ServiceDescriptor) -> Result<String, String> {
    let (name, module) = (service.name(), snake_case(service.name()));
    let list = |streams: bool| {
        let methods = service.methods().filter(|method| method.is_server_streaming() == streams);
        methods.map(|method| rpc(&method)).collect::<Result<String, _>>()
    };
    Ok(format!(
        "{name}($crate::v1::{module}_client::{name}Client::new, $crate::v1::{module}_server::{name})
        {{ {} }} streams {{ {} }}",
        list(false)?,
        list(true)?
    ))
}

fn rpc(method: &MethodDescriptor) -> Result<String, String> {
    let (name, request, response) = (method.name(), method.input(), method.output());
    let file = method.parent_file();
    let mut places =
        file.file_descriptor_proto().source_code_info.iter().flat_map(|it| &it.location);
    let comments = places.find(|place| place.path == method.path()).cloned().unwrap_or_default();
    let repeat = match comments.trailing_comments().trim() {
        "repeat: read" => "Read",
        "repeat: idempotent" => "Idempotent",
        "repeat: patient" => "Patient",
        "repeat: once" => "Once",
        _ => return Err(format!("rpc {name} needs a comment `// repeat: ...`; see ipam.proto")),
    };
    let retried = if repeat == "Once" { " Not retried after an unknown outcome." } else { "" };
    let doc = format!("{}{retried}", comments.leading_comments());
    let caller = if request.get_field_by_name("caller").is_some() { ", caller" } else { "" };
    let stream =
        if method.is_server_streaming() { format!("as {name}Stream") } else { String::new() };
    Ok(format!(
        "{name} {:?} {}({}) -> {} {stream} {{ {repeat}, {doc:?} {caller} }}\n",
        path(method),
        snake_case(name),
        request.name(),
        response.name()
    ))
}

/// Such as `quorate.v1.Ipam/Allocate`.
fn path(method: &MethodDescriptor) -> String {
    format!("{}/{}", method.parent_service().full_name(), method.name())
}

fn snake_case(name: &str) -> String {
    let words = name.match_indices(char::is_uppercase).map(|(at, _)| at).filter(|at| *at > 0);
    let mut snake = name.to_lowercase();
    words.rev().for_each(|at| snake.insert(at, '_'));
    snake
}
