//! Tests the overlap of the stages, and what remains of a pull that does not succeed.

mod registry;

use std::fs;
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::time::Duration;

use barque_runtime::{ImageInfo, PullBehavior};
use barque_test_support::wait;
use tar::EntryType;
use tempfile::TempDir;
use tokio_util::task::AbortOnDropHandle;

use super::CONCURRENT_LAYERS_MAX;
use crate::{ImageError, ImageStore, PullOptions, digest};
use registry::{Layer, Registry, Request};

/// Only ends a test that would otherwise hang.
const TIMEOUT: Duration = Duration::from_secs(120);

struct Fixture {
    registry: Registry,
    store: ImageStore,
    _directory: TempDir,
}

impl Fixture {
    async fn new(layers: &[Layer]) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let store = ImageStore::open(directory.path()).unwrap();
        Self { registry: Registry::start(layers).await, store, _directory: directory }
    }

    fn pull(&self) -> AbortOnDropHandle<Result<ImageInfo, ImageError>> {
        let store = self.store.clone();
        let image = self.registry.image.clone();
        let options = PullOptions { timeout: TIMEOUT, ..PullOptions::default() };
        AbortOnDropHandle::new(tokio::spawn(async move {
            store.pull(&image, PullBehavior::Always, None, &options).await
        }))
    }

    async fn request(&mut self) -> Request {
        let request = tokio::time::timeout(TIMEOUT, self.registry.requests.recv()).await;
        request.expect("a layer is requested").unwrap()
    }

    /// Sends the first half of the next requested layer, and waits until `count` layers are partly unpacked.
    async fn send_half<'a>(&mut self, layers: &'a [Layer], count: usize) -> (Request, &'a Layer) {
        let mut request = self.request().await;
        let layer = layers.iter().find(|layer| request.head.contains(&layer.digest)).unwrap();
        request.begin("200 OK", layer.blob.len()).await;
        request.send(layer.halves().0).await;
        let is_partial = |path: &&PathBuf| path.join("layer/last").exists();
        wait::until_true("unpacking has begun", async || {
            self.entries().iter().filter(is_partial).count() == count
        })
        .await;
        (request, layer)
    }

    /// Returns the stored layers and the staging directories.
    fn entries(&self) -> Vec<PathBuf> {
        fs::read_dir(self.store.layers_dir()).unwrap().map(|entry| entry.unwrap().path()).collect()
    }

    fn assert_stored(&self, layers: &[Layer]) {
        let names = self.store.get(&self.registry.image).unwrap().unwrap().layers;
        let last = |name| fs::read(self.store.layers_dir().join(name).join("last")).unwrap();
        assert!(names.iter().map(last).eq(layers.iter().map(|layer| layer.last.clone())));
        assert_eq!(self.entries().len(), layers.len());
    }

    fn assert_empty(&self) {
        assert_eq!((self.entries(), self.store.list().unwrap()), (vec![], vec![]));
    }
}

#[tokio::test]
async fn unpacks_several_layers_privately_while_they_download() {
    let limit = CONCURRENT_LAYERS_MAX as usize;
    let layers: Vec<_> = (0..=limit).map(|_| Layer::random()).collect();
    let mut fixture = Fixture::new(&layers).await;
    let pull = fixture.pull();
    let mut withheld = Vec::new();
    for count in 1..=limit {
        withheld.push(fixture.send_half(&layers, count).await);
    }
    assert!(fixture.registry.requests.is_empty(), "the last layer waits for a slot");
    assert!(!layers.iter().any(|layer| fixture.store.has_layer(&layer.diff_id)));
    for staging in fixture.entries() {
        assert_eq!(fs::metadata(staging).unwrap().permissions().mode() & 0o077, 0);
    }
    for (mut request, layer) in withheld {
        request.send(layer.halves().1).await;
    }
    let request = fixture.request().await;
    let layer = layers.iter().find(|layer| request.head.contains(&layer.digest)).unwrap();
    request.respond("200 OK", &layer.blob).await;
    pull.await.unwrap().unwrap();
    fixture.assert_stored(&layers);
}

#[tokio::test]
async fn downloads_repeated_layer_once() {
    let layer = Layer::random();
    let mut fixture = Fixture::new(&[layer.clone(), layer.clone()]).await;
    let pull = fixture.pull();
    fixture.request().await.respond("200 OK", &layer.blob).await;
    pull.await.unwrap().unwrap();
    fixture.assert_stored(&[layer]);
}

#[tokio::test]
async fn concurrent_pulls_store_shared_layer_once() {
    let layers = [Layer::random()];
    let mut fixture = Fixture::new(&layers).await;
    let pulls = [fixture.pull(), fixture.pull()];
    for (mut request, layer) in [fixture.send_half(&layers, 1).await, fixture.send_half(&layers, 2).await] {
        request.send(layer.halves().1).await;
    }
    for pull in pulls {
        pull.await.unwrap().unwrap();
    }
    fixture.assert_stored(&layers);
}

#[tokio::test]
async fn rejects_corrupt_and_truncated_layers() {
    let layer = Layer::random();
    let flipped = |offset: usize| {
        let mut blob = layer.blob.clone();
        blob[offset] ^= 0x55;
        blob
    };
    let published = |blob: Vec<u8>| Layer { digest: digest::sha256(&blob), blob, ..layer.clone() };
    let middle = layer.blob.len() / 2;
    let other = Layer::random();
    let without_trailer = layer.blob[..layer.blob.len() - 4].to_vec();
    let cases = [
        // Only the time in the gzip header differs, so the diff ID still matches.
        (layer.clone(), flipped(4), "invalid digest"),
        (layer.clone(), flipped(12), "invalid digest"),
        (layer.clone(), layer.halves().0.to_vec(), "invalid digest"),
        (layer.clone(), [layer.blob.as_slice(), &[0]].concat(), "more data than the manifest"),
        (published(flipped(middle)), flipped(middle), "layer: corrupt"),
        (published(without_trailer.clone()), without_trailer, "layer: unexpected end"),
        (published(other.blob.clone()), other.blob, "content digest is"),
    ];
    for (described, served, expected) in cases {
        let mut fixture = Fixture::new(&[described]).await;
        let pull = fixture.pull();
        fixture.request().await.respond("200 OK", &served).await;
        let error = pull.await.unwrap().unwrap_err().to_string().to_lowercase();
        assert!(error.contains(expected), "expected \"{expected}\": {error}");
        fixture.assert_empty();
    }
}

#[tokio::test]
async fn rejects_escaping_layers_whose_digests_match() {
    let outside = tempfile::tempdir().unwrap();
    let victim = outside.path().join("victim");
    fs::write(&victim, "original").unwrap();
    let directory = outside.path().to_str().unwrap();
    let victim_path = victim.to_str().unwrap();
    let cases: [&[_]; 3] = [
        &[(EntryType::Regular, "../../victim", "")],
        &[(EntryType::Symlink, "link", directory), (EntryType::Regular, "link/victim", "")],
        &[(EntryType::Link, "link", victim_path)],
    ];
    for entries in cases {
        let mut archive = tar::Builder::new(Vec::new());
        for (kind, name, target) in entries {
            let mut header = tar::Header::new_gnu();
            header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
            header.set_link_name_literal(target).unwrap();
            header.set_entry_type(*kind);
            header.set_size(0);
            header.set_cksum();
            archive.append(&header, std::io::empty()).unwrap();
        }
        let layers = [Layer::of(&archive.into_inner().unwrap())];
        let mut fixture = Fixture::new(&layers).await;
        let pull = fixture.pull();
        fixture.request().await.respond("200 OK", &layers[0].blob).await;
        let error = pull.await.unwrap().unwrap_err().to_string();
        assert!(error.contains(entries.last().unwrap().1), "{error}");
        fixture.assert_empty();
        assert_eq!(fs::read_to_string(&victim).unwrap(), "original");
    }
}

#[tokio::test]
async fn rejects_resumed_layer_with_other_content() {
    // Without compression, only the diff ID can reveal the change.
    let random = Layer::random();
    let mut blob = Vec::new();
    crate::layer::decompress(random.blob.as_slice()).unwrap().read_to_end(&mut blob).unwrap();
    let layers = [Layer { digest: digest::sha256(&blob), blob, ..random }];
    let mut fixture = Fixture::new(&layers).await;
    let pull = fixture.pull();
    let (interrupted, layer) = fixture.send_half(&layers, 1).await;
    drop(interrupted);
    let mut rest = layer.halves().1.to_vec();
    rest[0] ^= 1;
    fixture.request().await.respond("206 Partial Content", &rest).await;
    let error = pull.await.unwrap().unwrap_err().to_string();
    assert!(error.contains("content digest is"), "{error}");
    fixture.assert_empty();
}

#[tokio::test]
async fn failed_layer_aborts_the_others() {
    let layers = [Layer::random(), Layer::random()];
    let mut fixture = Fixture::new(&layers).await;
    let pull = fixture.pull();
    let _withheld = fixture.send_half(&layers, 1).await;
    fixture.request().await.respond("404 Not Found", b"").await;
    let error = pull.await.unwrap().unwrap_err();
    assert!(matches!(error, ImageError::Registry(_)), "{error}");
    fixture.assert_empty();
}

#[tokio::test]
async fn cancelled_pull_removes_partial_layer_before_it_unlocks() {
    let layers = [Layer::random()];
    let mut fixture = Fixture::new(&layers).await;
    let pull = fixture.pull();
    let _withheld = fixture.send_half(&layers, 1).await;
    drop(pull);
    // Garbage collection would hide a leftover, so take its lock directly.
    let lock = fs::File::open(fixture.store.layers_dir().with_file_name("lock")).unwrap();
    wait::until_true("the store is unlocked", async || lock.try_lock().is_ok()).await;
    fixture.assert_empty();
}

#[tokio::test]
async fn resumes_with_and_without_range_support() {
    let resume = async |supports_ranges: bool| {
        let layers = [Layer::random()];
        let mut fixture = Fixture::new(&layers).await;
        let pull = fixture.pull();
        let (interrupted, layer) = fixture.send_half(&layers, 1).await;
        drop(interrupted);
        let request = fixture.request().await;
        let (first, rest) = layer.halves();
        assert!(request.head.contains(&format!("range: bytes={}-", first.len())), "{}", request.head);
        if supports_ranges {
            request.respond("206 Partial Content", rest).await;
        } else {
            request.respond("200 OK", &layer.blob).await;
        }
        pull.await.unwrap().unwrap();
        fixture.assert_stored(&layers);
    };
    tokio::join!(resume(true), resume(false));
}
