//! Runs one Compose file under Docker Compose and under Barque, and compares what the containers observe.

use chaos_tests::command_line::{self, text};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime};
use std::fs;
use std::process::{Command, Output};
use tempfile::TempDir;

/// The image declares the volume `/image`. Each service except `web` appends a line to a file when it starts.
const FILE: &str = r#"
x-base: &base {image: "${IMAGE}", init: true, volumes: ["starts:/starts"]}
services:
  db:
    <<: *base
    restart: always
    hostname: mq
    pids_limit: 40
    environment: [VERSION]
    volumes: [/anonymous, "starts:/starts", "./conf:/conf", "${HOST_DIRECTORY}:/host"]
    command:
      - echo >> /starts/db; rm -f /crash /ready; (sleep 6; touch /ready) &
        until [ -e /crash ]; do sleep 0.2; done; exit 3
  once:
    <<: *base
    command: [echo >> /starts/once]
  retried:
    <<: *base
    restart: on-failure:2
    command: [echo >> /starts/retried; exit 1]
  sick:
    <<: *base
    restart: always
    healthcheck: {test: [CMD, "false"], interval: 5s, retries: 1}
    command: [echo >> /starts/sick; sleep 1000]
  web:
    <<: *base
    ports: ["127.0.0.1:${PORTS}:81-86"]
    command: ["echo served > /index.html; for port in 81 82 83 84 85 86; do httpd -p $$port -h /; done; sleep 1000"]
volumes: {starts: }
"#;

const EXPECTED: &str = "\
host name: mq
pids: 40
exit code of exec: Some(7)
after a crash: anonymous/kept conf/kept host/kept image/kept layer/kept starts/kept
after a recreation: anonymous/kept conf/kept host/kept image/kept starts/kept
files: container two
one-off task: conf/kept host/kept starts/kept set Some(5)
runs after stop: false
after a restart: anonymous/kept conf/kept host/kept image/kept starts/kept
starts: once 1 retried 3 sick 1";

/// Prints the paths that have kept the file `kept`.
const SURVIVORS: &str = "cd /; echo */kept";

/// A copy of the project, and the tool that runs it. It is deleted on drop.
struct Project<'a> {
    /// `None` selects Docker Compose.
    installation: Option<&'a Installation>,
    directory: TempDir,
    name: String,
    image: String,
    first_port: u16,
    version: u32,
}

impl<'a> Project<'a> {
    fn new(installation: Option<&'a Installation>, image: String, first_port: u16) -> Self {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir_all(directory.path().join("project/conf")).unwrap();
        fs::create_dir(directory.path().join("host")).unwrap();

        let project = Self {
            installation,
            directory,
            name: format!("same{first_port}"),
            image,
            first_port,
            version: 1,
        };
        project.write("compose.yaml", FILE);
        project.write("conf/edited", "local\n");
        project.write("conf/updated", "one\n");
        project
    }

    fn write(&self, path: &str, content: &str) {
        fs::write(self.directory.path().join("project").join(path), content).unwrap();
    }

    fn output(&self, arguments: &[&str]) -> Output {
        let mut command =
            self.installation.map_or_else(|| Command::new("docker-compose"), command_line::command);
        command.args(self.installation.map(|_| "compose")).args(["-p", &self.name]).args(arguments);
        command.current_dir(self.directory.path().join("project"));

        command.env("IMAGE", &self.image).env("VERSION", self.version.to_string());
        command.env("HOST_DIRECTORY", self.directory.path().join("host"));
        command.env("PORTS", format!("{}-{}", self.first_port, self.first_port + 5));
        command.output_with_timeout().unwrap()
    }

    #[track_caller]
    fn run(&self, arguments: &[&str]) -> String {
        let output = self.output(arguments);
        assert!(
            output.status.success(),
            "{} {arguments:?}: {}",
            self.name,
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8(output.stdout).unwrap().split_whitespace().collect::<Vec<_>>().join(" ")
    }

    #[track_caller]
    fn shell(&self, script: &str) -> String {
        self.run(&["exec", "-T", "db", "sh", "-c", script])
    }

    #[track_caller]
    fn wait_for(&self, condition: &str) {
        let is_met = || self.output(&["exec", "-T", "db", "sh", "-c", condition]).status.success();
        assert!(wait::blocking(TIMEOUT, is_met), "{}: {condition}: {}", self.name, self.run(&["ps"]));
    }

    /// Returns what the containers observe after each event.
    fn observe(&mut self) -> String {
        let mut lines = Vec::new();

        self.run(&["up", "-d"]);
        self.wait_for("[ -e /ready ]");
        assert!(wait::blocking(TIMEOUT, || self.run(&["ps"]).contains("unhealthy")), "{}", self.run(&["ps"]));
        lines.push(format!("host name: {}", self.shell("hostname")));
        lines.push(format!("pids: {}", self.shell("cd /sys/fs/cgroup; cat pids.max || cat pids/pids.max")));
        lines.push(format!(
            "exit code of exec: {:?}",
            self.output(&["exec", "-T", "db", "sh", "-c", "exit 7"]).status.code()
        ));

        for port in self.first_port..self.first_port + 6 {
            let url = format!("http://127.0.0.1:{port}/");
            let get = || {
                Command::new("busybox")
                    .args(["wget", "-Y", "off", "-qO-", &url])
                    .output_with_timeout()
                    .unwrap()
            };
            assert!(wait::blocking(TIMEOUT, || get().stdout == b"served\n"), "{url}");
        }

        self.shell(
            "mkdir /layer; for it in anonymous conf host image layer starts; do touch /$it/kept; done",
        );
        self.shell("echo container > /conf/edited; rm /ready; touch /crash");
        self.wait_for("[ $(wc -l < /starts/db) = 2 ]");
        lines.push(format!("after a crash: {}", self.shell(SURVIVORS)));

        self.version = 2;
        self.write("conf/updated", "two\n");
        self.run(&["up", "-d", "db"]);
        self.wait_for("[ $VERSION = 2 ]");
        lines.push(format!("after a recreation: {}", self.shell(SURVIVORS)));
        lines.push(format!("files: {}", self.shell("cat /conf/edited /conf/updated")));

        let script = format!("{SURVIVORS}; echo $EXTRA; exit 5");
        let one_off = self.output(&["run", "--rm", "-T", "-e", "EXTRA=set", "db", &script]);
        let seen = String::from_utf8(one_off.stdout).unwrap().replace('\n', " ");
        lines.push(format!("one-off task: {seen}{:?}", one_off.status.code()));

        self.run(&["stop", "db"]);
        lines.push(format!(
            "runs after stop: {}",
            self.output(&["exec", "-T", "db", "true"]).status.success()
        ));
        self.run(&["start", "db"]);
        self.wait_for("[ $(wc -l < /starts/db) = 4 ]");
        self.run(&["restart", "db"]);
        self.wait_for("[ $(wc -l < /starts/db) = 5 ]");
        lines.push(format!("after a restart: {}", self.shell(SURVIVORS)));
        lines.push(format!(
            "starts: {}",
            self.shell("cd /starts; for it in once retried sick; do echo $it $(wc -l < $it); done")
        ));
        lines.join("\n")
    }
}

impl Drop for Project<'_> {
    fn drop(&mut self) {
        // Barque's resources end with the installation.
        if self.installation.is_none() {
            self.output(&["down", "--volumes", "--rmi", "all"]);
        }
    }
}

/// Imports an image with busybox into Docker.
fn import_image(name: &str) {
    let root = tempfile::tempdir().unwrap();
    let script = format!(
        r#"mkdir bin image && cp "$(command -v busybox)" bin/ &&
        for it in $(busybox --list); do [ -e "bin/$it" ] || ln -s busybox "bin/$it"; done &&
        tar -c . | docker import -c 'VOLUME /image' -c 'ENV PATH=/bin' -c 'ENTRYPOINT ["sh", "-c"]' - {name}"#
    );
    let output = Command::new("sh").args(["-c", &script]).current_dir(&root).output_with_timeout().unwrap();
    assert!(output.status.success(), "{output:?}");
}

async fn compare(runtime: Runtime) {
    require(&[Need::Root, Need::Docker, Need::Compose, Need::Programs(&["busybox"])]);

    let installation = Installation::start(Options { masters: 1, agents: 2, ..Options::new(runtime) }).await;
    let first_port = installation.ports().extra(0);
    let image = format!("compose-differential:{first_port}");
    import_image(&image);

    let mut docker = Project::new(None, image.clone(), first_port + 6);
    let pushed = text(&installation, &["image", "push", &image]).trim().to_owned();
    let mut barque = Project::new(Some(&installation), pushed, first_port);

    let (expected, actual) = std::thread::scope(|scope| {
        let reference = scope.spawn(|| docker.observe());
        let actual = barque.observe();
        (reference.join().unwrap(), actual)
    });
    assert_eq!(actual, expected);

    assert_eq!(expected, EXPECTED, "the scenario no longer shows what it was written for");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root and Docker Compose"]
async fn keeps_what_docker_compose_keeps() {
    compare(Runtime::Oci).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn keeps_what_docker_compose_keeps_on_the_docker_runtime() {
    compare(Runtime::Docker).await;
}
