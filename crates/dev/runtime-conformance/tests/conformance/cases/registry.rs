//! Real registries: whom they let in, lines that break, and the way there.

use std::collections::BTreeMap;

use barque_image::reference::with_digest;
use barque_image::{ImageStore, Proxies, PullOptions, Registries, RegistrySettings};
use barque_runtime::{PullBehavior, RegistryCredentials, RuntimeErrorKind};

use crate::bench::Bench;
use crate::case::cases;
use crate::docker_registry::{DockerRegistry, LAYER_BYTES, Manner, PASSWORD, USER, Way};

cases! {
    "a registry that wants a password gives its image to who knows it" => Registry, passwords;
    "a registry that wants a token gives its image to who gets one" => Registry, tokens;
    "a pull that breaks off goes on where it was" => Registry, goes_on;
    "what a tag stood for is still here by its digest when the tag has moved" => Registry, tag_moves;
    "a line that always breaks is CannotPullContainerError, and leaves nothing in the way" => OwnRegistry, breaks;
    "a registry with TLS is trusted if its authority is named, through a proxy too" => OwnRegistry, trusts;
    "a registry is reached through a proxy unless it is named as one that is not" => OwnRegistry, by_proxy;
}

/// Where no name server knows anybody.
const ELSEWHERE: &str = "registry.test:5000";

async fn passwords(bench: Bench) {
    admits(&bench, Manner::Basic).await;
}

async fn tokens(bench: Bench) {
    admits(&bench, Manner::Token).await;
}

async fn admits(bench: &Bench, manner: Manner) {
    let registry = DockerRegistry::start(manner).await;
    let image = registry.image();
    let wrong = RegistryCredentials { user: USER.to_owned(), password: "wrong".to_owned() };
    for (credentials, says) in
        [(None, "needs credentials"), (Some(&wrong), "password of \"ann\" may be wrong")]
    {
        let error =
            bench.runtime.pull(&image, PullBehavior::Default, credentials).await.expect_err("it refuses");
        assert_eq!(error.kind, RuntimeErrorKind::CannotPullContainer, "{error}");
        assert!(error.message.contains(says), "{error}");
    }
    let right = RegistryCredentials { user: USER.to_owned(), password: PASSWORD.to_owned() };
    let pulled =
        bench.runtime.pull(&image, PullBehavior::Always, Some(&right)).await.expect("it gives the image");
    assert!(pulled.digest.starts_with("sha256:"), "{pulled:?}");
    bench.runtime.remove_image(&image).await.expect("remove the image");
}

async fn goes_on(bench: Bench) {
    let registry = DockerRegistry::start(Manner::Open).await;
    let way = Way::start(&registry.address, 1, LAYER_BYTES as u64 / 2).await;
    let image = registry.image().replace(&registry.address, &way.address);
    bench.runtime.pull(&image, PullBehavior::Always, None).await.expect("it goes on");
    let requests = way.requests.lock().join("").to_ascii_lowercase();
    assert!(requests.contains("range: bytes="), "the rest is asked for: {requests}");
    bench.runtime.remove_image(&image).await.expect("remove the image");
}

async fn tag_moves(bench: Bench) {
    let registry = DockerRegistry::start(Manner::Open).await;
    let image = registry.image();
    let pull = async |name: &str| bench.runtime.pull(name, PullBehavior::Default, None).await;
    let former = pull(&image).await.expect("it is served");
    registry.replace_image().await;
    let next = pull(&image).await.expect("another one is served");
    assert_ne!(former.digest, next.digest);
    drop(registry);
    let by_digest = with_digest(&image, &former.digest);
    assert_eq!(pull(&by_digest).await.expect("it needs no registry").image_id, former.image_id);
    for name in [by_digest, image] {
        bench.runtime.remove_image(&name).await.expect("remove the image");
    }
}

fn store() -> (tempfile::TempDir, ImageStore) {
    let directory = tempfile::tempdir().expect("a directory");
    let store = ImageStore::open(directory.path()).expect("a store");
    (directory, store)
}

async fn breaks(_bench: Bench) {
    let registry = DockerRegistry::start(Manner::Open).await;
    let way = Way::start(&registry.address, usize::MAX, 4096).await;
    // More than that is never sent: each time some bytes come, so it is the deadline that ends it.
    let image = registry.image().replace(&registry.address, &way.address);
    let (directory, store) = store();
    let options = PullOptions { deadline: std::time::Duration::from_secs(3), ..PullOptions::default() };
    let error = store.pull(&image, PullBehavior::Default, None, &options).await.expect_err("it never ends");
    assert!(barque_runtime::RuntimeError::from(error).to_string().starts_with("CannotPullContainerError: "));
    assert_eq!(store.list().expect("a list"), []);
    drop(way);
    let image = registry.image();
    store.pull(&image, PullBehavior::Default, None, &options).await.expect("another way works");
    drop(directory);
}

async fn trusts(_bench: Bench) {
    let registry = DockerRegistry::start(Manner::Tls).await;
    let way = Way::start(&registry.address, 0, 0).await;
    let image = registry.image().replace(&registry.address, ELSEWHERE);
    let (_directory, store) = store();
    let proxies = Proxies { http: Some(way.address.clone()), ..Proxies::default() };
    let mut options = PullOptions {
        registries: Registries { proxies, special: BTreeMap::new() },
        ..PullOptions::default()
    };
    let error = store.pull(&image, PullBehavior::Default, None, &options).await.expect_err("nobody vouches");
    assert!(error.to_string().contains("name its `certificate_authority`"), "{error}");
    let settings =
        RegistrySettings { authorities: vec![registry.certificate.clone()], ..RegistrySettings::default() };
    options.registries.special.insert(ELSEWHERE.to_owned(), settings);
    store.pull(&image, PullBehavior::Default, None, &options).await.expect("it is trusted");
    assert!(way.requests.lock().iter().all(|request| request.starts_with("CONNECT registry.test:5000 ")));
}

async fn by_proxy(_bench: Bench) {
    let registry = DockerRegistry::start(Manner::Open).await;
    let way = Way::start(&registry.address, 0, 0).await;
    let image = registry.image().replace(&registry.address, ELSEWHERE);
    let (_directory, store) = store();
    let plain = RegistrySettings { plain_http: true, ..RegistrySettings::default() };
    let proxies =
        Proxies { http: Some(way.address.clone()), none_for: "10.0.0.0/8".to_owned(), ..Proxies::default() };
    let special = BTreeMap::from([(ELSEWHERE.to_owned(), plain)]);
    let mut options = PullOptions { registries: Registries { proxies, special }, ..PullOptions::default() };
    store.pull(&image, PullBehavior::Default, None, &options).await.expect("the proxy knows the way");
    let asked = way.requests.lock().len();
    store
        .pull(&registry.image(), PullBehavior::Default, None, &options)
        .await
        .expect("this machine needs none");
    assert_eq!(way.requests.lock().len(), asked);
    options.registries.proxies.none_for = ".test".to_owned();
    let error =
        store.pull(&image, PullBehavior::Always, None, &options).await.expect_err("nobody knows the way");
    assert!(error.to_string().contains("cannot be reached"), "{error}");
}
