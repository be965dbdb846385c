//! Compiles the files in `proto/` with `protox`, so that no `protoc` is needed.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let descriptors = protox::compile(["cri.proto", "pod_resources.proto"], ["proto"])?;
    // Servers too, since tests run a fake runtime. It implements only the methods that they call.
    tonic_prost_build::configure()
        .build_client(true)
        .build_server(true)
        .generate_default_stubs(true)
        .compile_fds(descriptors)?;
    println!("cargo:rerun-if-changed=proto");
    Ok(())
}
