//! What `barque dev` says.

use super::demo::Demo;
use super::layout::Layout;
use crate::error::Error;

/// Before anything is ready.
pub(super) fn starting(layout: &Layout, reason: &str) {
    println!("Starting {} masters and {} agents.", layout.masters.len(), layout.agents.len());
    println!("Containers: {} ({reason}).", layout.runtime.as_str());
}

/// When everything is.
pub(super) fn ready(layout: &Layout) {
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
    println!("Try, in another terminal:");
    // All of them: whoever kills one goes on with the next.
    println!("  export BARQUE_ENDPOINT={}", layout.grpc().join(","));
    if let Some(tls) = &layout.tls {
        println!("  export BARQUE_IDENTITY={}", tls.operator.display());
        println!("  export AWS_CA_BUNDLE={}", tls.certificate.display());
    }
    println!("  barque status");
    println!("  export AWS_ENDPOINT_URL={aws} AWS_DEFAULT_REGION={}", layout.region);
    println!("  export AWS_ACCESS_KEY_ID={}", layout.access.access_key_id);
    println!("  export AWS_SECRET_ACCESS_KEY={}", layout.access.secret_access_key);
    println!("  aws ecs list-container-instances");
    println!("\nCtrl-C stops everything, containers too. The same command goes on where it was.");
}

/// When the demo service runs, or why it does not. The rest of the installation is as good as without it.
pub(super) fn demo(demo: &Result<Demo, Error>) {
    let demo = match demo {
        Ok(demo) => demo,
        Err(error) => return println!("\nThe demo does not run: {error}"),
    };
    if demo.is_simulated {
        return println!(
            "\nThe demo service `{}` is simulated, as all containers are: nothing answers there.",
            demo.service
        );
    }
    println!("\nThe demo service `{}` runs:", demo.service);
    for address in &demo.addresses {
        println!("  curl {address}");
    }
}

/// When a process has died.
pub(super) fn died(name: &str, how: &str, restarts: bool) {
    let then = if restarts { "starting it again" } else { "leaving it dead (--no-restart)" };
    println!("{name} has died ({how}): {then}.");
}

/// When everything is being stopped.
pub(super) fn stopping() {
    println!("\nStopping everything. Data stays.");
}
