//! Tests `barque compose`: the example with real containers, and updates with simulated ones.

use barque_proto::control::v1::CreateVolumeRequest;
use barque_proto::control::v1::machine_service_client::MachineServiceClient;
use chaos_tests::agent::Agent;
use chaos_tests::api::Api;
use chaos_tests::command_line::{self, text};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, processes, python, workload};
use serde_json::Value;
use std::path::PathBuf;
use std::process::Command;

struct Project<'a> {
    installation: &'a Installation,
    file: PathBuf,
    name: String,
    variables: Vec<(&'static str, String)>,
}

impl Project<'_> {
    /// Returns whether the command succeeded, and all its output.
    fn try_run(&self, arguments: &[&str]) -> (bool, String) {
        let mut command = command_line::command(self.installation);
        command.args(["compose", "-p", &self.name, "-f"]).arg(&self.file).args(arguments);
        let output = command.envs(self.variables.clone()).output_with_timeout().unwrap();
        (output.status.success(), String::from_utf8([output.stderr, output.stdout].concat()).unwrap())
    }

    fn run(&self, arguments: &[&str]) -> String {
        let (is_success, output) = self.try_run(arguments);
        assert!(is_success, "{arguments:?}: {output}\n{}", self.try_run(&["logs"]).1);
        output
    }

    /// Returns the changes that a command reports.
    fn changes(&self, arguments: &[&str]) -> Vec<String> {
        let output = self.run(arguments);
        output.lines().filter(|line| line.starts_with(['+', '~', '-'])).map(str::to_owned).collect()
    }

    fn status(&self, service: &str) -> Value {
        let rows: Vec<Value> =
            self.run(&["ps", "-o", "json"]).parse::<Value>().unwrap().as_array().unwrap().clone();
        rows.into_iter().find(|row| row["service"] == service).unwrap()
    }
}

/// The test's images in Docker, which are removed on drop.
struct Images(String);

impl Drop for Images {
    fn drop(&mut self) {
        let names = ["/app", ":base", ":database", ":proxy"].map(|suffix| format!("{}{suffix}", self.0));
        let _ = Command::new("docker").arg("rmi").args(names).output_with_timeout();
    }
}

/// Waits for a response of the example, and checks its number.
async fn assert_visit(port: u16, number: u32) {
    let body = wait::until("the example responds", TIMEOUT, async || {
        let output = Command::new("curl")
            .args(["-fsS", &format!("http://127.0.0.1:{port}/")])
            .output_with_timeout()
            .unwrap();
        output.status.success().then_some(output.stdout).ok_or(String::from_utf8(output.stderr).unwrap())
    });
    assert_eq!(String::from_utf8(body.await).unwrap(), format!("Visit {number}\n"));
}

/// Returns whether a task of `service` can connect to `address`.
fn connects(project: &Project<'_>, service: &str, address: &str) -> bool {
    let name = format!("{}-{service}", project.name);
    let tasks = command_line::json(project.installation, &["task", "ls", "--service", &name]);
    let mut tasks = tasks["tasks"].as_array().unwrap().iter();
    let task = tasks.find(|view| view["task"]["last_status"] == "RUNNING").unwrap();
    let id = task["task"]["id"].as_str().unwrap();
    let agent = task["instance_name"].as_str().unwrap();
    let containers = processes::oci_containers(&project.installation.agent(agent).data_dir);
    let pid = containers.iter().find(|(name, _)| name.contains(id)).unwrap().1.pid.to_string();
    let script = format!("exec 3<>/dev/tcp/{}", address.replace(':', "/"));
    let mut command = Command::new("nsenter");
    command.args(["-n", "-t", &pid, "timeout", "3", "bash", "-c", &script]);
    command.output_with_timeout().unwrap().status.success()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn example_keeps_its_data() {
    require(&[
        Need::Root,
        Need::Docker,
        Need::Programs(&["curl", "nsenter", "psql", "/usr/sbin/nginx", "/usr/bin/python3"]),
    ]);

    let installation =
        Installation::start(Options { masters: 1, agents: 2, ..Options::new(Runtime::Oci) }.no_restart())
            .await;
    let port = installation.ports().extra(0);
    let images = Images(format!("visits{port}"));
    let tree = installation.scratch_dir().join("tree");
    python::script(&installation.file(), "compose_images.py", &[tree.to_str().unwrap(), &images.0]);
    let push =
        |tag: &str| text(&installation, &["image", "push", &format!("{}:{tag}", images.0)]).trim().to_owned();
    let variables = vec![
        ("PROXY_IMAGE", push("proxy")),
        ("DATABASE_IMAGE", push("database")),
        ("BASE_IMAGE", format!("{}:base", images.0)),
        ("DB_PASSWORD", "correct horse".into()),
        ("PORT", port.to_string()),
    ];
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/examples/compose/compose.yaml").into();
    let project = Project { installation: &installation, file, name: images.0.clone(), variables };

    project.run(&["up"]);
    assert_visit(port, 1).await;
    assert_eq!(project.changes(&["up"]), [""; 0]);
    assert!(project.run(&["logs", "migrate"]).contains("CREATE TABLE"));
    let tasks =
        command_line::json(&installation, &["task", "ls", "--service", &format!("{}-db", project.name)]);
    let database = format!("{}:5432", tasks["tasks"][0]["task"]["interface"]["address"].as_str().unwrap());
    assert!(connects(&project, "app", &database) && !connects(&project, "proxy", &database));

    // The volume's instance leaves while the project is down, and the other one has room.
    let host = project.status("db")["instances"][0].as_str().unwrap().to_owned();
    assert!(project.run(&["down"]).contains("Kept the volume"));
    processes::kill_now(installation.agent(&host).pid);
    text(&installation, &["instance", "deregister", &host, "--force"]);
    let (is_success, output) = project.try_run(&["up", "--timeout", "3"]);
    assert!(
        !is_success && output.contains(&format!("waiting for {host}, which holds the volume")),
        "{output}"
    );
    assert_eq!(project.status("db")["runningCount"], 0);
    let _agent = Agent::restart(&installation, &host);
    project.run(&["up"]);
    assert_visit(port, 2).await;

    assert!(text(&installation, &["volume", "ls"]).contains("_data"));
    project.run(&["down", "--volumes"]);
    assert!(!text(&installation, &["volume", "ls"]).contains("_data"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root"]
async fn up_adopts_the_volumes_that_instances_have() {
    require(&[Need::Root]);

    let installation =
        Installation::start(Options { masters: 1, agents: 2, ..Options::new(Runtime::Oci) }).await;
    workload::load_image(&installation);

    let mut machines = MachineServiceClient::new(Api::first(&installation).channel());
    for (name, instance) in [("one", "agent-1"), ("two", "agent-2")] {
        let request = CreateVolumeRequest {
            cluster: "default".into(),
            instance: instance.into(),
            name: format!("shop_{name}"),
            ..Default::default()
        };
        machines.create_volume(request).await.unwrap();
    }

    let file = installation.scratch_dir().join("compose.yaml");
    let project = Project { installation: &installation, file, name: "shop".into(), variables: Vec::new() };
    let write = |volumes: &str| {
        let image = installation.image();
        let service = format!("{{image: '{image}', command: [exit, '0'], volumes: [{volumes}]}}");
        let text = format!("services: {{a: {service}}}\nvolumes: {{one: , two: , new: }}");
        std::fs::write(&project.file, text).unwrap();
    };

    write("'one:/1', 'two:/2'");
    let (is_success, output) = project.try_run(&["up"]);
    assert!(!is_success && output.contains("shop_one is on agent-1 and shop_two is on agent-2"), "{output}");

    write("'two:/2', 'new:/3'");
    let output = project.run(&["up"]);
    assert!(
        output.contains("+ volume shop_two on agent-2 (exists")
            && output.contains("+ volume shop_new on agent-2"),
        "{output}"
    );
    assert_eq!(project.status("a")["status"], "exited with code 0");

    std::fs::write(&project.file, "services: {a: {image: '${UNSET:?}'}}").unwrap();
    let (is_success, output) = project.try_run(&["down", "--volumes"]);
    assert!(!is_success && output.contains("which volumes to delete"), "{output}");

    write("'two:/2'");
    assert!(project.run(&["down", "--volumes"]).contains("Kept the volume shop_new"));

    write("'two:/2', 'new:/3'");
    let deleted = project.changes(&["down", "--volumes"]);
    let volumes: Vec<_> = deleted.iter().filter(|line| line.starts_with("- volume")).collect();
    assert_eq!(volumes, ["- volume shop_new on agent-2"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn up_changes_only_what_differs() {
    let installation =
        Installation::start(Options { masters: 1, agents: 1, ..Options::new(Runtime::Sim) }).await;
    let file = installation.scratch_dir().join("compose.yaml");
    let project = Project { installation: &installation, file, name: "shop".into(), variables: Vec::new() };
    let write = |services: &str| std::fs::write(&project.file, format!("services:\n{services}")).unwrap();

    write("  a: {image: a}\n  b: {image: b, uts: host}");
    let (is_success, output) = project.try_run(&["up"]);
    assert!(!is_success && output.contains("compose.yaml:3: error: services.b.uts"), "{output}");
    assert_eq!(project.changes(&["down"]), [""; 0]);

    write("  a: {image: a}\n  b: {image: b}");
    assert!(project.changes(&["up", "-d"]).contains(&"+ service shop-b".to_owned()));
    assert_eq!(project.changes(&["up", "-d"]), [""; 0]);

    write("  a: {image: a, environment: [A=1]}\n  b: {image: b}");
    let expected = ["~ task definition shop-a", "~ service shop-a"];
    assert_eq!(project.changes(&["diff"]), expected);
    assert_eq!(project.changes(&["up", "-d"]), expected);

    text(&installation, &["service", "create", "shop-c", "--taskdef", "shop-b"]);
    write("  a: {image: changed}\n  b: {image: b}\n  c: {image: c}");
    let (is_success, output) = project.try_run(&["up", "-d"]);
    assert!(!is_success && output.contains("does not belong") && !output.contains('~'), "{output}");

    let deleted = project.changes(&["down"]);
    assert!(
        deleted.contains(&"- service shop-a".to_owned()) && !deleted.contains(&"- service shop-c".to_owned())
    );
    assert_eq!(project.changes(&["down"]), [""; 0]);
}
