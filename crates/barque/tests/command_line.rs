//! The program as it is started: what it says of itself, and of what it is told.
#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use std::fs;
use std::net::TcpListener;
use std::process::{Command, Output};

fn barque(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_barque")).args(arguments).output().unwrap()
}

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&[output.stdout.clone(), output.stderr.clone()].concat()).into_owned()
}

#[test]
fn it_says_its_version_and_what_it_can_do() {
    let version = barque(&["--version"]);
    assert!(version.status.success());
    assert_eq!(said(&version).trim(), concat!("barque ", env!("CARGO_PKG_VERSION")));
    let help = barque(&["--help"]);
    assert!(help.status.success());
    for command in ["server", "agent", "dev", "status", "service", "exec", "master"] {
        assert!(said(&help).contains(&format!("  {command}")), "{}", said(&help));
    }
}

#[test]
fn options_that_cannot_be_are_refused_in_words() {
    for (arguments, expected) in [
        (&["dev", "--masters", "4"][..], "1, 3, 5 or 7"),
        (&["dev", "--account", "12"], "12 digits"),
        (&["dev", "--ports-from", "80"], "1024"),
        (&["dev", "--runtime", "magic"], "oci"),
        (&["server"], "--config"),
        (&["sail"], "unrecognized subcommand"),
    ] {
        let output = barque(arguments);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}: {}", said(&output));
        assert!(said(&output).contains(expected), "{arguments:?}: {}", said(&output));
    }
}

#[test]
fn a_configuration_that_cannot_be_is_named_with_file_and_line() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("master.toml");
    let name = file.display().to_string();
    for (role, text, expected) in [
        ("server", "name = \"m\"\nzoen = \"z\"\n", "zoen"),
        ("server", "name = ", "line 1"),
        ("server", "name = \"m\"\n", "missing field"),
        ("agent", "zone = 5\nmasters = []\ndata_dir = \"d\"\n", "line 1"),
        ("agent", "zone = \"z\"\nmasters = []\ndata_dir = \"d\"\nruntime = \"magic\"\n", "magic"),
    ] {
        fs::write(&file, text).unwrap();
        let output = barque(&[role, "--config", &name]);
        assert_eq!(output.status.code(), Some(1), "{text}: {}", said(&output));
        assert!(said(&output).starts_with("barque: ") && said(&output).contains(&name), "{}", said(&output));
        assert!(said(&output).contains(expected), "{text}: {}", said(&output));
    }
    let missing = barque(&["server", "--config", "/does/not/exist.toml"]);
    assert!(said(&missing).contains("cannot read /does/not/exist.toml"), "{}", said(&missing));
}

#[test]
fn a_master_without_its_address_or_with_half_a_key_does_not_start() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("master.toml");
    let text = |address: &str, secret: &str| {
        format!(
            "name = \"m\"\nzone = \"z\"\nraft_addr = \"{address}\"\ncontrol_addr = \"127.0.0.1:0\"\n\
             aws_addr = \"127.0.0.1:0\"\ndata_dir = \"{}\"\naccess_key_id = \"AKIAAAAAAAAAAAAAAAAA\"\n\
             secret_access_key = \"{secret}\"\n",
            dir.path().join("data").display()
        )
    };
    let secret = "s".repeat(40);
    let holder = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = holder.local_addr().unwrap().to_string();
    for (address, secret, expected) in [(&*taken, &*secret, &*taken), ("127.0.0.1:0", "short", "40")] {
        fs::write(&file, text(address, secret)).unwrap();
        let output = barque(&["server", "--config", &file.display().to_string()]);
        assert_eq!(output.status.code(), Some(1), "{}", said(&output));
        assert!(said(&output).contains(expected), "{}", said(&output));
        assert!(!said(&output).contains(&"s".repeat(40)), "secrets stay secret");
    }
}

#[test]
fn nobody_speaks_in_the_clear_with_another_machine() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("role.toml");
    let data = dir.path().join("data");
    let master = |raft: &str, more: &str| {
        format!(
            "name = \"m\"\nzone = \"z\"\nraft_addr = \"{raft}:0\"\ncontrol_addr = \"127.0.0.1:0\"\n\
             aws_addr = \"127.0.0.1:0\"\ndata_dir = {data:?}\n{more}"
        )
    };
    let agent = format!(
        "zone = \"z\"\nruntime = \"sim\"\nmasters = [\"127.0.0.1:9\", \"192.0.2.1:7010\"]\ndata_dir = {data:?}\n"
    );
    let without_authority = "0 is reached from other machines, and without an authority nothing is encrypted";
    for (role, text, expected) in [
        ("server", master("192.0.2.1", ""), format!("192.0.2.1:{without_authority}")),
        ("server", master("127.0.0.1", "listen = \"0.0.0.0\"\n"), format!("0.0.0.0:{without_authority}")),
        ("agent", agent, "192.0.2.1:7010 is another machine, and without a certificate".to_owned()),
    ] {
        fs::write(&file, &text).unwrap();
        let output = barque(&[role, "--config", &file.display().to_string()]);
        assert_eq!(output.status.code(), Some(1), "{text}: {}", said(&output));
        assert!(said(&output).contains(&expected), "{text}: {}", said(&output));
    }
}

#[test]
fn the_doctor_says_how_this_machine_is() {
    let answer = |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_barque"));
        command.arg("doctor").args(arguments).env_remove("BARQUE_AGENT_CONFIG");
        command.env_remove("BARQUE_SERVER_CONFIG").output().unwrap()
    };
    let output = answer(&["-o", "json"]);
    let findings: Vec<serde_json::Value> = serde_json::from_slice(&output.stdout).unwrap();
    let about = |about: &str| findings.iter().find(|finding| finding["about"] == about).unwrap();
    assert!(about("disk")["found"].as_str().unwrap().contains("MiB free"), "{findings:?}");
    for finding in &findings {
        // What is wrong comes with what to do.
        assert_eq!(finding["advice"] == "", finding["verdict"] == "ok", "{finding}");
    }
    let has_failure = findings.iter().any(|finding| finding["verdict"] == "failure");
    assert_eq!(output.status.code(), Some(i32::from(has_failure)), "{findings:?}");

    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("agent.toml");
    let masters = "zone = \"z\"\nruntime = \"sim\"\nmasters = [\"127.0.0.1:9\"]\n";
    fs::write(&file, format!("{masters}data_dir = \"{}\"\n", dir.path().display())).unwrap();
    let output = answer(&["--config", &file.display().to_string()]);
    assert_eq!(output.status.code(), Some(1), "{}", said(&output));
    let refused = "failure  master         127.0.0.1:9: Connection refused";
    assert!(
        said(&output).contains(refused) && said(&output).contains("-> start the master"),
        "{}",
        said(&output)
    );
    fs::write(&file, "zoen = \"z\"\n").unwrap();
    assert!(said(&answer(&["--config", &file.display().to_string()])).contains("zoen"));
}
