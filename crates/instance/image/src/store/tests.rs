//! Archives in, images out.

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
    let diff_ids: Vec<String> = layers.iter().map(|layer| digest::of(layer)).collect();
    let config = ImageConfig {
        rootfs: super::super::RootFs { kind: "layers".into(), diff_ids },
        ..ImageConfig::default()
    };
    serde_json::to_vec(&config).unwrap()
}

#[test]
fn equal_recipes_give_equal_images_and_share_their_layer() {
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
fn a_docker_archive_with_a_linked_layer_loads() {
    let (dir, store) = store();
    let (base, top) = (one_file_layer("a", "1"), one_file_layer("b", "2"));
    let config = config(&[&base, &top, &base]);
    let manifest = br#"[{"Config":"c.json","RepoTags":["web:v1","web:v2"],
        "Layers":["l1/layer.tar","l2/layer.tar","l3/layer.tar"]}]"#;
    let file = dir.path().join("web.tar");
    let files: [(&str, &[u8]); 4] =
        [("manifest.json", manifest), ("c.json", &config), ("l1/layer.tar", &base), ("l2/layer.tar", &top)];
    archive(&file, &files, &[("l3/layer.tar", "../l1/layer.tar")]);
    let loaded = store.load_archive(&file, None).unwrap();
    assert_eq!(loaded.iter().map(|i| i.reference.as_str()).collect::<Vec<_>>(), ["web:v1", "web:v2"]);
    assert_eq!(loaded[0].image_id, digest::of(&config));
    let image = store.get("docker.io/library/web:v2").unwrap().unwrap();
    assert_eq!(image.layers.len(), 2, "a layer that comes twice is mounted once");
    assert!(store.layers_dir().join(&image.layers[1]).join("a").exists(), "and where it comes last");
}

#[test]
fn an_oci_layout_picks_this_machine_and_takes_a_name() {
    let (dir, store) = store();
    let layer = one_file_layer("a", "1");
    let packed = zstd::encode_all(layer.as_slice(), 1).unwrap();
    let config = config(&[&layer]);
    let blob = |bytes: &[u8]| format!("blobs/sha256/{}", digest::of(bytes).trim_start_matches("sha256:"));
    let manifest = format!(
        r#"{{"config":{{"digest":"{}"}},"layers":[{{"digest":"{}"}}]}}"#,
        digest::of(&config),
        digest::of(&packed)
    );
    let inner = format!(
        r#"{{"manifests":[{{"digest":"sha256:{}","platform":{{"os":"plan9","architecture":"mips"}}}},
            {{"digest":"{}"}}]}}"#,
        "0".repeat(64),
        digest::of(manifest.as_bytes())
    );
    let index = format!(r#"{{"manifests":[{{"digest":"{}"}}]}}"#, digest::of(inner.as_bytes()));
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
    assert!(unnamed.to_string().contains("say which name"), "{unnamed}");
    let loaded = store.load_archive(&file, Some("mine:v1")).unwrap();
    assert_eq!(loaded[0].digest, "", "no registry has it");
    assert!(store.get("mine:v1").unwrap().is_some());
}

#[test]
fn content_that_is_not_what_it_says_is_refused_and_leaves_nothing() {
    let (dir, store) = store();
    let (said, given) = (one_file_layer("a", "1"), one_file_layer("a", "2"));
    let config = config(&[&said]);
    let file = dir.path().join("bad.tar");
    let manifest = br#"[{"Config":"c","RepoTags":["bad:1"],"Layers":["l"]}]"#;
    archive(&file, &[("manifest.json", manifest), ("c", &config), ("l", &given)], &[]);
    let refused = store.load_archive(&file, None).unwrap_err();
    assert!(refused.to_string().contains("its content is"), "{refused}");
    assert_eq!(store.list().unwrap(), []);
    assert_eq!(fs::read_dir(store.layers_dir()).unwrap().count(), 0);
}

#[test]
fn layers_in_use_outlive_their_name() {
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
    let left: Vec<_> = read_dir(&store.layers_dir()).unwrap();
    assert_eq!(left, [store.layers_dir().join(&image.layers[0])]);
    fs::remove_dir(&owner).unwrap();
    store.remove("used").unwrap();
    assert_eq!(fs::read_dir(store.layers_dir()).unwrap().count(), 0, "a lease ends with its owner");
}

#[test]
fn what_a_crash_left_is_cleared_unless_somebody_is_at_it() {
    let (dir, store) = store();
    let half = store.staging().unwrap();
    let hold = store.hold().unwrap();
    ImageStore::open(dir.path().join("images")).unwrap();
    assert!(half.exists());
    drop(hold);
    ImageStore::open(dir.path().join("images")).unwrap();
    assert!(!half.exists());
}

#[tokio::test]
async fn who_asks_the_registry() {
    let (_dir, store) = store();
    // Nobody listens on port 1 of this machine, so whoever asks gets an error.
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
