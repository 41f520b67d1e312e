//! Takes unmodified Terraform stacks through their whole life on an installation, from a workstation outside it.

use super::site::{Site, agent_token, assert_followed};
use chaos_tests::machines::guide::Guide;
use chaos_tests::machines::{Machine, SHARED_DIR};
use chaos_tests::need::{self, Need, require};
use chaos_tests::{binary, image, report};
use std::path::Path;
use std::process::Command;
use std::time::Instant;

/// The pages whose command blocks these scenarios must all run.
pub(super) const PAGES: [&str; 1] = ["how-to/migrate-from-aws.md"];

const REGION: &str = "eu-west-1";
const ACCOUNT: &str = "111122223333";

/// Copies a file or a directory into the shared directory. Providers are large, so hard links are preferred.
fn share(site: &Site, source: &Path) {
    let copy = |flags| Command::new("cp").arg(flags).arg(source).arg(site.shared_dir()).output().unwrap();
    assert!(copy("-alLf").status.success() || copy("-aLf").status.success(), "{}", source.display());
}

/// Gives the machine `client` the CLI, Terraform, OpenTofu and the AWS providers.
pub(super) fn equip_workstation(site: &Site) {
    require(&[Need::Terraform]);
    for path in ["bin/terraform", "bin/tofu", "plugins"] {
        share(site, &need::terraform_dir().join(path));
    }
    let archive = image::archive_with_command(&site.shared_dir(), &["shop"]);
    std::fs::rename(archive, site.shared_dir().join("shop.tar")).unwrap();

    site["client"].run(&format!(
        r#"dpkg --install {}
        ln -s {SHARED_DIR}/terraform {SHARED_DIR}/tofu /usr/local/bin
        printf 'disable_checkpoint = true\nprovider_installation {{\n filesystem_mirror {{ path = "{SHARED_DIR}/plugins" }}\n}}\n' \
            | tee .terraformrc > .tofurc"#,
        site.package
    ));
    site["master-1"].run(&format!("barque context export > {SHARED_DIR}/context.toml"));
}

/// Connects the workstation to the installation, pushes the application, and returns the image's name on AWS.
fn push_application(site: &Site, account: &str, region: &str) -> String {
    let name = image::name(&site.shared_dir());
    site["client"].run(&format!(
        "barque context import production < {SHARED_DIR}/context.toml
        barque image push {name} --archive {SHARED_DIR}/shop.tar --as application:1"
    ));
    format!("{account}.dkr.ecr.{region}.amazonaws.com/application:1")
}

/// A configuration that has the variables `image`, `listener_port` and `release`, and serves the page of its release.
struct Stack<'a> {
    /// The directory, relative to `chaos-tests`.
    source: &'a str,
    /// `terraform` or `tofu`.
    program: &'a str,
    listener_port: u16,
}

impl Stack<'_> {
    fn name(&self) -> &str {
        self.source.rsplit('/').next().unwrap()
    }

    /// Runs Terraform with nothing but the variables of `barque env`, and reports its summary.
    fn run(&self, client: &Machine, arguments: &str) {
        let started = Instant::now();
        let Self { program, .. } = self;
        let name = self.name();
        let output = client.run(&format!(
            r#"eval "$(barque env)"; export TF_VAR_endpoint=$AWS_ENDPOINT_URL
            cd {SHARED_DIR}/stacks/{name}; {program} {arguments} -no-color"#
        ));

        let is_summary = |line: &&str| line.contains(" complete! ") || line.starts_with("No changes.");
        let summary = output.lines().find(is_summary).unwrap_or_default();
        report::print(&format!("{name}: {program} {arguments}: {summary} ({:.0?})", started.elapsed()));
    }

    /// Applies, updates and destroys the stack. `on_serving` runs when the first release serves.
    fn live(&self, site: &Site, image: &str, on_serving: impl FnOnce()) {
        let client = &site["client"];
        let name = self.name();
        let directory = site.shared_dir().join("stacks").join(name);
        std::fs::create_dir_all(&directory).unwrap();
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join(self.source).join(".");
        assert!(Command::new("cp").arg("-rL").arg(source).arg(&directory).status().unwrap().success());
        let variables = format!("image = \"{image}\"\nlistener_port = {}\n", self.listener_port);
        std::fs::write(directory.join("terraform.tfvars"), variables).unwrap();

        let request =
            format!("curl -sSf --max-time 10 http://{}:{}/", site["agent-1"].address(), self.listener_port);
        self.run(client, "init");
        self.run(client, "apply -auto-approve");
        client.wait_until(&format!("{request} | grep 'version 1'"));
        on_serving();
        self.run(client, "plan -detailed-exitcode");

        let round = format!("{request} || echo failed; sleep 0.1");
        let script = format!("while [ -e /run/{name} ]; do {round}; done > /run/{name}.log 2>&1");
        client.run(&format!("touch /run/{name}; systemd-run --unit {name} sh -c '{script}'"));
        self.run(client, "apply -auto-approve -var=release=2");
        client.wait_until(&format!("[ $(tail -n 20 /run/{name}.log | grep -c 'version 2') = 20 ]"));
        self.run(client, "plan -detailed-exitcode -var=release=2");
        client.wait_until(&format!("rm -f /run/{name}; ! systemctl is-active {name}"));

        let responses = client.run(&format!("cat /run/{name}.log"));
        let failures: Vec<_> = responses.lines().filter(|line| !line.contains("version ")).collect();
        assert_eq!(failures, [""; 0], "{name}");
        report::print(&format!(
            "{name}: none of {} requests failed during the update",
            responses.lines().count()
        ));

        self.run(client, "destroy -auto-approve -var=release=2");
    }
}

/// The installation test: the guide, and then the example stack, whose services use Fargate.
#[test]
#[ignore = "ci: needs root, mmdebstrap and Terraform"]
fn example_stack_runs_on_an_installation_from_the_guide() {
    let site = &mut Site::new(binary::path());
    let started = site.install_hosts(&Guide::read(&["how-to/install.md"]));
    equip_workstation(site);
    let image = push_application(site, "000000000000", "us-east-1");

    let stack = Stack { source: "../deploy/examples/terraform", program: "terraform", listener_port: 80 };
    stack.live(site, &image, || {
        report::figure("from six bare machines to a serving stack", started.elapsed())
    });
    site["client"].run("! barque cluster ls | grep shop");
}

/// Returns an installation of one master and two agents that has its own region and account.
fn install_in_other_region() -> Site {
    let mut site = Site::new(binary::path());
    site.add("master-1", "10.0.1.10");
    let tokens = site["master-1"].run(&format!("barque init --zone {REGION}a --account {ACCOUNT}"));

    // The first agent gets the region's first zone by default.
    for (number, options) in [(1, String::new()), (2, format!("--zone {REGION}b"))] {
        let host = format!("agent-{number}");
        site.add(&host, &format!("10.0.{number}.20"));
        site[&host].run(&format!("barque join {options} {}", agent_token(&tokens)));
    }
    site["master-1"].run(&format!("barque instance ls | grep agent-1 | grep {REGION}a"));
    site["master-1"].try_run("barque init --region us-east-1").unwrap_err();

    site.add_client("client", "10.0.9.10");
    equip_workstation(&site);
    site
}

/// The stacks use the AWS providers 6, 5 and 4, in this order.
#[test]
#[ignore = "full/clients: slow"]
fn module_style_stacks_run_with_their_defaults() {
    let site = &install_in_other_region();
    let image = &push_application(site, ACCOUNT, REGION);
    let stacks = [
        Stack { source: "terraform/modules/service-connect", program: "terraform", listener_port: 81 },
        Stack { source: "terraform/modules/observed-app", program: "tofu", listener_port: 82 },
        Stack { source: "terraform/modules/mixed-cluster", program: "terraform", listener_port: 83 },
    ];

    std::thread::scope(|scope| {
        for stack in &stacks {
            scope.spawn(move || {
                stack.live(site, image, || _ = site["client"].run("barque recorded | grep 'is scanned'"))
            });
        }
    });
    site["client"].run("barque recorded -o json | grep -F '\"settings\": []'");
}

#[test]
#[ignore = "full/machines: slow"]
fn migration_guide_moves_a_stack() {
    let site = &install_in_other_region();
    let client = &site["client"];
    let guide = Guide::read(&PAGES);
    share(site, &Path::new(env!("CARGO_MANIFEST_DIR")).join("terraform/migration/main.tf"));
    client.run(&format!(
        "cp {SHARED_DIR}/main.tf {SHARED_DIR}/context.toml .; cp {SHARED_DIR}/shop.tar web.tar"
    ));

    guide.step("Rehearse on one host", 1).with("REGION", REGION).with("ACCOUNT", ACCOUNT).run(client);
    guide.step("Rehearse on one host", 2).run(client);
    let recorded = guide.step("Rehearse on one host", 3).run(client);
    assert!(recorded.contains("No image is scanned"), "{recorded}");
    guide.step("Rehearse on one host", 4).run(client);

    guide.step("Connect to the installation", 1).run(client);
    guide.step("Copy the images", 1).with("IMAGE", &image::name(&site.shared_dir())).run(client);
    guide.step("Apply the stack", 1).run(client);
    client.wait_until("barque service show web --cluster shop | grep '1 running'");

    // The other server logs each request line, and reports that the bucket exists.
    client.run(
        r#"echo 'data "aws_s3_bucket" "elsewhere" { bucket = "assets" }' > bucket.tf
        echo 'sed "/^\r$/q" >> /run/s3.log; printf "HTTP/1.0 200 OK\r\nx-amz-bucket-region: eu-west-1\r\n\r\n"' > /run/s3.sh
        systemd-run systemd-socket-activate --listen 127.0.0.1:9000 --accept --inetd sh /run/s3.sh"#,
    );
    client.wait_until("curl -sSf http://127.0.0.1:9000/");
    guide
        .step("Keep other services elsewhere", 1)
        .with("OTHER_ENDPOINT", "http://127.0.0.1:9000")
        .run(client);
    client.run("grep 'HEAD /assets' /run/s3.log");

    assert_followed(&guide, &PAGES);
}
