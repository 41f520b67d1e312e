//! Tests of EKS with upstream Kubernetes, the AWS CLI and kubectl. Each runs alone, because all endpoints have the same port.

use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::need::{Need, require};
use chaos_tests::{Installation, Options, Runtime, binary, kubernetes, python, report};
use std::process::Command;
use std::time::Duration;

const SCRIPT_TIMEOUT: Duration = Duration::from_secs(20 * 60);

const GUIDE: &str = include_str!("../../../deploy/docs/how-to/kubernetes.md");
/// The guides that continue with the application of the first.
const FURTHER_GUIDES: &str = concat!(
    include_str!("../../../deploy/docs/how-to/kubernetes-ingress.md"),
    include_str!("../../../deploy/docs/how-to/kubernetes-pod-roles.md"),
    include_str!("../../../deploy/docs/how-to/kubernetes-volumes.md"),
);

const NEEDS: &[Need] = &[
    Need::Root,
    Need::AwsClients,
    Need::Programs(&["aws", "kubectl", "busybox", "curl", "openssl", "mmdebstrap", "micromamba"]),
];

fn with_nodes() -> Options {
    Options { allows_kubernetes_nodes: true, ..Options::new(Runtime::Oci) }
}

fn with_spare_agent() -> Options {
    Options { agents: 4, ..Options::new(Runtime::Oci) }
}

/// Returns a command whose environment directs `aws`, boto3 and `barque` to the installation.
fn client(installation: &Installation, program: &str) -> Command {
    let file = installation.file();
    let python = python::command(&file, &file.aws);

    let mut command = Command::new(program);
    command.envs(python.get_envs().filter_map(|(name, value)| Some((name, value?))));
    command.env("BARQUE", binary::path()).env("BARQUE_ENDPOINT", file.grpc.join(","));
    command
}

/// Runs a command that must succeed, and prints and returns its output.
fn run(command: &mut Command) -> String {
    let output = command.output_within(SCRIPT_TIMEOUT).unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();

    report::print(&stdout);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    stdout
}

/// Runs a script with the path of `dev.json`, a scratch directory, a free port and `stages` as its arguments.
async fn run_script(options: Options, name: &str, stages: &[&str]) {
    require(NEEDS);

    let archives = kubernetes::archives();
    let installation = Installation::start_alone(options).await;
    let status = client(&installation, &python::program())
        .env("BARQUE_KUBERNETES_IMAGES", archives)
        .arg(format!("{}/python/{name}", env!("CARGO_MANIFEST_DIR")))
        .arg(installation.file_path())
        .arg(installation.scratch_dir())
        .arg(installation.ports().extra(0).to_string())
        .args(stages)
        .status_within(SCRIPT_TIMEOUT)
        .unwrap();
    assert!(status.success(), "{name} failed: {status}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/kubernetes: builds the images and runs Kubernetes"]
async fn guide_works_without_cached_images() {
    require(NEEDS);

    let guides = GUIDE.replace("## Upgrade", FURTHER_GUIDES);
    let mut blocks = guides.split("```sh\n").skip(1).map(|rest| rest.split_once("```").unwrap().0);
    assert_eq!(blocks.next().map(str::trim), Some("sudo barque dev --kubernetes-nodes"));
    let installation = Installation::start_alone(Options { has_backups: true, ..with_nodes() }).await;

    let script = blocks
        .collect::<String>()
        .replace("8080", &installation.ports().extra(0).to_string())
        .replace("8081", &installation.ports().extra(1).to_string());
    let output = run(client(&installation, "bash")
        .args(["-euxc", &format!("barque() {{ \"$BARQUE\" \"$@\"; }}\n{script}")])
        .env("BARQUE_KUBERNETES_IMAGES", installation.scratch_dir().join("images"))
        .current_dir(installation.scratch_dir())
        .env("KUBECONFIG", installation.scratch_dir().join("kubeconfig")));

    for version in [" v1.33.", " v1.34."] {
        let nodes = output.lines().filter(|line| line.contains(" Ready ") && line.contains(version));
        assert_eq!(nodes.count(), 2, "two nodes should be ready at{version}");
    }
    let is_response = |line: &str| line.starts_with("web-") && !line.contains(' ');
    assert!(output.lines().any(is_response), "the load balancer should return the name of a pod");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/kubernetes-faults: runs Kubernetes"]
async fn cluster_serves_through_a_lost_zone_and_an_upgrade() {
    run_script(with_nodes(), "eks_lifecycle.py", &[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/kubernetes: runs Kubernetes"]
async fn users_and_roles_log_in_with_their_access_entries() {
    run_script(with_nodes(), "eks_logins.py", &[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/kubernetes: runs Kubernetes"]
async fn terraform_creates_updates_and_destroys_a_cluster() {
    require(&[Need::Terraform]);

    run_script(with_nodes(), "eks_terraform.py", &[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/kubernetes-faults: runs Kubernetes"]
async fn control_plane_is_repaired() {
    run_script(with_spare_agent(), "eks_control_plane.py", &["repair"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/kubernetes-faults: runs Kubernetes"]
async fn control_plane_is_restored_and_upgraded() {
    run_script(with_spare_agent(), "eks_control_plane.py", &["maintain"]).await;
}
