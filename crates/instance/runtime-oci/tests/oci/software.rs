//! Runs nginx and PostgreSQL from Debian's packages, set up as their official images are. The tests need root.

mod image;

use barque_image::ImageStore;
use barque_runtime::{
    ContainerId, ContainerSpec, LogQuery, LogSource, Mount, MountSource, NetworkMode, Protocol, Runtime,
    Volume, VolumeScope,
};
use serde_json::json;

use crate::world::*;
use image::DebianImage;

tests! { nginx_serves_without_root, postgresql_keeps_its_data_in_a_volume }

pub(crate) const NGINX: &str = "/usr/sbin/nginx";

fn postgresql_version() -> Option<String> {
    let versions = std::fs::read_dir("/usr/lib/postgresql").ok()?.flatten();
    let servers = versions.filter(|version| version.path().join("bin/initdb").exists());
    servers.filter_map(|version| version.file_name().into_string().ok()).max()
}

/// Waits for a log line that contains `text`.
async fn wait_for_log(world: &World, id: &ContainerId, source: LogSource, text: &str) {
    let mut log = world.runtime.logs(id, LogQuery { follow: true, ..LogQuery::default() }).await.unwrap();
    while let Some(line) = log.recv().await {
        if line.source == source && String::from_utf8_lossy(&line.bytes).contains(text) {
            return;
        }
    }
    panic!("{id} exited without writing {text:?}: {:#?}", world.text(id).await);
}

/// Checks that the main process has dropped root, stops it with the image's signal, and expects `message`.
async fn stop(world: &mut World, id: &ContainerId, message: &str) {
    let status = std::fs::read_to_string(format!("/proc/{}/status", world.pid(id).await)).unwrap();
    assert!(
        status.contains("Uid:\t999\t999\t999\t999") && status.contains("CapEff:\t0000000000000000"),
        "{status}"
    );
    world.runtime.stop_container(id).await.unwrap();
    assert_eq!(world.wait_for_exit(id).await, (0, false));
    wait_for_log(world, id, LogSource::Stderr, message).await;
}

/// Removes a large image from the store that all tests share, which outlives the test run.
fn remove_image(world: World, name: &str) {
    drop(world);
    ImageStore::open(images()).unwrap().remove(name).unwrap();
}

const NGINX_CONFIG: &str =
    "daemon off; pid /tmp/nginx.pid; error_log /var/log/nginx/error.log notice; events {}
http { access_log /var/log/nginx/access.log; sendfile on; server { listen 8080; root /srv; } }";

async fn nginx_serves_without_root() {
    let mut world = World::new().await;
    let entry_point = "#!/bin/sh\necho \"starting as $(id -un)\" > /dev/stdout\nexec \"$@\"\n";
    let config = json!({ "User": "nginx", "Entrypoint": ["/entrypoint.sh"], "Cmd": ["nginx"], "StopSignal": "SIGQUIT" });
    DebianImage::new("nginx")
        .binaries(&[NGINX])
        .file("entrypoint.sh", entry_point, 0o755)
        .file("etc/nginx/nginx.conf", NGINX_CONFIG, 0o644)
        .file("srv/index.html", "served by nginx", 0o644)
        .directory("var/lib/nginx", 0o1777)
        .link("var/log/nginx/access.log", "/dev/stdout")
        .link("var/log/nginx/error.log", "/dev/stderr")
        .load(&world, "nginx:test", &config);
    let task = world.task(NetworkMode::Bridge).await;
    let port_mappings = vec![port(8080, 0, Protocol::Tcp)];
    let spec = ContainerSpec { image: "nginx:test".into(), port_mappings, ..container(&task, "web", &[]) };
    let started = world.start_spec(&spec).await;
    wait_for_log(&world, &spec.id, LogSource::Stdout, "starting as nginx").await;
    wait_for_log(&world, &spec.id, LogSource::Stderr, "start worker process").await;
    assert_eq!(get(started.ports[0].host_port).await, "served by nginx");
    wait_for_log(&world, &spec.id, LogSource::Stdout, "\"GET / HTTP/1.0\" 200 15").await;
    stop(&mut world, &spec.id, "gracefully shutting down").await;
    remove_image(world, "nginx:test");
}

const POSTGRESQL_ENTRY_POINT: &str = r#"#!/bin/sh
set -e
if [ "$(id -u)" = 0 ]; then
    chown -R postgres:postgres "$PGDATA"
    chmod 700 "$PGDATA"
    exec setpriv --reuid=postgres --regid=postgres --init-groups "$0" "$@"
fi
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    initdb --auth=trust --no-sync
    echo 'host all all all trust' >> "$PGDATA/pg_hba.conf"
fi
exec "$@"
"#;

fn load_postgresql(world: &World, version: &str) {
    let directory = format!("/usr/lib/postgresql/{version}");
    let binaries = ["bin/postgres", "bin/initdb", "bin/psql", "lib/plpgsql.so", "lib/dict_snowball.so"];
    let binaries = binaries.map(|name| format!("{directory}/{name}"));
    let pam_module = format!("/lib/{}-linux-gnu/security/pam_permit.so", std::env::consts::ARCH);
    let pam_rules = ["auth", "account", "session"].map(|kind| format!("{kind} required {pam_module}\n"));
    let config = json!({
        "Entrypoint": ["/entrypoint.sh"], "Cmd": ["postgres", "-h", "0.0.0.0", "-c", "fsync=off"],
        "Env": [format!("PATH={directory}/bin:/usr/bin:/bin"), "PGDATA=/var/lib/postgresql/data", "TZ=UTC"],
        "Volumes": { "/var/lib/postgresql/data": {} }, "StopSignal": "SIGINT",
    });
    DebianImage::new("postgres")
        .binaries(&binaries.each_ref().map(String::as_str))
        .binaries(&["/bin/su", &pam_module, "/usr/bin/locale"])
        .copy(&format!("/usr/share/postgresql/{version}"))
        .copy("/usr/share/zoneinfo/UTC")
        .file("etc/pam.d/su", &pam_rules.concat(), 0o644)
        .file("entrypoint.sh", POSTGRESQL_ENTRY_POINT, 0o755)
        .directory("var/run/postgresql", 0o3777)
        .directory("var/lib/postgresql/data", 0o1777)
        .load(world, "postgres:test", &config);
}

/// The first task creates a table and queries it over the Unix socket. A second task finds the table in the
/// volume, and the host's `psql` queries it through the published port.
async fn postgresql_keeps_its_data_in_a_volume() {
    let version = postgresql_version().expect("PostgreSQL is installed");
    let mut world = World::new().await;
    let psql = format!("/usr/lib/postgresql/{version}/bin/psql");
    load_postgresql(&world, &version);
    for is_first in [true, false] {
        let scope = VolumeScope::Shared { autoprovision: true };
        let source = MountSource::Volume(Volume { name: "data".into(), scope, ..Volume::default() });
        let spec = ContainerSpec {
            image: "postgres:test".into(),
            mounts: vec![Mount {
                source,
                container_path: "/var/lib/postgresql/data".into(),
                read_only: false,
            }],
            port_mappings: vec![port(5432, 0, Protocol::Tcp)],
            ..container(&world.task(NetworkMode::Bridge).await, "db", &[])
        };
        let host_port = world.start_spec(&spec).await.ports[0].host_port.to_string();
        wait_for_log(&world, &spec.id, LogSource::Stderr, "ready to accept connections").await;
        if is_first {
            let create = format!("{psql} -Atc 'create table numbers as select generate_series(1, 100) as n'");
            let session = world.runtime.exec(&spec.id, command(&["su", "postgres", "-c", &create])).await;
            assert_eq!(finish(session.unwrap()).await, ("SELECT 100\n".into(), String::new(), 0));
        } else {
            let mut client = tokio::process::Command::new(&psql);
            client.args([
                "-h",
                "127.0.0.1",
                "-p",
                &host_port,
                "-U",
                "postgres",
                "-XAtc",
                "select sum(n) from numbers",
            ]);
            let output = client.output().await.unwrap();
            assert_eq!(output.stdout, b"5050\n", "{}", String::from_utf8_lossy(&output.stderr));
        }
        stop(&mut world, &spec.id, "received fast shutdown request").await;
    }
    remove_image(world, "postgres:test");
}
