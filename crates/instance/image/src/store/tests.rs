//! Tests for building, loading and removing images.

use barque_runtime::PullBehavior;

use super::*;
use crate::{ImageFile, ImageRecipe, PullOptions};

fn recipe(contents: &str) -> ImageRecipe {
    ImageRecipe {
        files: vec![ImageFile { path: "/bin/hello".into(), contents: contents.into(), mode: 0o755 }],
        entry_point: vec!["/bin/hello".into()],
        command: vec!["world".into()],
        user: "1000".into(),
        ..ImageRecipe::default()
    }
}

fn store() -> (tempfile::TempDir, ImageStore) {
    let dir = tempfile::tempdir().unwrap();
    let store = ImageStore::open(dir.path().join("images")).unwrap();
    (dir, store)
}

fn archive(path: &Path, files: &[(&str, &[u8])], links: &[(&str, &str)]) {
    let mut builder = tar::Builder::new(File::create(path).unwrap());
    for (name, bytes) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o644);
        builder.append_data(&mut header, name, *bytes).unwrap();
    }
    for (name, target) in links {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(tar::EntryType::Symlink);
        header.set_size(0);
        builder.append_link(&mut header, name, target).unwrap();
    }
    builder.finish().unwrap();
}

fn one_file_layer(name: &str, contents: &str) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_size(contents.len() as u64);
    header.set_mode(0o644);
    header.set_uid(rustix::process::getuid().as_raw().into());
    header.set_gid(rustix::process::getgid().as_raw().into());
    builder.append_data(&mut header, name, contents.as_bytes()).unwrap();
    builder.into_inner().unwrap()
}

fn config(layers: &[&[u8]]) -> Vec<u8> {
    let diff_ids: Vec<String> = layers.iter().map(|layer| digest::sha256(layer)).collect();
    let config = ImageConfig {
        rootfs: super::super::RootFs { kind: "layers".into(), diff_ids },
        ..ImageConfig::default()
    };
    serde_json::to_vec(&config).unwrap()
}

#[test]
fn equal_recipes_share_image_id_and_layer() {
    let (_dir, store) = store();
    let one = store.build("one", &recipe("x")).unwrap();
    let two = store.build("two", &recipe("x")).unwrap();
    assert_eq!(one.image_id, two.image_id);
    assert_eq!(fs::read_dir(store.layers_dir()).unwrap().count(), 1);
    let image = store.get("one:latest").unwrap().unwrap();
    assert_eq!(image.config.config.entrypoint, ["/bin/hello"]);
    assert_eq!(fs::read_to_string(store.layers_dir().join(&image.layers[0]).join("bin/hello")).unwrap(), "x");
    assert_eq!(store.get("three").unwrap(), None);
}

#[test]
fn loads_docker_archive_with_linked_layer() {
    let (dir, store) = store();
    let base = one_file_layer("a", "1");
    let top = one_file_layer("b", "2");
    let config = config(&[&base, &top, &base]);
    let manifest = br#"[{"Config":"c.json","RepoTags":["web:v1","web:v2"],
        "Layers":["l1/layer.tar","l2/layer.tar","l3/layer.tar"]}]"#;
    let file = dir.path().join("web.tar");
    let files: [(&str, &[u8]); 4] =
        [("manifest.json", manifest), ("c.json", &config), ("l1/layer.tar", &base), ("l2/layer.tar", &top)];
    archive(&file, &files, &[("l3/layer.tar", "../l1/layer.tar")]);
    let loaded = store.load_archive(&file, None).unwrap();
    assert_eq!(loaded.iter().map(|i| i.reference.as_str()).collect::<Vec<_>>(), ["web:v1", "web:v2"]);
    assert_eq!(loaded[0].image_id, digest::sha256(&config));
    let image = store.get("docker.io/library/web:v2").unwrap().unwrap();
    assert_eq!(image.layers.len(), 2, "a repeated layer is mounted once");
    assert!(
        store.layers_dir().join(&image.layers[1]).join("a").exists(),
        "a repeated layer keeps its last position"
    );
}

#[test]
fn loads_oci_layout_for_host_platform_with_given_name() {
    let (dir, store) = store();
    let layer = one_file_layer("a", "1");
    let packed = zstd::encode_all(layer.as_slice(), 1).unwrap();
    let config = config(&[&layer]);
    let blob = |bytes: &[u8]| format!("blobs/sha256/{}", digest::sha256(bytes).trim_start_matches("sha256:"));
    let manifest = format!(
        r#"{{"config":{{"digest":"{}"}},"layers":[{{"digest":"{}"}}]}}"#,
        digest::sha256(&config),
        digest::sha256(&packed)
    );
    let inner = format!(
        r#"{{"manifests":[{{"digest":"sha256:{}","platform":{{"os":"plan9","architecture":"mips"}}}},
            {{"digest":"{}"}}]}}"#,
        "0".repeat(64),
        digest::sha256(manifest.as_bytes())
    );
    let index = format!(r#"{{"manifests":[{{"digest":"{}"}}]}}"#, digest::sha256(inner.as_bytes()));
    let file = dir.path().join("oci.tar");
    let files: [(&str, &[u8]); 5] = [
        ("./index.json", index.as_bytes()),
        (&blob(&config), &config),
        (&blob(&packed), &packed),
        (&blob(manifest.as_bytes()), manifest.as_bytes()),
        (&blob(inner.as_bytes()), inner.as_bytes()),
    ];
    archive(&file, &files, &[]);
    let unnamed = store.load_archive(&file, None).unwrap_err();
    assert!(unnamed.to_string().contains("specify a name"), "{unnamed}");
    let loaded = store.load_archive(&file, Some("mine:v1")).unwrap();
    assert_eq!(loaded[0].digest, "", "a loaded image has no registry digest");
    assert!(store.get("mine:v1").unwrap().is_some());
}

#[test]
fn rejects_digest_mismatch_and_cleans_up() {
    let (dir, store) = store();
    let declared = one_file_layer("a", "1");
    let actual = one_file_layer("a", "2");
    let config = config(&[&declared]);
    let file = dir.path().join("bad.tar");
    let manifest = br#"[{"Config":"c","RepoTags":["bad:1"],"Layers":["l"]}]"#;
    archive(&file, &[("manifest.json", manifest), ("c", &config), ("l", &actual)], &[]);
    let error = store.load_archive(&file, None).unwrap_err();
    assert!(error.to_string().contains("content digest is"), "{error}");
    assert_eq!(store.list().unwrap(), []);
    assert_eq!(fs::read_dir(store.layers_dir()).unwrap().count(), 0);
}

#[test]
fn leased_layers_outlive_their_reference() {
    let (dir, store) = store();
    store.build("used", &recipe("used")).unwrap();
    store.build("unused", &recipe("unused")).unwrap();
    let owner = dir.path().join("container");
    fs::create_dir(&owner).unwrap();
    let image = store.get("used").unwrap().unwrap();
    store.lease("c1", &owner, &image).unwrap();
    assert!(store.remove("used").unwrap());
    assert!(store.remove("unused").unwrap());
    assert!(!store.remove("unused").unwrap());
    let remaining: Vec<_> = read_dir(&store.layers_dir()).unwrap();
    assert_eq!(remaining, [store.layers_dir().join(&image.layers[0])]);
    fs::remove_dir(&owner).unwrap();
    store.remove("used").unwrap();
    assert_eq!(fs::read_dir(store.layers_dir()).unwrap().count(), 0, "a lease expires with its owner");
}

#[test]
fn open_removes_staging_dirs_unless_locked() {
    let (dir, store) = store();
    let partial = store.create_staging_dir().unwrap();
    let lock = store.lock_shared().unwrap();
    ImageStore::open(dir.path().join("images")).unwrap();
    assert!(partial.exists());
    drop(lock);
    ImageStore::open(dir.path().join("images")).unwrap();
    assert!(!partial.exists());
}

#[tokio::test]
async fn pull_behavior_determines_registry_access() {
    let (_dir, store) = store();
    // Nothing listens on port 1, so any request to the registry fails.
    let name = "127.0.0.1:1/web:v1";
    let options = PullOptions::default();
    for behavior in
        [PullBehavior::Default, PullBehavior::Once, PullBehavior::PreferCached, PullBehavior::Always]
    {
        let err = store.pull(name, behavior, None, &options).await.unwrap_err();
        assert!(err.to_string().contains("cannot be reached"), "{behavior:?}: {err}");
    }
    store.build(name, &recipe("x")).unwrap();
    for behavior in [PullBehavior::Default, PullBehavior::Once, PullBehavior::PreferCached] {
        store.pull(name, behavior, None, &options).await.unwrap();
    }
    store.pull(name, PullBehavior::Always, None, &options).await.unwrap_err();
}

#[test]
fn export_omits_platforms_that_the_archive_lacks() {
    use serde_json::{Value, json};
    let describe = |bytes: &[u8]| json!({"digest": digest::sha256(bytes), "size": bytes.len()});
    let layer = one_file_layer("file", "contents");
    let config = config(&[&layer]);
    let image = json!({"config": describe(&config), "layers": [describe(&layer)]}).to_string().into_bytes();
    let index = json!({"manifests": [describe(b"not pulled"), describe(&image)]}).to_string().into_bytes();
    let root = json!({"manifests": [describe(&index)]}).to_string();
    let export = |blobs: &[&[u8]]| {
        let name = |blob: &&[u8]| format!("blobs/{}", digest::sha256(blob).replace(':', "/"));
        let names: Vec<String> = blobs.iter().map(name).collect();
        let files = names.iter().map(String::as_str).zip(blobs.iter().copied());
        let files: Vec<_> = files.chain([("index.json", root.as_bytes())]).collect();
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("image.tar");
        archive(&path, &files, &[]);
        crate::Export::from_archive(File::open(path).unwrap(), "web", dir.path())
    };
    let exported = export(&[&index, &image, &config, &layer]).unwrap();
    let [child, list] = &exported.manifests[..] else { panic!("{exported:?}") };
    assert_eq!((&child.bytes, exported.blobs.len()), (&image, 2));
    assert_eq!(serde_json::from_slice::<Value>(&list.bytes).unwrap()["manifests"], json!([describe(&image)]));
    assert!(matches!(export(&[&index, &image, &config]), Err(ImageError::Malformed { .. })));
}
