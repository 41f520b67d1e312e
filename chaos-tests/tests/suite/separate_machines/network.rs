//! Tests that hosts and `bridge` tasks reach the `awsvpc` tasks of other hosts.

use super::site::{Site, agent_token};
use chaos_tests::{binary, image};
use serde_json::json;

#[test]
#[ignore = "full/machines: slow"]
fn hosts_and_bridge_tasks_reach_remote_tasks() {
    let mut site = Site::new(binary::path());
    site.add("near", "10.0.1.10");
    site.add("far", "10.0.2.10");
    let near = &site["near"];
    let far = &site["far"];
    let token = agent_token(&near.run("barque init")).to_owned();
    near.run(&format!("barque join --zone near {token}"));
    far.run(&format!("barque join --zone far {token}"));
    let dir = tempfile::tempdir().unwrap();
    near.copy_in(&image::archive(dir.path()), "/var/tmp/image.tar");
    near.run("barque image load /var/tmp/image.tar; barque security-group create web");

    let refusal = near.try_run("barque image load /dev/null").unwrap_err();
    assert!(refusal.contains("archive"), "{refusal:?}");

    let run = |mode: &str, zone: &str, options: &str| {
        let container = json!({ "name": "main", "image": image::name(dir.path()), "memory": 32,
            "command": ["serve", "80", "1"] });
        let constraint =
            json!({ "type": "memberOf", "expression": format!("attribute:ecs.availability-zone == {zone}") });
        let definition = json!({ "family": mode, "networkMode": mode, "containerDefinitions": [container],
            "placementConstraints": [constraint] });
        near.run(&format!("echo '{definition}' > task.json; barque taskdef register task.json"));
        near.run(&format!(
            "barque service create {mode} --taskdef {mode} --healthy-after 0 --wait {options}"
        ));
        site.json("near", &format!("task ls --service {mode}"))["tasks"][0]["task"].take()
    };
    let server = run("awsvpc", "far", "--security-group web");
    let client = run("bridge", "near", "");
    let address = server["interface"]["address"].as_str().unwrap();
    let from_host = format!("curl -sSf --max-time 2 http://{address}/ | grep hello");
    let from_task = format!("barque exec {} -- {} reach {address} 80", client["id"], image::PROGRAM);

    near.run("barque security-group allow web tcp:80 --from 10.178.0.0/16");
    near.wait_until(&from_host);
    far.wait_until(&from_host);
    near.wait_until(&format!("{from_task} | grep reached"));

    near.run("barque security-group revoke web tcp:80 --from 10.178.0.0/16");
    near.wait_until(&format!("{from_task} | grep silence"));
    near.try_run(&from_host).unwrap_err();
}

#[test]
#[ignore = "ci: needs root and mmdebstrap"]
fn load_balancer_has_a_node_on_each_machine() {
    let mut site = Site::new(binary::path());
    site.add("near", "10.0.1.10");
    site.add("far", "10.0.2.10");
    let near = &site["near"];
    let far = &site["far"];
    let token = agent_token(&near.run("barque init")).to_owned();
    near.run(&format!("barque join --zone near {token}"));
    far.run(&format!("barque join --zone far {token}"));
    let dir = tempfile::tempdir().unwrap();
    near.copy_in(&image::archive(dir.path()), "/var/tmp/image.tar");
    near.run("barque image load /var/tmp/image.tar");
    // Each version runs on only one machine, so the other one's node reaches it through the overlay network.
    let register = |version: &str, zone: &str| {
        let container = json!({ "name": "main", "image": image::name(dir.path()), "memory": 32,
            "command": ["web", "8080", version], "portMappings": [{ "containerPort": 8080 }] });
        let constraint =
            json!({ "type": "memberOf", "expression": format!("attribute:ecs.availability-zone == {zone}") });
        let definition = json!({ "family": "web", "networkMode": "awsvpc", "containerDefinitions": [container],
            "placementConstraints": [constraint] });
        near.run(&format!("echo '{definition}' > task.json; barque taskdef register task.json"));
    };
    let fetch = |node: &str| format!("curl -sSf --max-time 20 http://{}/", site[node].address());
    let wait_for_version = |version: &str| {
        for (client, node) in [(near, "far"), (far, "near")] {
            client.wait_until(&format!("{} | grep 'version {version}'", fetch(node)));
        }
    };
    register("1", "far");
    near.run("barque service create web --taskdef web --publish 80:8080 --healthy-after 0 --wait");
    wait_for_version("1");

    let round = format!("{} && {} || echo failed; echo", fetch("near"), fetch("far"));
    let load = format!("until [ -e /var/tmp/stop ]; do {round}; sleep 0.05; done > /var/tmp/responses");
    far.run(&format!("systemd-run --unit load sh -c '{load}'"));
    far.wait_until("grep 'version 1' /var/tmp/responses");
    register("2", "near");
    near.run("barque service update web --taskdef web --wait");
    wait_for_version("2");
    far.wait_until("! pgrep --full '^/guest web'");
    far.run("systemctl restart barque-agent");
    wait_for_version("2");
    far.wait_until("touch /var/tmp/stop; ! systemctl is-active load");
    let responses = far.run("sort /var/tmp/responses | uniq --count");
    assert!(responses.contains("version 2") && !responses.contains("failed"), "{responses}");

    near.run("barque service create other --taskdef web --publish 22:8080");
    near.wait_until("barque lb show other | grep 'port 22 is reserved'");
}
