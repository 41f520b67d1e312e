//! A Compose project on hosts that share no files.

use super::routine::install;
use chaos_tests::machines::SHARED_DIR;
use chaos_tests::need::{Need, require};

/// Each start appends a line to a host directory, an anonymous volume and a named one.
const FILE: &str = "services:
  db:
    image: IMAGE
    init: true
    restart: always
    volumes: [/srv/db:/host, /anonymous, named:/named]
    command: ['for it in host anonymous named; do echo >> /$$it/starts; done; sleep 1000']
volumes: {named: }";

#[test]
#[ignore = "full/machines: slow"]
fn service_keeps_its_data_when_its_tasks_are_replaced() {
    require(&[Need::AwsClients, Need::Programs(&["busybox"])]);

    let site = install(1, 2);
    let master = &site["master-1"];
    site.run_python("shell_image.py", &[site.shared_dir().join("shell.tar").to_str().unwrap(), "shell:1"]);
    let pushed = master.run(&format!("barque image push shell:1 --archive {SHARED_DIR}/shell.tar"));
    let file = FILE.replace("IMAGE", pushed.lines().last().unwrap());
    std::fs::write(site.shared_dir().join("compose.yaml"), file).unwrap();

    let compose = format!("barque compose -p shop -f {SHARED_DIR}/compose.yaml");
    for command in ["up", "restart", "stop", "start", "down", "up"] {
        master.run(&format!("{compose} {command}"));
    }

    let lines =
        master.run(&format!("{compose} exec -T db cat /host/starts /anonymous/starts /named/starts | wc -l"));
    assert_eq!(lines.trim(), "12");
}
