//! An agent whose only way to the master is tinyproxy.

use super::{boot, package};
use chaos_tests::image;
use chaos_tests::machines::Network;
use chaos_tests::need::{Need, require};
use std::fs;
use std::process::{Child, Stdio};

const PROXY: &str = "http://ann:s3cr%2Dt@10.0.0.1:3128";

/// tinyproxy on the network's switch.
struct Tinyproxy(Child);

impl Tinyproxy {
    fn start(network: &Network) -> Self {
        let config = network.shared_dir().join("tinyproxy.conf");
        fs::write(
            &config,
            "Listen 10.0.0.1\nPort 3128\nTimeout 600\nConnectPort 7010\nBasicAuth ann s3cr-t\n",
        )
        .unwrap();
        Self(
            network
                .command("tinyproxy")
                .args(["-d", "-c"])
                .arg(config)
                .stdout(Stdio::null())
                .spawn()
                .unwrap(),
        )
    }
}

impl Drop for Tinyproxy {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
#[ignore = "full/machines: slow"]
fn agent_works_through_proxy() {
    require(&[Need::Programs(&["tinyproxy"])]);

    let network = Network::start();
    package("deb", &network.shared_dir());
    let master = boot(&network, "master-1", "10.0.1.10");
    let agent = boot(&network, "agent-1", "10.0.1.20");
    network.partition(&[&master], &[&agent]);
    let proxy = Tinyproxy::start(&network);
    agent.wait_until("curl --silent --output /dev/null 10.0.0.1:3128");
    let output = master.run("barque init");
    let join = output.lines().map(str::trim).find(|line| line.starts_with("barque join barque-")).unwrap();

    for (variables, expected) in [
        (String::new(), "timed out"),
        (format!("HTTPS_PROXY={PROXY} NO_PROXY=10.0.0.0/16"), "timed out"),
        ("HTTPS_PROXY=10.0.0.1:3128".to_owned(), "proxy authorization required"),
        ("HTTPS_PROXY=http://ann:hunter2@10.0.0.1:3128".to_owned(), "proxy 10.0.0.1:3128"),
    ] {
        let output = agent.try_run(&format!("{variables} {join}")).unwrap_err();
        assert!(output.contains(expected) && !output.contains("hunter2"), "{variables}: {output}");
    }

    // The unit does not inherit the variable, so its session proves that `join` saved the proxy.
    agent.run(&format!("https_proxy={PROXY} {join}"));
    agent.run("barque doctor | grep '10.0.1.10:7010 responds'");

    // Loading an image and reading logs use streams on further connections.
    let _ = image::archive(&network.shared_dir());
    master.run("barque image load /mnt/shared/guest.tar.gz");
    master.run(&format!("barque run -d --image {} -- say tunnelled", image::name(&network.shared_dir())));
    master
        .wait_until("barque logs $(barque task ls --stopped | awk 'NR == 2 { print $1 }') | grep tunnelled");

    // The ECS agent's convention works too, and the agent recovers from an outage of the proxy.
    drop(proxy);
    agent.run(&format!(
        "sed -i /_proxy/d /etc/barque/agent.toml; mkdir /etc/ecs; echo HTTP_PROXY={PROXY} >/etc/ecs/ecs.config
         systemctl restart barque-agent"
    ));
    agent.wait_until("journalctl --unit barque-agent | grep 'proxy 10.0.0.1:3128: Connection refused'");
    let _proxy = Tinyproxy::start(&network);
    master.wait_until("barque image load /mnt/shared/guest.tar.gz");
    agent.run("barque doctor | grep '10.0.1.10:7010 responds'");
    assert!(!agent.run("journalctl").contains("s3cr"));
}
