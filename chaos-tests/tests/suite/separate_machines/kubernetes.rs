//! A Helm chart on a Kubernetes cluster, as its operator and a client outside the installation see it.

use super::routine::install;
use super::site::{AGENTS, Site};
use super::stable_address::{Outsider, SITE_ADDRESS, holder};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::machines::SHARED_DIR;
use chaos_tests::need::{Need, require};
use chaos_tests::{kubernetes, report, wait};
use std::process::Command;
use std::time::{Duration, Instant};

const PODS: &str = "notes-0 notes-1 notes-2";
/// A node that has lost its instance takes minutes to return.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(10 * 60);

/// The installation, and the workstation `client` of its operator.
struct Scenario {
    site: Site,
    /// The names of the nodes, which must never change.
    nodes: String,
}

/// Prints the failed requests of each phase.
#[test]
#[ignore = "full/kubernetes-faults: runs Kubernetes"]
fn chart_keeps_its_data_through_a_restart_a_lost_zone_and_an_upgrade() {
    require(&[Need::AwsClients, Need::Programs(&["kubectl", "helm", "openssl", "micromamba"])]);

    let mut scenario = Scenario::start();
    scenario.create_cluster();
    scenario.install_chart();
    scenario.check_roles();
    scenario.check_routing();
    scenario.check_warnings();

    let mut client = Outsider::start_client(&scenario.site);
    scenario.run("kubectl rollout restart statefulset/notes; kubectl rollout status statefulset/notes");
    assert_eq!(scenario.end_phase(&mut client, "rolling restart of the pods"), 0);

    scenario.restart_node();
    scenario.end_phase(&mut client, "crash of a node's task");

    let rebooted = scenario.host_of("notes-1");
    scenario.site.machine_mut(&rebooted).reboot();
    scenario.end_phase(&mut client, "reboot of a node's host");

    scenario.lose_zone(&mut client);
    assert_eq!(scenario.end_phase(&mut client, "return of that zone"), 0);

    scenario.upgrade();
    assert_eq!(scenario.end_phase(&mut client, "upgrade to 1.34"), 0);

    scenario.restore_volume();
    scenario.end_phase(&mut client, "restore of a node's disk");

    drop(client);
    scenario.delete_cluster();
}

impl Scenario {
    fn start() -> Self {
        let archives = kubernetes::archives();
        let site = install(3, 3);

        let chart = concat!(env!("CARGO_MANIFEST_DIR"), "/charts/notes");
        let copy = format!("cp -r '{}' images; cp -rL '{chart}' $(which kubectl helm) .", archives.display());
        let copied =
            Command::new("sh").args(["-ec", &copy]).current_dir(site.shared_dir()).output_with_timeout();
        assert!(copied.as_ref().unwrap().status.success(), "{copied:?}");

        for agent in AGENTS {
            site[agent].run(&format!(
                "sed -i -e '1i tasks.kubernetes_nodes = true' -e '1i ingress_extra_addresses = [\"{SITE_ADDRESS}\"]' /etc/barque/agent.toml
                systemctl restart barque-agent
                barque keepalived config --ingress {SITE_ADDRESS} > /etc/keepalived/keepalived.conf
                systemctl restart keepalived"
            ));
        }
        site["master-1"].run(&format!(
            "head -c 32 /dev/urandom | base64 > backup.key; install -d -o barque -m 700 {SHARED_DIR}/barque
            barque config set backup.to={SHARED_DIR}/barque backup.key_file=backup.key
            barque user create outside; barque policy attach outside AdministratorAccess
            barque authority operator outside --root --authority /etc/barque/authority.pem > {SHARED_DIR}/outside.pem"
        ));
        site["client"]
            .run(&format!("dpkg --install {}; cp {SHARED_DIR}/{{kubectl,helm}} /usr/bin", site.package));

        Self { site, nodes: String::new() }
    }

    fn script(script: &str) -> String {
        format!(
            "export BARQUE_ENDPOINT=https://10.0.1.10:7010,https://10.0.2.10:7010,https://10.0.3.10:7010
            export BARQUE_IDENTITY={SHARED_DIR}/outside.pem BARQUE_KUBERNETES_IMAGES={SHARED_DIR}/images
            cd {SHARED_DIR}
            {script}"
        )
    }

    /// Runs commands on the workstation, and prints and returns their output.
    #[track_caller]
    fn run(&self, script: &str) -> String {
        let output =
            self.site["client"].command(&Self::script(script)).output_within(RECOVERY_TIMEOUT).unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();

        report::print(&format!("$ {script}\n{text}"));
        assert!(output.status.success(), "{}", self.describe());
        text
    }

    #[track_caller]
    fn wait_until(&self, script: &str) -> String {
        let attempt = Self::script(&format!("trap '[ $? = 0 ] || sleep 2' EXIT\n{script}"));
        let mut result = Ok(String::new());

        wait::blocking(RECOVERY_TIMEOUT, || {
            result = self.site["client"].try_run(&attempt);
            result.is_ok()
        });
        result.unwrap_or_else(|failure| {
            panic!("timed out waiting for {script}\n{failure}\n{}", self.describe())
        })
    }

    fn describe(&self) -> String {
        let commands = "set +e; barque kubernetes show demo; barque task ls; barque lb ls
            kubectl --request-timeout 10s get nodes,pods,pv,ingress,events -A -o wide; true";
        self.site["client"].run(&Self::script(commands))
    }

    fn create_cluster(&mut self) {
        let started = Instant::now();
        self.run(
            "barque kubernetes create demo --version 1.33; [ $(kubectl get nodes | grep -c ' Ready ') = 2 ]",
        );
        report::figure("a cluster with two nodes, including the push of its images", started.elapsed());

        self.run(&format!("barque kubernetes show demo -o json > demo.json
            sed 's/\"desiredSize\": 2/\"desiredSize\": 3/' demo.json | barque kubernetes update demo --file - | grep 'https://{SITE_ADDRESS}:'"));
        self.nodes = self.run("kubectl get nodes -o name");
    }

    fn install_chart(&self) {
        let values = self.site.shared_dir().join("values.json");
        self.site.run_python("eks_application.py", &[&values.to_string_lossy()]);

        self.run("helm install notes ./notes --values values.json --wait --timeout 5m; kubectl get pods,pvc,ingress");
        self.write_data();
    }

    /// Gives each pod another file, and records its digest on the workstation.
    fn write_data(&self) {
        self.wait_until(&format!(
            "for pod in {PODS}; do
                kubectl exec $pod -c shell -- sh -c 'file=$(mktemp -p /data); head -c 1000000 /dev/urandom >$file; sync; sha256sum $file' >digest
                cat digest >>~/$pod.sums
            done"
        ));
    }

    /// Waits until everything has recovered, checks the data, and returns the phase's failed requests.
    fn end_phase(&self, client: &mut Outsider, phase: &str) -> u64 {
        let nodes = self.wait_until(&format!(
            "responses=$(for i in $(seq 30); do curl -sSf -m 2 http://{SITE_ADDRESS}/; done)
            for pod in {PODS}; do grep -q $pod <<<$responses; kubectl exec $pod -c shell -- true; done
            barque kubernetes ls -o json | grep -qF '\"issues\": []'
            kubectl get nodes -o name"
        ));
        assert_eq!(nodes, self.nodes);

        self.run(&format!(
            "for pod in {PODS}; do kubectl exec -i $pod -c shell -- sha256sum -c <~/$pod.sums; done"
        ));
        self.write_data();
        client.end_phase(&self.site, phase)
    }

    fn check_roles(&self) {
        self.wait_until(&format!(
            "curl -sSf http://{SITE_ADDRESS}/ | grep 'hello from notes-.*assumed-role/notes/'"
        ));

        let read = |account: &str| {
            self.run(&format!(
                "image=$(grep -oP '\"image\": \"\\K[^\"]+' values.json); python=$(grep -oP '\"python\": \"\\K[^\"]+' values.json)
                kubectl run {account} --image $image --restart Never --env AWS_DEFAULT_REGION=us-east-1 \
                    --overrides '{{\"spec\": {{\"serviceAccountName\": \"{account}\"}}}}' \
                    --command -- $python -c \"$(cat notes/server.py)\" --once
                kubectl wait pod/{account} --for 'jsonpath={{.status.containerStatuses[0].state.terminated.reason}}' --timeout 2m
                kubectl logs {account} --tail 2; kubectl delete pod {account}"
            ))
        };
        self.run(
            "for account in reader roleless impostor; do kubectl create serviceaccount $account; done
            kubectl annotate serviceaccount impostor eks.amazonaws.com/role-arn=$(grep -oP 'arn:[^\"]+role/notes' values.json)",
        );

        assert!(read("reader").contains("assumed-role/reader/"));
        assert!(read("roleless").contains("NoCredentialsError"));
        assert!(read("impostor").contains("AccessDenied"));
    }

    fn check_routing(&self) {
        let curl = format!("curl -sS --insecure --resolve notes.example.com:443:{SITE_ADDRESS}");
        self.wait_until(&format!(
            "{curl} -v https://notes.example.com/first/a 2>&1 | grep 'CN=notes.example.com'"
        ));
        self.wait_until(&format!(
            "for i in 1 2 3 4; do {curl} https://notes.example.com/first/a | grep notes-0; done"
        ));

        for url in ["https://notes.example.com/firstly".to_owned(), format!("http://{SITE_ADDRESS}/first")] {
            self.run(&format!("{curl} --include {url} | grep '^HTTP.* 404'"));
        }

        self.run(
            "kubectl expose service notes --name direct --type LoadBalancer --port 8081 --target-port 8080 --overrides \
                '{\"metadata\": {\"annotations\": {\"service.beta.kubernetes.io/aws-load-balancer-nlb-target-type\": \"ip\"}},
                \"spec\": {\"allocateLoadBalancerNodePorts\": false}}'",
        );
        self.wait_until(&format!("curl -sSf http://{SITE_ADDRESS}:8081/ | grep hello"));
    }

    fn check_warnings(&self) {
        self.run(
            "kubectl create -f - 2>&1 <<<'{\"apiVersion\": \"networking.k8s.io/v1\", \"kind\": \"NetworkPolicy\",
                \"metadata\": {\"name\": \"closed\"}, \"spec\": {\"podSelector\": {}}}' | grep 'Warning.*does not enforce'
            kubectl create ingress guarded --class alb --rule '/=notes:80' --annotation alb.ingress.kubernetes.io/auth-type=oidc",
        );
        self.wait_until("kubectl events --for ingress/guarded | grep 'Warning.*auth-type'");
    }

    fn node_of(&self, pod: &str) -> String {
        self.run(&format!("kubectl get pod {pod} -o 'jsonpath={{.spec.nodeName}}'"))
    }

    fn host_of(&self, pod: &str) -> String {
        self.run(&format!("barque task ls | grep {} | grep -o 'agent-.'", self.node_of(pod)))
            .trim()
            .to_owned()
    }

    fn restart_node(&self) {
        let node = self.node_of("notes-0");
        let task = self.run(&format!("barque task ls | grep {node} | cut -d' ' -f1"));
        self.run("kubectl exec notes-0 -c shell -- touch /tmp/old");

        let processes = format!("grep -ls {} /proc/[0-9]*/cgroup | cut -d/ -f3", task.trim());
        self.site[&self.host_of("notes-0")].run(&format!("kill -KILL $({processes}) || true"));
        self.wait_until("kubectl exec notes-0 -c shell -- test ! -e /tmp/old");
    }

    /// Cuts the power of the zone that holds the floating address, and restores it once the cluster works without it.
    fn lose_zone(&mut self, client: &mut Outsider) {
        let agent = holder(&self.site, AGENTS, SITE_ADDRESS);
        let hosts = [agent.to_owned(), agent.replace("agent", "master")];
        hosts.iter().for_each(|host| self.site.machine_mut(host).power_off());

        let started = Instant::now();
        self.wait_until(
            "kubectl --request-timeout 3s annotate --overwrite namespace default written=$RANDOM",
        );
        report::figure("the first write with kubectl after the loss of a zone", started.elapsed());

        self.wait_until("kubectl --request-timeout 5s get nodes | grep NotReady");
        client.end_phase(&self.site, "power loss of the zone that holds the address");
        hosts.iter().for_each(|host| self.site.machine_mut(host).power_on());
    }

    fn upgrade(&self) {
        self.run("! barque kubernetes update demo --version 1.35");
        self.run("barque kubernetes update demo --version 1.34; [ $(kubectl get nodes | grep -c ' Ready .*v1.34') = 3 ]");
    }

    fn restore_volume(&self) {
        let disk = self.run(&format!(
            "barque volume ls | grep -o 'barque-eks-.*-{}' | head -1",
            self.node_of("notes-2")
        ));
        let disk = disk.trim();

        self.run(&format!(
            "barque volume backup {disk}; kubectl exec notes-2 -c shell -- sh -c 'rm /data/*'; barque volume restore {disk}"
        ));
    }

    fn delete_cluster(&self) {
        self.run("barque kubernetes rm demo");

        // A copy of the cluster stops at its first step, and is then deleted like any failed creation.
        self.run(
            "barque kubernetes create copy --file demo.json --timeout 0 2>&1 | grep 'has not finished'
            barque kubernetes show copy | grep 'version *1.33'; barque kubernetes rm copy",
        );
        self.wait_until(
            "for noun in task service lb volume role security-group; do
                list=$(barque $noun ls); if grep -E 'eks-|k8s-' <<<$list; then exit 1; fi
            done
            ! grep demo ~/.kube/config",
        );
    }
}
