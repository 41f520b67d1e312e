//! Tests the binary's version, help and error output for invalid options and configuration.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

use std::collections::BTreeMap;
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

fn barque(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_barque")).args(arguments).output().unwrap()
}

fn output_text(output: &Output) -> String {
    String::from_utf8_lossy(&[output.stdout.clone(), output.stderr.clone()].concat()).into_owned()
}

#[test]
fn prints_version_and_help() {
    let version = barque(&["--version"]);
    assert!(version.status.success());
    assert_eq!(output_text(&version).trim(), concat!("barque ", env!("CARGO_PKG_VERSION")));
    let help = barque(&["--help"]);
    assert!(help.status.success());
    for command in ["server", "agent", "dev", "status", "service", "exec", "master"] {
        assert!(output_text(&help).contains(&format!("  {command}")), "{}", output_text(&help));
    }
}

#[test]
fn rejects_invalid_options() {
    for (arguments, expected) in [
        (&["dev", "--masters", "4"][..], "1, 3, 5 or 7"),
        (&["dev", "--account", "12"], "12 digits"),
        (&["dev", "--ports-from", "80"], "1024"),
        (&["dev", "--runtime", "magic"], "oci"),
        (&["server"], "--config"),
        (&["sail"], "unrecognized subcommand"),
    ] {
        let output = barque(arguments);
        assert_eq!(output.status.code(), Some(2), "{arguments:?}: {}", output_text(&output));
        assert!(output_text(&output).contains(expected), "{arguments:?}: {}", output_text(&output));
    }
}

#[test]
fn reports_file_and_line_of_invalid_configuration() {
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
        assert_eq!(output.status.code(), Some(1), "{text}: {}", output_text(&output));
        assert!(
            output_text(&output).starts_with("barque: ") && output_text(&output).contains(&name),
            "{}",
            output_text(&output)
        );
        assert!(output_text(&output).contains(expected), "{text}: {}", output_text(&output));
    }
    let missing = barque(&["server", "--config", "/does/not/exist.toml"]);
    assert!(
        output_text(&missing).contains("failed to read /does/not/exist.toml"),
        "{}",
        output_text(&missing)
    );
}

#[test]
fn master_fails_on_port_conflict_or_short_secret() {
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
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = listener.local_addr().unwrap().to_string();
    for (address, secret, expected) in [(&*taken, &*secret, &*taken), ("127.0.0.1:0", "short", "40")] {
        fs::write(&file, text(address, secret)).unwrap();
        let output = barque(&["server", "--config", &file.display().to_string()]);
        assert_eq!(output.status.code(), Some(1), "{}", output_text(&output));
        assert!(output_text(&output).contains(expected), "{}", output_text(&output));
        assert!(!output_text(&output).contains(&"s".repeat(40)), "the secret must not be printed");
    }
}

#[test]
fn rejects_plaintext_beyond_loopback() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("role.toml");
    let data = dir.path().join("data");
    let master = |raft: &str, extra: &str| {
        format!(
            "name = \"m\"\nzone = \"z\"\nraft_addr = \"{raft}:0\"\ncontrol_addr = \"127.0.0.1:0\"\n\
             aws_addr = \"127.0.0.1:0\"\ndata_dir = {data:?}\n{extra}"
        )
    };
    let agent = format!(
        "zone = \"z\"\nruntime = \"sim\"\nmasters = [\"127.0.0.1:9\", \"192.0.2.1:7010\"]\ndata_dir = {data:?}\n"
    );
    let without_authority = "0 is not a loopback address, and without a CA connections are neither encrypted";
    for (role, text, expected) in [
        ("server", master("192.0.2.1", ""), format!("192.0.2.1:{without_authority}")),
        ("server", master("127.0.0.1", "listen = \"0.0.0.0\"\n"), format!("0.0.0.0:{without_authority}")),
        ("agent", agent, "192.0.2.1:7010 is not on loopback, so the agent needs a certificate".to_owned()),
    ] {
        fs::write(&file, &text).unwrap();
        let output = barque(&[role, "--config", &file.display().to_string()]);
        assert_eq!(output.status.code(), Some(1), "{text}: {}", output_text(&output));
        assert!(output_text(&output).contains(&expected), "{text}: {}", output_text(&output));
    }
}

#[test]
fn doctor_reports_findings_and_exit_code() {
    let doctor = |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_barque"));
        command.arg("doctor").args(arguments).env_remove("BARQUE_AGENT_CONFIG");
        command.env_remove("BARQUE_SERVER_CONFIG").output().unwrap()
    };
    let output = doctor(&["-o", "json"]);
    let findings: Vec<serde_json::Value> = serde_json::from_slice(&output.stdout).unwrap();
    let about = |about: &str| findings.iter().find(|finding| finding["check"] == about).unwrap();
    assert!(about("disk")["message"].as_str().unwrap().contains("MiB free"), "{findings:?}");
    for finding in &findings {
        // Every warning and failure has advice.
        assert_eq!(finding["advice"] == "", finding["severity"] == "ok", "{finding}");
    }
    let has_failure = findings.iter().any(|finding| finding["severity"] == "failure");
    assert_eq!(output.status.code(), Some(i32::from(has_failure)), "{findings:?}");

    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("agent.toml");
    let masters = "zone = \"z\"\nruntime = \"sim\"\nmasters = [\"127.0.0.1:9\"]\n";
    fs::write(&file, format!("{masters}data_dir = \"{}\"\n", dir.path().display())).unwrap();
    let output = doctor(&["--config", &file.display().to_string()]);
    assert_eq!(output.status.code(), Some(1), "{}", output_text(&output));
    let refused = "failure  master         127.0.0.1:9: Connection refused";
    assert!(
        output_text(&output).contains(refused) && output_text(&output).contains("-> start the master"),
        "{}",
        output_text(&output)
    );
    fs::write(&file, "zoen = \"z\"\n").unwrap();
    assert!(output_text(&doctor(&["--config", &file.display().to_string()])).contains("zoen"));
}

#[test]
fn support_bundle_redacts_planted_secrets_while_masters_are_down() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(dir.path().join(name), text).unwrap();
    write("backup.key", "planted passphrase\n");
    write(
        "server.toml",
        "name = \"master-7\"\nraft_addr = \"127.0.0.1:1\"\naws_addr = \"127.0.0.1:1\"\n\
         secret_access_key = \"planted-1\"\n[backup]\nkey_file = \"backup.key\"\n",
    );
    // `doctor` quotes the line of a syntax error.
    write("agent.toml", "zone = \"z\"\nhttps_proxy = \"ann:planted-2@proxy:3128\" oops\n");
    write("ecs.config", "ECS_CLUSTER=prod\nECS_ENGINE_AUTH_DATA={\"r\":{\"auth\":\"planted-3\"}}\n");
    write("agent.log", "kept: planted passphrase, planted-1, planted-2, planted-3, planted-4\n");
    let output = Command::new(env!("CARGO_BIN_EXE_barque"))
        .current_dir(dir.path())
        .envs([("BARQUE_ECS_CONFIG", "ecs.config"), ("AWS_SECRET_ACCESS_KEY", "planted-4")])
        .args("support-bundle -o out.tar.gz --endpoint 127.0.0.1:1 --log agent.log".split(' '))
        .args(["--config", "server.toml", "--config", "agent.toml"])
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", output_text(&output));
    let archive = fs::File::open(dir.path().join("out.tar.gz")).unwrap();
    assert_eq!(std::os::unix::fs::MetadataExt::mode(&archive.metadata().unwrap()) & 0o777, 0o600);
    let mut contents = Vec::new();
    std::io::copy(&mut flate2::read::GzDecoder::new(archive), &mut contents).unwrap();
    let text = String::from_utf8_lossy(&contents).replace('\0', "");
    assert!(!text.contains("planted"), "{text}");
    for kept in [
        "master-7",
        "ECS_CLUSTER=prod",
        "kept: REDACTED",
        "failed to connect to a master",
        "TOML parse error",
    ] {
        assert!(text.contains(kept), "{kept} is missing from {text}");
    }
}

/// glibc retains freed memory in the arena of each thread, so a master would grow with every snapshot that zstd
/// compresses on another thread.
#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn jemalloc_feature_selects_the_allocator_of_c_libraries() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_barque"));
    let output = command.arg("--version").env("LD_DEBUG", "bindings").output().unwrap();
    let bindings = String::from_utf8_lossy(&output.stderr);
    let providers: Vec<_> = bindings
        .lines()
        .filter(|line| line.contains("symbol `malloc'"))
        .filter_map(|line| Some(line.rsplit_once(" to ")?.1))
        .collect();
    assert!(!providers.is_empty(), "the dynamic linker reported no binding of malloc:\n{bindings}");

    let uses_glibc = providers.iter().any(|provider| provider.contains("libc.so"));
    assert_eq!(uses_glibc, !cfg!(feature = "jemalloc"), "{providers:#?}");
}

/// Returns every path below `dir`, with the contents of the files.
fn tree(dir: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(tree(&path));
        }
        found.insert(path.clone(), fs::read(&path).ok());
    }
    found
}

#[test]
fn refuses_dropped_formats_and_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(dir.path().join(name), text).unwrap();
    fs::create_dir_all(dir.path().join("masters/master-1/raft")).unwrap();
    write("masters/master-1/raft/node.json", r#"{"layout_version":1,"node_id":1,"cluster_id":"c"}"#);
    write("backup", "BQBACK\0\x01 followed by the key and the state");

    let member = "name = 'master-1'\nzone = 'z'\nraft_addr = '127.0.0.1:1'\n\
                  control_addr = '127.0.0.1:2'\naws_addr = '127.0.0.1:3'\n";
    for (file, data_dir) in [("old.toml", "masters/master-1"), ("new.toml", "empty")] {
        write(file, &format!("{member}data_dir = '{data_dir}'\n[[masters]]\n{member}"));
    }
    let before = tree(dir.path());

    for arguments in [
        "server --stop-with-stdin --config old.toml",
        "recover --config old.toml",
        "recover --dry-run --config old.toml",
        "dev --runtime sim --data-dir .",
        "restore ./backup --config new.toml",
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_barque"));
        command.args(arguments.split(' ')).current_dir(dir.path()).env("BARQUE_BACKUP_KEY", "k".repeat(32));
        let output = command.output().unwrap();

        let text = output_text(&output);
        assert!(!output.status.success(), "{arguments}: {text}");
        assert!(text.contains("is in format 1, which is no longer supported"), "{arguments}: {text}");
        assert!(text.contains("the build of Barque that wrote it"), "{arguments}: {text}");
        assert_eq!(tree(dir.path()), before, "{arguments}");
    }
}

#[test]
fn process_that_cannot_start_names_the_remedy() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("server.toml").display().to_string();
    let assert_remedy = |expected: &str| {
        let text = output_text(&barque(&["server", "--config", &file]));
        assert!(text.contains(expected), "{expected}: {text}");
    };
    assert_remedy("`barque init`");

    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let common = format!(
        "name = 'm'\nzone = 'z'\nraft_addr = '{}'\ncontrol_addr = '127.0.0.1:0'\naws_addr = '127.0.0.1:0'\n\
         data_dir = '{}'\naccess_key_id = 'AKIAAAAAAAAAAAAAAAAA'\nsecret_access_key = '{}'\n",
        listener.local_addr().unwrap(),
        dir.path().join("data").display(),
        "s".repeat(40)
    );

    for (setting, expected) in [
        ("", "`systemctl stop barque-server`"),
        ("zoen = 'z'", "Correct it with `sudoedit "),
        ("authority = '/missing.pem'", "`scp MASTER:/missing.pem /missing.pem`"),
        (
            "backup = { to = '/backups', key_file = '/missing' }",
            "Restore /missing, or change `key_file` with `sudoedit ",
        ),
    ] {
        fs::write(&file, format!("{common}{setting}")).unwrap();
        assert_remedy(expected);
    }
}
