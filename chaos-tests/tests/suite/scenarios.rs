//! Checks that every scenario in the README names an existing test.

use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::scenarios;
use std::collections::BTreeSet;
use std::process::Command;

#[test]
fn every_readme_scenario_has_a_test() {
    let listed =
        Command::new(std::env::current_exe().unwrap()).arg("--list").output_with_timeout().unwrap().stdout;
    let listed = String::from_utf8(listed).unwrap();
    let tests: BTreeSet<&str> = listed.lines().filter_map(|line| line.strip_suffix(": test")).collect();
    let scenarios = scenarios::all();
    let missing: Vec<_> =
        scenarios.iter().filter(|scenario| !tests.contains(scenario.test.as_str())).collect();
    assert!(missing.is_empty(), "{missing:#?}");
    assert!(scenarios.len() >= 20, "{}", scenarios.len());
}
