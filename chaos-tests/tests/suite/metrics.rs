//! Tests `/metrics` and the files in `deploy/monitoring` with an unmodified Prometheus.

use chaos_tests::api::{self, Api};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::installation::DevFile;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, processes, report, workload};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::Duration;

/// Covers the one minute for which the rules wait before they fire.
const ALERT_TIMEOUT: Duration = Duration::from_secs(180);
/// Alerts that depend on the load and the disk of the host that runs the test.
const HOST_ALERTS: [&str; 4] =
    ["BarqueApiErrors", "BarqueDiskSpaceLow", "BarqueFrequentElections", "BarqueSlowFsync"];

fn shipped(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../deploy/monitoring").join(name)
}

/// Runs curl and returns its output, which is empty if the connection fails.
pub(crate) fn curl(arguments: &[&str]) -> String {
    let output =
        Command::new("curl").args(["--silent", "--noproxy", "*"]).args(arguments).output_with_timeout();
    String::from_utf8(output.unwrap().stdout).unwrap()
}

/// Sends a signed ECS request and returns its request ID.
pub(crate) fn aws(file: &DevFile, endpoint: &str, operation: &str, body: &str, extra: &[&str]) -> String {
    let scope = format!("aws:amz:{}:ecs", file.region);
    let user = format!("{}:{}", file.access_key_id, file.secret_access_key);
    let target = format!("x-amz-target: AmazonEC2ContainerServiceV20141113.{operation}");
    let headers = ["-H", &target, "-H", "content-type: application/x-amz-json-1.1"];
    let url = format!("{}/", endpoint.trim_end_matches('/'));
    let request = ["--include", "--insecure", "--aws-sigv4", &scope, "--user", &user, "--data", body, &url];
    let response = curl(&[&headers[..], &request, extra].concat());
    let id = response.lines().find_map(|line| line.strip_prefix("x-amzn-requestid: "));
    id.unwrap_or_else(|| panic!("no request ID in {response}")).trim().to_owned()
}

fn promtool(arguments: &[&str], input: Option<File>) {
    let mut command = Command::new("promtool");
    if let Some(input) = input {
        command.stdin(input);
    }
    let output = command.args(arguments).current_dir(shipped("")).output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "promtool {arguments:?}:\n{stdout}{stderr}");
}

fn address(url: &str) -> &str {
    url.split_once("://").map_or(url, |(_, address)| address)
}

/// A Prometheus server with the shipped configuration, which is killed on drop.
struct Prometheus {
    process: Child,
    address: String,
}

impl Prometheus {
    /// Changes only the targets and the intervals of the example configuration.
    fn start(installation: &Installation) -> Self {
        let file = installation.file();
        let dir = installation.scratch_dir();
        let masters: Vec<&str> = file.masters.iter().map(|master| address(&master.aws)).collect();
        let config = fs::read_to_string(shipped("prometheus.yml")).unwrap();
        let config = config
            .replace(r#"["master-1:7030", "master-2:7030", "master-3:7030"]"#, &format!("{masters:?}"))
            .replace(
                r#""agent-1:7050", "agent-2:7050", "agent-3:7050""#,
                &format!("{:?}", address(&file.agents[0].monitoring)),
            )
            .replace("15s", "3s");
        fs::write(dir.join("prometheus.yml"), config).unwrap();
        fs::copy(shipped("alerts.yml"), dir.join("alerts.yml")).unwrap();
        let address = format!("127.0.0.1:{}", installation.ports().extra(0));
        let mut command = Command::new("prometheus");
        command.args(["--config.file=prometheus.yml", "--web.listen-address", &address]).current_dir(dir);
        command.arg("--storage.tsdb.path").arg(dir.join("prometheus"));
        command.stderr(File::create(installation.data_dir().join("logs/prometheus.log")).unwrap());
        Self { process: command.spawn().unwrap(), address }
    }

    fn query(&self, query: &str) -> Result<Vec<Value>, String> {
        let url = format!("{}/api/v1/query", self.address);
        let response = curl(&["--data-urlencode", &format!("query={query}"), &url]);
        let parsed: Value = serde_json::from_str(&response).unwrap_or_default();
        parsed["data"]["result"].as_array().cloned().ok_or(response)
    }

    /// Waits until a query returns at least one series.
    async fn wait_for(&self, query: &str) {
        let has_series = async || self.query(query)?.pop().ok_or_else(|| "no series".to_owned());
        wait::until(&format!("{query} has a result"), TIMEOUT, has_series).await;
    }

    /// Waits until exactly these alerts fire and no other is pending.
    async fn wait_for_alerts(&self, expected: &[String]) {
        let describe = |series: &Value| {
            let label = |name: &str| series["metric"][name].as_str();
            let labels = ["alertstate", "alertname", "instance", "member"].into_iter().filter_map(label);
            let is_relevant = !HOST_ALERTS.contains(&label("alertname")?);
            is_relevant.then(|| labels.collect::<Vec<_>>().join(" "))
        };
        let expected: BTreeSet<String> = expected.iter().map(|alert| format!("firing {alert}")).collect();
        wait::until(&format!("the alerts are {expected:?}"), ALERT_TIMEOUT, async || {
            // polls: Prometheus evaluates the rules only every few seconds.
            tokio::time::sleep(Duration::from_secs(1)).await;
            let active: BTreeSet<String> = self.query("ALERTS")?.iter().filter_map(describe).collect();
            if active == expected { Ok(()) } else { Err(format!("{active:?}")) }
        })
        .await;
        report::print(&format!("figure: alerts: {expected:?}"));
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Checks that every metric in the rules and the dashboard has series, and that every panel has data.
async fn check_queries(prometheus: &Prometheus) {
    let [rules, dashboard] =
        ["alerts.yml", "dashboard.json"].map(|name| fs::read_to_string(shipped(name)).unwrap());
    let text = rules + &dashboard;
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    let names: BTreeSet<&str> =
        words.filter(|word| word.starts_with("barque_") || word.starts_with("process_")).collect();
    for name in &names {
        prometheus.wait_for(name).await;
    }
    let dashboard: Value = serde_json::from_str(&dashboard).unwrap();
    let targets =
        dashboard["panels"].as_array().unwrap().iter().filter_map(|panel| panel["targets"].as_array());
    let queries: Vec<&str> = targets.flatten().map(|target| target["expr"].as_str().unwrap()).collect();
    assert!(!names.is_empty() && !queries.is_empty());
    for query in &queries {
        let query = query.replace("$installation", "production").replace("$__rate_interval", "1m");
        // This installation has no backups, so their age is undefined.
        if query.contains("barque_backup_last_success") {
            assert_eq!(prometheus.query(&query), Ok(Vec::new()));
        } else {
            prometheus.wait_for(&query).await;
        }
    }
    report::print(&format!("figure: {} metrics exist and {} queries evaluate", names.len(), queries.len()));
}

#[test]
#[ignore = "ci: needs promtool"]
fn alert_rules_pass_their_unit_tests() {
    require(&[Need::Programs(&["promtool"])]);

    promtool(&["check", "config", "prometheus.yml"], None);
    promtool(&["test", "rules", "alerts_test.yml"], None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/services: slow"]
async fn prometheus_scrapes_all_roles_and_alerts_on_stopped_master() {
    require(&[Need::Programs(&["prometheus", "promtool", "curl"])]);

    let options = Options { agents: 1, ..Options::new(Runtime::Sim) };
    let installation = Installation::start(options.with_tls().no_restart()).await;
    let file = installation.file();
    let prometheus = Prometheus::start(&installation);
    let api = Api::first(&installation);
    workload::register_web(&installation, "web", "1").await;
    workload::create_service(&api, "web", "web", 2).await;
    workload::steady(&api, "web", 2).await;
    for query in [
        "count(up == 1) == 4",
        "sum(barque_raft_is_leader) == 1",
        "count(barque_raft_failure_tolerance == 1) == 3",
        r#"count(barque_tasks{phase="running"} == 2) == 3"#,
        r#"barque_agent_tasks{status="RUNNING"} == 2"#,
        r#"sum(barque_placement_attempts_total{scheduler="service",result="placed"}) >= 2"#,
        "sum(barque_master_agent_sessions) == 1 and sum(barque_agent_connected) == 1",
        "count(barque_raft_fsync_duration_seconds_count > 0) == 3",
        "count(barque_certificate_expiry_timestamp_seconds > time()) == 7",
    ] {
        prometheus.wait_for(query).await;
    }
    check_queries(&prometheus).await;
    for url in [&file.masters[0].aws, &file.agents[0].monitoring] {
        let path = installation.scratch_dir().join("metrics.txt");
        fs::write(&path, curl(&[&format!("{}/metrics", address(url))])).unwrap();
        assert!(fs::read_to_string(&path).unwrap().contains("barque_build_info"));
        promtool(&["check", "metrics"], Some(File::open(path).unwrap()));
    }
    prometheus.wait_for_alerts(&[]).await;

    let leader = installation.master(&api::leader(&installation).await);
    processes::kill_now(leader.pid);
    let down = format!("BarqueMasterDown {}", address(&leader.aws));
    let unreachable = format!("BarqueMasterUnreachable {}", leader.name);
    prometheus.wait_for_alerts(&[down, unreachable, "BarqueNoFailureTolerance".into()]).await;

    processes::kill_now(file.masters.iter().find(|master| master.name != leader.name).unwrap().pid);
    prometheus.wait_for("max(barque_raft_has_quorum) == 0").await;
    prometheus.wait_for(r#"ALERTS{alertname="BarqueQuorumLost"}"#).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs curl"]
async fn client_input_does_not_become_label_values() {
    require(&[Need::Programs(&["curl"])]);

    let installation = Installation::start(Options { masters: 1, ..Options::without_agents() }).await;
    let file = installation.file();
    let endpoint = &file.masters[0].aws;
    let grpc = address(&file.masters[0].grpc);
    aws(&file, endpoint, "DescribeServices", r#"{"cluster":"evil","services":["evil"]}"#, &[]);
    aws(&file, endpoint, "Evil", "{}", &[]);
    curl(&["-H", "x-amz-target: Evil.Evil", "--data", "{}", &format!("{endpoint}/evil")]);
    for path in ["barque.control.v1.TaskService/Evil", "evil.Evil/RunTask", "evil"] {
        let url = format!("{grpc}/{path}");
        curl(&["--http2-prior-knowledge", "-H", "content-type: application/grpc", "--data", "", &url]);
    }
    let text = curl(&[&format!("{}/metrics", address(endpoint))]);
    assert!(!text.to_lowercase().contains("evil"), "{text}");
    let count = |labels: &str| {
        let series =
            text.lines().filter(|line| line.starts_with(&format!("barque_api_requests_total{{{labels}")));
        series.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum::<u64>()
    };
    let counts = [
        r#"protocol="aws",operation="ecs:DescribeServices",outcome="client_error",code="ClusterNotFoundException""#,
        r#"protocol="aws",operation="unknown""#,
        r#"protocol="grpc",operation="unknown""#,
    ];
    assert_eq!(counts.map(count), [1, 2, 3], "{text}");
}
