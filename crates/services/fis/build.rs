//! Generates the stored messages and their descriptors.

use prost::Message as _;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    let descriptors = protox::compile(["fis.proto"], ["proto"])?;
    std::fs::write(format!("{}/descriptors.bin", std::env::var("OUT_DIR")?), descriptors.encode_to_vec())?;
    tonic_prost_build::Config::new().enable_type_names().btree_map(["."]).compile_fds(descriptors)?;
    Ok(())
}
