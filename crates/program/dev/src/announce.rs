//! Console output of `barque dev`.

use super::demo::Demo;
use super::layout::Layout;
use barque_daemon::error::Error;

/// Prints the startup message.
pub(super) fn starting(layout: &Layout, reason: &str) {
    println!("Starting {} masters and {} agents.", layout.masters.len(), layout.agents.len());
    println!("Containers: {} ({reason}).", layout.runtime.as_str());
}

/// Prints the addresses and usage hints once the installation is ready.
pub(super) fn ready(layout: &Layout, console_link: &Result<String, Error>) {
    let aws = layout.aws();
    println!("\nBarque is ready.\n");
    println!("  {:<10} {:<12} {:<16} {:<16} Raft", "", "zone", "gRPC", "AWS");
    for master in &layout.masters {
        let config = &master.config;
        println!(
            "  {:<10} {:<12} {:<16} {:<16} {}",
            config.name, config.zone, config.control_addr, config.aws_addr, config.raft_addr
        );
    }
    for agent in &layout.agents {
        println!("  {:<10} {:<12} introspection {}", agent.name, agent.zone, agent.introspection_addr);
    }
    println!("\n  data, logs, dev.json   {}\n", layout.data_dir.display());
    match console_link {
        Ok(link) => {
            println!("Open the console (the link works once; `barque console` prints another):\n  {link}\n")
        }
        Err(error) => println!("Failed to create a link to the console: {error}\n"),
    }
    println!("Try, in another terminal:");
    // Lists all endpoints, so that the CLI fails over if a master is killed.
    println!("  export BARQUE_ENDPOINT={}", layout.grpc().join(","));
    if let Some(tls) = &layout.tls {
        println!("  export BARQUE_IDENTITY={}", tls.operator.display());
        println!("  export AWS_CA_BUNDLE={}", tls.certificate.display());
    }
    println!("  barque status");
    // Clients differ in which variable they read, and either overrides a profile's region.
    println!("  export AWS_ENDPOINT_URL={aws} AWS_DEFAULT_REGION={0} AWS_REGION={0}", layout.region);
    println!("  export AWS_ACCESS_KEY_ID={}", layout.access.access_key_id);
    println!("  export AWS_SECRET_ACCESS_KEY={}", layout.access.secret_access_key);
    println!("  aws ecs list-container-instances");
    println!("\nCtrl-C stops everything, including containers. Run the same command again to resume.");
}

/// Prints the demo service's URL, or why it failed. A failed demo does not affect the rest of the
/// installation.
pub(super) fn demo(demo: &Result<Demo, Error>) {
    let demo = match demo {
        Ok(demo) => demo,
        Err(error) => return println!("\nFailed to deploy the demo: {error}"),
    };
    let service = demo.service;
    match &demo.url {
        Some(url) => println!("\nThe demo service `{service}` is running:\n  curl {url}"),
        None => println!(
            "\nThe demo service `{service}` uses simulated containers, so it does not serve requests."
        ),
    }
}

/// Prints that a process has exited.
pub(super) fn exited(name: &str, status: &str, restarts: bool) {
    let action = if restarts { "restarting it" } else { "not restarting it (--no-restart)" };
    println!("{name} exited ({status}): {action}.");
}

/// Prints the shutdown message.
pub(super) fn stopping() {
    println!("\nStopping all processes. Data is retained.");
}
