//! Generates the stored messages and their descriptors.

use prost::Message as _;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto\ncargo:rerun-if-changed=../shared/compute/proto");
    let descriptors = protox::compile(["autoscaling.proto"], ["proto", "../shared/compute/proto"])?;
    std::fs::write(format!("{}/descriptors.bin", std::env::var("OUT_DIR")?), descriptors.encode_to_vec())?;
    tonic_prost_build::Config::new()
        .enable_type_names()
        .btree_map(["."])
        .extern_path(".barque.compute.v1", "::barque_compute")
        .compile_fds(descriptors)?;
    Ok(())
}
