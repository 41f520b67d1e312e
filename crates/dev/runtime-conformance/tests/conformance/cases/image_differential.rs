//! Differential tests of image handling: `oci` and the Docker Engine pull the same images, and must select
//! the same manifests and present the same files. Each expected difference is explained in
//! `deploy/docs/reference/docker-differences.md`.

mod layers;
mod repository;

use std::collections::BTreeSet;
use std::sync::Arc;

use barque_runtime::{ContainerSpec, Mount, MountSource, NetworkMode, PullBehavior, Volume};
use barque_runtime_docker::{DockerConfig, DockerRuntime};
use serde_json::{Value, json};

use crate::backend::tool;
use crate::case::cases;
use crate::fixture::{Fixture, exited};
use layers::Layer;
use repository::{Compress, DOCKER, OCI, Repository, gzip, gzip_members, zstd, zstd_frames};

cases! {
    "files from layers and in volumes are the same as on Docker" => DockerImages, files;
    "the same manifest is selected from an index as on Docker" => DockerImages, platforms;
    "the same layers are rejected as on Docker" => DockerImages, rejected_layers;
}

const LISTER: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/conformance/cases/image_differential/list.c");
/// The host's architecture, its baseline variant and a later variant.
const HOST: [&str; 3] =
    if cfg!(target_arch = "aarch64") { ["arm64", "v8", "v9"] } else { ["amd64", "v1", "v4"] };

/// Volume mount points that the image populates with the same files as `/t/layer`.
const VOLUMES: [&str; 2] = ["/t/anonymous", "/t/named"];
/// Paths in a volume where `oci` and Docker are expected to differ: non-empty directories (modification
/// time), device nodes (skipped by `oci`) and hard-linked symbolic links (link count).
const DIFFERENT_IN_VOLUMES: [&str; 8] =
    ["", "/closed", "/shared", "/sticky", "/block", "/null", "/link", "/link-hard"];

/// Returns a fixture on the Docker Engine, and the directory that it uses.
async fn docker(oci: &Fixture) -> (Fixture, tempfile::TempDir) {
    let directory = tempfile::tempdir().expect("create a directory");
    let config = DockerConfig {
        owner: format!("images-{}", oci.task.0),
        log_dir: directory.path().to_owned(),
        image_dir: directory.path().join("images"),
        ..DockerConfig::default()
    };
    let runtime = Arc::new(DockerRuntime::connect(config).await.expect("connect to the Docker Engine"));
    let backend = Arc::clone(&oci.backend);
    let host = oci.host.clone();
    let task = oci.task.clone();
    (Fixture { backend, runtime, host, task }, directory)
}

/// Returns an image configuration that is unique to this run, so that concurrent runs do not share images.
fn config(fixture: &Fixture, name: &str) -> Value {
    json!({ "os": "linux", "architecture": HOST[0], "author": format!("{name} {}", fixture.task.0) })
}

fn file_layers(lister: &[u8]) -> Vec<(Vec<u8>, Compress)> {
    let large = "--owner=:3000000 --group=:4000000";
    let sparse = |version| format!("--format=posix --sparse --sparse-version={version} {large}");
    let [lower, upper] = layers::overlapping();
    let links = ["2 777 0 t/link-to-volume /t/linked", "0 644 7 t/linked/file text"];
    vec![
        (layers::lister(lister), gzip),
        (layers::metadata("t/layer"), <[u8]>::to_vec),
        (layers::metadata("t/anonymous"), gzip_members),
        (layers::metadata("t/named"), zstd_frames),
        (layers::from_gnu_tar("v7", "--format=v7"), zstd),
        (layers::from_gnu_tar("ustar", "--format=ustar"), gzip),
        (layers::from_gnu_tar("gnu", &format!("--format=gnu {large}")), gzip),
        (layers::from_gnu_tar("pax-0.0", &sparse("0.0")), gzip),
        (layers::from_gnu_tar("pax-0.1", &sparse("0.1")), gzip),
        (layers::from_gnu_tar("pax-1.0", &(sparse("1.0") + " --pax-option=comment=global")), gzip),
        (Layer::new().finish(), gzip),
        (lower, gzip),
        (upper, gzip),
        (layers::unpadded(), gzip),
        (Layer::new().add(&links).finish(), gzip),
        (Layer::new().finish(), gzip),
    ]
}

async fn files(oci: Fixture) {
    let lister = tool::compile(LISTER);
    let mut config = config(&oci, "files");
    config["config"] = json!({ "Entrypoint": ["/list"], "User": "1000",
        "Volumes": { "/t/anonymous/": {}, "/t/absent": {}, "/t/link-to-volume": {} } });
    let mut repository = Repository::default();
    let mut layers = file_layers(&lister);
    let image = repository.image(&OCI, config.clone(), &layers);
    repository.tag("zstd", &image);
    // Docker supports zstd only from version 23.
    for (layer, compress) in &mut layers {
        if compress(layer).windows(4).take(16).any(|magic| magic == b"\x28\xb5\x2f\xfd") {
            *compress = gzip;
        }
    }
    let image = repository.image(&OCI, config, &layers);
    repository.tag("gzip", &image);
    let registry = repository.serve().await;
    let (docker, _directory) = docker(&oci).await;
    let for_oci = registry.tagged("zstd");
    let for_docker = registry.tagged("gzip");
    let (ours, theirs) = tokio::join!(list(&oci, &for_oci), list(&docker, &for_docker));
    assert!(ours.contains("CapEff:\t000000000000000a") && ours.len() > 400, "{ours:#?}");
    let is_documented = |line: &&String| {
        let path = line.split(' ').next().unwrap_or_default();
        let in_volume = VOLUMES.iter().find_map(|volume| path.strip_prefix(volume));
        in_volume.is_some_and(|name| DIFFERENT_IN_VOLUMES.contains(&name))
    };
    let only = |these: &BTreeSet<String>, others| -> Vec<String> {
        these.difference(others).filter(|line| !is_documented(line)).cloned().collect()
    };
    let only_ours = only(&ours, &theirs);
    let only_theirs = only(&theirs, &ours);
    assert!(only_ours.is_empty() && only_theirs.is_empty(), "oci: {only_ours:#?}\ndocker: {only_theirs:#?}");
    // The paths excluded above must still match the image, except for device nodes.
    let below = |directory| ours.iter().filter_map(move |line| line.strip_prefix(directory));
    let in_image: Vec<&str> = below("/t/layer").filter(|line| !line.contains(" device=")).collect();
    for volume in VOLUMES {
        assert_eq!(below(volume).collect::<Vec<_>>(), in_image, "{volume}");
    }
}

/// Runs an image and returns its file listing.
async fn list(fixture: &Fixture, image: &str) -> BTreeSet<String> {
    fixture.runtime.pull(image, PullBehavior::Always, None).await.expect("pull the image");
    fixture.runtime.create_sandbox(&fixture.sandbox(NetworkMode::None)).await.expect("create the sandbox");
    let source = MountSource::Volume(Volume { name: "named".to_owned(), ..Volume::default() });
    let mounts = vec![Mount { source, container_path: "/t/named".to_owned(), read_only: true }];
    let spec = ContainerSpec { image: image.to_owned(), mounts, ..fixture.spec("app", &["/t"]) };
    let (status, output) = fixture.output_of(&spec).await;
    fixture.runtime.remove_sandbox(&fixture.task).await.expect("remove the sandbox");
    fixture.runtime.remove_image(image).await.expect("remove the image");
    assert_eq!(status, exited(0), "{output}");
    output.lines().map(str::to_owned).collect()
}

/// Pulls and removes an image, and returns its ID.
async fn pulled_id(fixture: &Fixture, image: &str) -> Result<String, String> {
    let pulled =
        fixture.runtime.pull(image, PullBehavior::Always, None).await.map_err(|error| error.to_string())?;
    fixture.runtime.remove_image(image).await.expect("remove the image");
    Ok(pulled.image_id)
}

async fn platforms(oci: Fixture) {
    let [host, baseline, later] = HOST;
    let platform = |architecture: &str, variant: &str| json!({ "os": "linux", "architecture": architecture, "variant": variant });
    let plain = json!({ "os": "linux", "architecture": host });
    let foreign = platform("s390x", "");
    let attestation = json!({ "os": "unknown", "architecture": "unknown" });
    let windows = json!({ "os": "windows", "architecture": host });
    let indexes = [
        (&DOCKER, vec![foreign.clone(), windows.clone(), plain.clone(), plain.clone()]),
        (&OCI, vec![attestation.clone(), platform(later, ""), plain.clone()]),
        (&OCI, vec![platform(host, later), plain]),
        (&DOCKER, vec![platform(host, later), platform(host, ""), foreign.clone()]),
        (&OCI, vec![foreign.clone(), platform(host, baseline)]),
        (&OCI, vec![foreign.clone(), platform(std::env::consts::ARCH, "")]),
        (&OCI, vec![foreign, windows, attestation]),
    ];
    let mut repository = Repository::default();
    for (number, (format, platforms)) in indexes.iter().enumerate() {
        let manifest = |(position, platform): (usize, &Value)| {
            let config = config(&oci, &format!("{number} {position}"));
            let mut descriptor = repository.image(format, config, &[(Layer::new().finish(), gzip)]);
            descriptor["platform"] = platform.clone();
            descriptor
        };
        let manifests: Vec<Value> = platforms.iter().enumerate().map(manifest).collect();
        let index = repository.index(format, &manifests);
        repository.tag(&number.to_string(), &index);
    }
    let registry = repository.serve().await;
    let (docker, _directory) = docker(&oci).await;
    for (number, (_, platforms)) in indexes.iter().enumerate() {
        let image = registry.tagged(&number.to_string());
        let (ours, theirs) = tokio::join!(pulled_id(&oci, &image), pulled_id(&docker, &image));
        if number + 1 < indexes.len() {
            assert!(ours.is_ok() && ours == theirs, "{platforms:?}: oci {ours:?}, docker {theirs:?}");
        } else {
            for error in [ours, theirs].map(|result| result.expect_err("no manifest is for this host")) {
                assert!(error.contains(&format!("no matching manifest for linux/{host}")), "{error}");
            }
        }
    }
}

async fn rejected_layers(oci: Fixture) {
    let layer = |entries: &[&str]| Layer::new().add(entries).finish();
    // Each case states whether `oci` and Docker accept the layer.
    let cases = [
        ("valid", layer(&["0 644 0 t/new"]), [true, true]),
        ("link-to-lower-layer", layer(&["1 644 0 t/hard t/lower"]), [false, false]),
        ("link-to-host", layer(&["1 644 0 t/hard ../../../../../etc/passwd"]), [false, false]),
        ("link-through-link", layer(&["2 777 0 up /etc", "1 644 0 hard up/passwd"]), [false, false]),
        ("below-file", layer(&["0 644 0 file", "0 644 0 file/below"]), [false, false]),
        ("below-dangling-link", layer(&["2 777 0 link /missing", "0 644 0 link/below"]), [false, false]),
        ("outside", layer(&["0 644 0 ../outside"]), [false, true]),
        ("truncated", layer(&["0 644 0 file text"])[..514].to_vec(), [false, false]),
        ("dot-dot", layer(&["0 644 0 t/../inside"]), [false, true]),
        ("repeated", layer(&["0 644 0 file first", "0 644 0 file second"]), [true, false]),
        ("gnu-sparse", layers::from_gnu_tar("gnu", "--format=gnu --sparse"), [true, false]),
    ];
    let mut repository = Repository::default();
    for (name, upper, _) in &cases {
        let layers: [(_, Compress); 2] = [(layer(&["0 644 0 t/lower"]), gzip), (upper.clone(), gzip)];
        let image = repository.image(&DOCKER, config(&oci, name), &layers);
        repository.tag(name, &image);
    }
    let registry = repository.serve().await;
    let (docker, _directory) = docker(&oci).await;
    let mut unexpected = Vec::new();
    for (name, _, expected) in cases {
        let image = registry.tagged(name);
        let (ours, theirs) = tokio::join!(pulled_id(&oci, &image), pulled_id(&docker, &image));
        if [ours.is_ok(), theirs.is_ok()] != expected {
            unexpected.push(format!("{name}: oci {ours:?}, docker {theirs:?}"));
        }
    }
    assert!(unexpected.is_empty(), "{unexpected:#?}");
}
