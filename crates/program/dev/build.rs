//! Builds the demo's web server, which `demo_image` embeds.

use std::error::Error;
use std::path::PathBuf;

const SOURCE: &str = "src/demo_server.c";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed={SOURCE}");
    let output = PathBuf::from(std::env::var("OUT_DIR")?).join("demo");
    let compiler = cc::Build::new().opt_level_str("s").debug(false).pic(false).try_get_compiler()?;
    let status = compiler
        .to_command()
        .arg(concat!("-DVERSION=\"", env!("CARGO_PKG_VERSION"), "\""))
        .args(["-ffreestanding", "-fno-stack-protector", "-fno-asynchronous-unwind-tables", "-fno-pie"])
        .args(["-nostdlib", "-static", "-s", "-Wl,-z,noexecstack", SOURCE, "-o"])
        .arg(output)
        .status()?;
    if status.success() { Ok(()) } else { Err(format!("failed to compile {SOURCE}: {status}").into()) }
}
