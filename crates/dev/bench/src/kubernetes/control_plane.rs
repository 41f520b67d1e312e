//! Three etcd members, one kube-apiserver and one kube-scheduler on loopback, without kubelets or controllers.

use crate::daemon::{Daemon, http_client, send};
use crate::peers::EtcdMembers;
use reqwest::{Certificate, Method, RequestBuilder};
use serde_json::json;
use std::fs;
use tempfile::TempDir;

const API_SERVER_PORT: u16 = 27_340;
const SCHEDULER_PORT: u16 = 27_341;
/// The scheduler's limit on API requests per second. The default of 50 would cap the binding rate.
const SCHEDULER_QPS: u32 = 100_000;

pub(super) struct ControlPlane {
    api_server: Daemon,
    etcd: EtcdMembers,
    http: reqwest::Client,
    /// A token of the group `system:masters`, which API Priority and Fairness does not throttle.
    token: String,
    data: TempDir,
}

impl ControlPlane {
    /// Starts etcd and the API server, and waits until pods can be created.
    pub(super) async fn start() -> anyhow::Result<Self> {
        let data = tempfile::tempdir()?;
        let token = format!("{:032x}", rand::random::<u128>());
        let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
        fs::write(path(&data, "tls.crt"), identity.cert.pem())?;
        fs::write(path(&data, "tls.key"), identity.signing_key.serialize_pem())?;
        fs::write(path(&data, "tokens.csv"), format!("{token},bench,bench,system:masters\n"))?;
        let http = http_client(Some(Certificate::from_der(identity.cert.der())?))?;
        let etcd = EtcdMembers::start_all()?;
        let arguments = [
            format!("--etcd-servers={}", etcd.addresses().join(",")),
            format!("--token-auth-file={}", path(&data, "tokens.csv")),
            format!("--service-account-key-file={}", path(&data, "tls.crt")),
            format!("--service-account-signing-key-file={}", path(&data, "tls.key")),
            "--service-account-issuer=https://127.0.0.1".to_owned(),
            "--service-cluster-ip-range=10.0.0.0/24".to_owned(),
            "--authorization-mode=AlwaysAllow".to_owned(),
            "--advertise-address=127.0.0.1".to_owned(),
            "--endpoint-reconciler-type=none".to_owned(),
            // These plugins depend on controllers that create service accounts and remove taints.
            "--disable-admission-plugins=ServiceAccount,TaintNodesByCondition".to_owned(),
        ];
        let api_server = start_server(&data, "kube-apiserver", API_SERVER_PORT, &arguments)?;
        let plane = Self { api_server, etcd, http, token, data };
        for path in ["/readyz", "/api/v1/namespaces/default"] {
            let is_ready = async || send(plane.request(Method::GET, path)).await.map(|_| true);
            plane.api_server.until("kube-apiserver is ready", is_ready).await?;
        }
        Ok(plane)
    }

    /// Starts the scheduler with its default plugins and the given `percentageOfNodesToScore`.
    pub(super) fn start_scheduler(&self, percentage: u32) -> anyhow::Result<Daemon> {
        let cluster = json!({
            "server": format!("https://127.0.0.1:{API_SERVER_PORT}"),
            "certificate-authority": path(&self.data, "tls.crt"),
        });
        let kubeconfig = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{ "name": "bench", "cluster": cluster }],
            "users": [{ "name": "bench", "user": { "token": self.token } }],
            "contexts": [{ "name": "bench", "context": { "cluster": "bench", "user": "bench" } }],
            "current-context": "bench",
        });
        let kubeconfig_path = path(&self.data, "kubeconfig");
        let config_path = path(&self.data, "scheduler.json");
        let config = json!({
            "apiVersion": "kubescheduler.config.k8s.io/v1",
            "kind": "KubeSchedulerConfiguration",
            "clientConnection": { "kubeconfig": kubeconfig_path, "qps": SCHEDULER_QPS, "burst": SCHEDULER_QPS },
            "leaderElection": { "leaderElect": false },
            "percentageOfNodesToScore": percentage,
        });
        fs::write(&kubeconfig_path, kubeconfig.to_string())?;
        fs::write(&config_path, config.to_string())?;
        let arguments =
            [format!("--config={config_path}"), "--authorization-always-allow-paths=/metrics".to_owned()];
        start_server(&self.data, "kube-scheduler", SCHEDULER_PORT, &arguments)
    }

    /// Returns the PIDs of etcd and the API server.
    pub(super) fn processes(&self) -> Vec<u32> {
        [self.etcd.processes(), vec![self.api_server.pid()]].concat()
    }

    /// Returns an authenticated request to the API server.
    pub(super) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let request = self.http.request(method, format!("https://127.0.0.1:{API_SERVER_PORT}{path}"));
        request.bearer_auth(&self.token).header("content-type", "application/json")
    }

    /// Returns the scheduler's metrics in the Prometheus text format.
    pub(super) async fn scheduler_metrics(&self) -> anyhow::Result<String> {
        send(self.http.get(format!("https://127.0.0.1:{SCHEDULER_PORT}/metrics"))).await
    }
}

fn path(data: &TempDir, file: &str) -> String {
    data.path().join(file).display().to_string()
}

fn start_server(data: &TempDir, program: &str, port: u16, arguments: &[String]) -> anyhow::Result<Daemon> {
    let command = [
        program.to_owned(),
        "--bind-address=127.0.0.1".to_owned(),
        format!("--secure-port={port}"),
        format!("--tls-cert-file={}", path(data, "tls.crt")),
        format!("--tls-private-key-file={}", path(data, "tls.key")),
    ];
    Daemon::start(&[&command, arguments].concat(), data.path().join(format!("{program}.log")))
}
