//! Follows the installation guide and the runbooks verbatim, on machines that have their own network, file system
//! and systemd. `cargo xtask machines` runs these tests.

mod compose;
mod doctor;
mod drills;
mod encryption;
mod fargate;
mod file_systems;
mod first_hour;
mod forwarding;
mod grpc_clients;
mod incidents;
mod kubernetes;
mod lifecycle;
mod maintenance;
mod network;
mod notifications;
mod postgresql;
mod public_site;
mod routine;
mod site;
mod stable_address;
mod stacks;
mod upkeep;
mod volume_move;

use chaos_tests::machines::guide::{Guide, docs_dir};

/// The pages that are tested in addition to all runbooks.
const GUIDES: [&str; 9] = [
    "how-to/go-to-production.md",
    "how-to/install.md",
    "how-to/migrate-from-aws.md",
    "how-to/back-up.md",
    "how-to/manage-masters.md",
    "how-to/run-experiments.md",
    "how-to/run-postgresql.md",
    "how-to/stable-address.md",
    "how-to/upgrade.md",
];

/// Each scenario fails unless it has run every block of its `PAGES`. This test is the part of that check that needs
/// no machines: every page with commands belongs to a scenario, and some scenario refers to each block.
#[test]
fn every_documented_command_block_has_a_scenario() {
    let sources = concat!(
        include_str!("separate_machines/drills.rs"),
        include_str!("separate_machines/incidents.rs"),
        include_str!("separate_machines/maintenance.rs"),
        include_str!("separate_machines/postgresql.rs"),
        include_str!("separate_machines/public_site.rs"),
        include_str!("separate_machines/routine.rs"),
        include_str!("separate_machines/site.rs"),
        include_str!("separate_machines/stable_address.rs"),
        include_str!("separate_machines/stacks.rs"),
    );
    let sources: String = sources.split_whitespace().collect();
    let runbooks = std::fs::read_dir(docs_dir().join("runbooks")).unwrap();
    let runbooks: Vec<String> =
        runbooks.map(|file| format!("runbooks/{}", file.unwrap().file_name().display())).collect();
    // `kubernetes::` runs the blocks of this one.
    let runbooks =
        runbooks.iter().map(String::as_str).filter(|page| *page != "runbooks/kubernetes-restore.md");
    let pages: Vec<&str> = runbooks.chain(GUIDES).collect();
    let guide = Guide::read(&pages);
    let mut untested = guide.remaining();
    assert!(untested.len() > pages.len(), "{untested:?}");
    untested.retain(|(page, heading, number)| {
        let call: String = format!("step({heading:?},{number})").split_whitespace().collect();
        let has_scenario = [
            &drills::PAGES[..],
            &incidents::PAGES,
            &maintenance::PAGES,
            &postgresql::PAGES,
            &public_site::PAGES,
            &routine::PAGES,
            &stable_address::PAGES,
            &stacks::PAGES,
        ]
        .concat()
        .contains(page);
        !(has_scenario && sources.contains(&call))
    });
    assert_eq!(untested, []);
}
