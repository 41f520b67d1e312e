//! Tests the CLI's contexts, `barque env`, and the selection of a master that can serve.

use chaos_tests::api::{self, Api};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, binary, python};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

/// Runs a shell script with only the contexts in `file`. Returns standard output, or standard error on failure.
fn shell(file: &Path, script: &str) -> Result<String, String> {
    let mut command = Command::new("bash");
    command.env_clear().env("BARQUE_CONFIG", file).env("PATH", "/usr/bin:/bin");
    let functions = format!(
        "barque() {{ {} \"$@\"; }}; aws() {{ {} -m awscli \"$@\"; }}",
        binary::path().display(),
        python::program()
    );
    command.current_dir(file.with_file_name("")).args(["-ec", &format!("{functions}; {script}")]);
    let output = command.output_with_timeout().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients"]
async fn imported_context_fails_over_to_a_master_with_quorum() {
    require(&[Need::AwsClients]);

    let installation = Installation::start(Options::without_agents().with_tls().with_switch()).await;
    api::leader(&installation).await;
    let file = installation.file();
    let dir = installation.scratch_dir();
    let on_master = dir.join("master.toml");
    let on_laptop = dir.join("laptop.toml");
    let context = format!(
        "current = 'local'\n[contexts.local]\nendpoints = [{:?}]\nidentity = {:?}\n[contexts.local.aws]\n\
         endpoint = {:?}\nregion = {:?}\nca_bundle = {:?}\naccess_key_id = {:?}\nsecret_access_key = {:?}\n",
        file.grpc[0],
        file.identity.unwrap(),
        file.masters[0].aws,
        file.region,
        file.ca.unwrap(),
        file.access_key_id,
        file.secret_access_key
    );
    fs::write(&on_master, context).unwrap();
    shell(&on_master, "barque context export > exported.toml").unwrap();
    shell(&on_laptop, "barque context import production < exported.toml").unwrap();
    for private in ["laptop.toml", "laptop.d/production/identity.pem"] {
        assert_eq!(fs::metadata(dir.join(private)).unwrap().permissions().mode() & 0o077, 0, "{private}");
    }

    let (first, others) = file.masters.split_first().unwrap();
    installation.switch().partition(&[&first.name], &[&others[0].name, &others[1].name]);
    wait::until("only the first master is not ready", TIMEOUT, async || {
        let mut serving = Vec::new();
        for api in Api::all(&installation) {
            let health = HealthClient::new(api.channel()).check(HealthCheckRequest::default()).await?;
            serving.push(health.get_ref().status() == ServingStatus::Serving);
        }
        anyhow::ensure!(serving == [false, true, true], "{serving:?}");
        Ok(())
    })
    .await;
    shell(&on_laptop, "barque cluster create after-failover").unwrap();
    let listed = shell(&on_laptop, "eval \"$(barque env)\"; aws ecs list-clusters").unwrap();
    assert!(listed.contains("cluster/after-failover"), "{listed}");
}

#[test]
fn contexts_are_selected_validated_and_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let run = |script: &str| shell(&dir.path().join("config.toml"), script);
    run("barque context set a --endpoint http://127.0.0.1:9; barque context set b --endpoint 127.0.0.2:9")
        .unwrap();
    for (script, expected) in [
        ("barque cluster ls", "127.0.0.1:9"),
        ("barque cluster ls --context b", "127.0.0.2:9"),
        ("barque context use b; barque cluster ls", "127.0.0.2:9"),
        ("BARQUE_ENDPOINT=127.0.0.3:9 barque cluster ls", "127.0.0.3:9"),
        ("BARQUE_ENDPOINT=127.0.0.3:9 barque cluster ls --context a", "cannot be used with"),
        ("barque context rm b; barque context use b", "'b' does not exist"),
        ("barque context set ../c --endpoint 127.0.0.1:9", "letters"),
        ("barque context set c", "--endpoint"),
        ("echo 'endpoints = 1' | barque context import c", "line 1"),
    ] {
        let error = run(script).unwrap_err();
        assert!(error.contains(expected), "{script}: {error}");
    }

    // The output of `barque env` is evaluated, and the context may come from another person.
    let malicious = "endpoints = ['127.0.0.1:9']\n[aws]\nendpoint = 'e'\nregion = \"'$(exit 1)\"\n\
                   access_key_id = 'k'\nsecret_access_key = 's'";
    fs::write(dir.path().join("c.toml"), malicious).unwrap();
    let printed =
        run("barque context import c c.toml; eval \"$(barque env)\"; echo \"$AWS_REGION\"").unwrap();
    assert!(printed.ends_with("\n'$(exit 1)\n"), "{printed}");
}
