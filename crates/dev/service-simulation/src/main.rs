//! Runs the real control loops of service scaling, Auto Scaling groups, events and load balancers in the full-stack
//! simulator. Invoked by `cargo xtask chaos run --services`.
//!
//! A seed selects one workload, which uses the AWS API and states its invariants from the user's side. This is a crate
//! of its own so that a mutant of the core does not have to rebuild the services.
//!
//! **Not here**: the evaluation of alarms and the data plane of proxies, which need threads and sockets. The workloads
//! supply alarm triggers and proxy statuses.

mod balancers;
mod client;
mod events;
mod functions;
mod scaling;
mod workload;

use workload::scenario;

fn main() -> std::process::ExitCode {
    barque_simulation::main(|seed| match seed % 5 {
        0 => scenario(events::Events::default()),
        1 => scenario(scaling::Scaling::default()),
        2 => scenario(balancers::Balancers::new("awsvpc")),
        3 => scenario(balancers::Balancers::new("bridge")),
        _ => scenario(functions::Functions::default()),
    })
}
