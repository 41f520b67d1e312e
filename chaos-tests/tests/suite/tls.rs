//! Tests that an installation works with TLS and rejects unauthorized callers.

use barque_identity::{CertificateAuthority, Credentials};
use chaos_tests::command_line::{command, json, text};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::installation::DevFile;
use chaos_tests::master::Master;
use chaos_tests::need::{Need, require};
use chaos_tests::python::aws_ecs;
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, image, processes, workload};
use std::fs;
use std::time::{Duration, SystemTime};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs containers and the AWS clients"]
async fn tls_installation_works_and_rejects_unauthorized_callers() {
    require(&[Need::Oci, Need::AwsClients]);

    let installation = Installation::start(Options::new(Runtime::Oci).with_tls()).await;
    let inst = &installation;
    workload::load_image(inst);
    let file = inst.file();
    assert!(file.aws.starts_with("https://") && file.grpc.iter().all(|url| url.starts_with("https://")));

    // Agents have enrolled and run containers. Logs and exec pass through them.
    let run = json(inst, &["run", "--image", &inst.image(), "--wait", "--", "serve", "80", "x"]);
    let task = run["tasks"][0]["task"]["id"].as_str().unwrap();
    assert!(text(inst, &["task", "show", task]).contains("RUNNING"));
    assert!(text(inst, &["exec", task, "--", image::PROGRAM, "say", "hello"]).contains("hello"));
    let listed = aws_ecs(&file, &["list-tasks"]);
    assert_eq!(listed["taskArns"].as_array().map(Vec::len), Some(1), "{listed}");

    let rejection_for = |identity: Option<&std::path::Path>, endpoint: &str| {
        let mut command = command(inst);
        command.args(["status", "--endpoint", endpoint]).env_remove("BARQUE_IDENTITY");
        command.env("BARQUE_CONFIG", "/dev/null");
        command.envs(identity.map(|identity| ("BARQUE_IDENTITY", identity)));
        let output = command.output_with_timeout().unwrap();
        assert!(!output.status.success(), "an unauthorized caller was accepted");
        String::from_utf8_lossy(&output.stderr).into_owned()
    };
    let plain = file.grpc[0].replace("https://", "http://");
    assert!(rejection_for(None, &file.grpc[0]).contains("--identity"));
    rejection_for(None, &plain);
    let agent = file.agents[0].data_dir.join("identity.pem");
    let output = rejection_for(Some(&agent), &file.grpc[0]);
    assert!(output.contains("the caller must be an operator"), "{output}");

    check_expired_certificate_renewal(inst, task).await;
    check_master_join_token(inst).await;
    check_administrator_key_is_not_logged(inst).await;
}

/// Checks that a master without the CA file can join with a token.
async fn check_master_join_token(installation: &Installation) {
    let master = Master::join_with_token(installation, "newcomer", "us-east-1d", 1);
    wait::until("the new master is a member", TIMEOUT, async || {
        let status = text(installation, &["status"]);
        if status.contains("newcomer") { Ok(()) } else { Err(status + &master.full_log()) }
    })
    .await;
    // Calls that change no state are audited after a short delay.
    wait::until("the join appears in the audit trail", TIMEOUT, async || {
        let calls = text(installation, &["audit", "export"]);
        let is_audited =
            ["barque:GetAuthority", "barque:IssueCertificate"].into_iter().all(|call| calls.contains(call));
        if is_audited { Ok(()) } else { Err(calls) }
    })
    .await;
    // The new master accepts clients like any other.
    let endpoint = format!("https://{}", master.grpc);
    wait::until("the new master serves requests", TIMEOUT, async || {
        let arguments = ["cluster", "ls", "--endpoint", &endpoint];
        let output = command(installation).args(arguments).output_with_timeout().unwrap();
        if output.status.success() {
            Ok(())
        } else {
            Err(String::from_utf8_lossy(&output.stderr).into_owned())
        }
    })
    .await;
}

/// Checks that an agent with an expired certificate, as after days offline, renews it and keeps its instance
/// and task.
async fn check_expired_certificate_renewal(installation: &Installation, task: &str) {
    let agent = &installation.file().agents[0];
    let file = agent.data_dir.join("identity.pem");
    let authority = fs::read_to_string(installation.data_dir().join("authority.pem")).unwrap();
    let before = Credentials::from_pem(&fs::read_to_string(&file).unwrap()).unwrap();
    let expired = CertificateAuthority::from_pem(&authority).unwrap();
    let expired = expired.issue(before.identity(), &[], Duration::ZERO).unwrap();
    processes::kill_now(agent.pid);
    expired.write(&file).unwrap();
    wait::until("the agent has a new certificate and its task", TIMEOUT, async || {
        let current = fs::read_to_string(&file).map_err(|error| error.to_string())?;
        let current = Credentials::from_pem(&current).map_err(|error| error.to_string())?;
        let instances = json(installation, &["instance", "ls"])["instances"].as_array().unwrap().clone();
        let are_connected = instances.iter().all(|instance| instance["instance"]["connected"] == true);
        let has_recovered = current.fresh_period().contains(&SystemTime::now()) && are_connected;
        let task = text(installation, &["task", "show", task]);
        if has_recovered && task.contains("RUNNING") { Ok(()) } else { Err(task) }
    })
    .await;
}

/// Checks that a master that bootstraps without an access key creates an administrator, and logs no secret.
async fn check_administrator_key_is_not_logged(installation: &Installation) {
    let mut master = Master::bootstrap(installation, "founder", 0);
    wait::until("the master creates the administrator", TIMEOUT, async || {
        let output = master.full_log();
        if output.contains("barque key create admin") { Ok(()) } else { Err(output) }
    })
    .await;
    let printed =
        text(installation, &["key", "create", "admin", "--endpoint", &format!("https://{}", master.grpc)]);
    let mut values = printed.lines().filter_map(|line| Some(line.split_once('=')?.1.to_owned()));
    let access_key_id = values.next().unwrap();
    let secret_access_key = values.next().unwrap();
    let aws = format!("https://{}", master.aws);
    let file = DevFile { aws, access_key_id, secret_access_key, ..installation.file() };
    // The administrator has all permissions.
    aws_ecs(&file, &["create-cluster", "--cluster-name", "first"]);
    master.kill_and_restart();
    wait::until("the master is listening again", TIMEOUT, async || {
        let port = processes::port_of(&master.aws);
        std::net::TcpStream::connect(("127.0.0.1", port)).map(drop).map_err(|error| error.to_string())
    })
    .await;
    let clusters = aws_ecs(&file, &["list-clusters"]).to_string();
    assert!(clusters.contains("cluster/first"), "{clusters}");
    let log = master.full_log();
    assert!(!log.contains("secret_access_key") && !log.contains(&file.secret_access_key), "{log}");
}
