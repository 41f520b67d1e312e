//! Generates the messages, the gRPC service and their descriptors.

use prost::Message as _;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    let descriptors = protox::compile(["proxy.proto", "dns.proto"], ["proto"])?;
    std::fs::write(format!("{}/descriptors.bin", std::env::var("OUT_DIR")?), descriptors.encode_to_vec())?;
    tonic_prost_build::configure()
        .btree_map(".")
        .skip_debug([".barque.proxy.v1.Certificate"])
        .compile_fds(descriptors)?;
    Ok(())
}
