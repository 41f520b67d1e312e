//! Cases with real registries: authentication, interrupted transfers, TLS and proxies.

use std::collections::BTreeMap;

use barque_image::reference::with_digest;
use barque_image::{ImageStore, Proxies, PullOptions, Registries, RegistrySettings};
use barque_runtime::{PullBehavior, RegistryCredentials, RuntimeErrorKind};

use crate::case::cases;
use crate::docker_registry::{DockerRegistry, LAYER_BYTES, PASSWORD, Proxy, RegistryMode, USER};
use crate::fixture::Fixture;

cases! {
    "a pull authenticates with a password" => Registry, passwords;
    "a pull authenticates with a token" => Registry, tokens;
    "an interrupted pull resumes" => Registry, resumes;
    "an image stays available by digest after its tag moves" => Registry, tag_moves;
    "a pull that is always interrupted is CannotPullContainerError and does not block later pulls" => OwnRegistry, always_interrupted;
    "a TLS registry is trusted if its CA is configured, also through a proxy" => OwnRegistry, custom_ca;
    "a registry is reached through the proxy unless it is excluded" => OwnRegistry, by_proxy;
}

/// A registry address that does not resolve in DNS.
const UNRESOLVABLE_REGISTRY: &str = "registry.test:5000";

async fn passwords(fixture: Fixture) {
    check_authentication(&fixture, RegistryMode::Basic).await;
}

async fn tokens(fixture: Fixture) {
    check_authentication(&fixture, RegistryMode::Token).await;
}

async fn check_authentication(fixture: &Fixture, mode: RegistryMode) {
    let registry = DockerRegistry::start(mode).await;
    let image = registry.image();
    let wrong = RegistryCredentials { user: USER.to_owned(), password: "wrong".to_owned() };
    for (credentials, expected) in
        [(None, "needs credentials"), (Some(&wrong), "password of \"ann\" may be wrong")]
    {
        let error = fixture
            .runtime
            .pull(&image, PullBehavior::Default, credentials)
            .await
            .expect_err("the registry denies access");
        assert_eq!(error.kind, RuntimeErrorKind::CannotPullContainer, "{error}");
        assert!(error.message.contains(expected), "{error}");
    }
    let valid = RegistryCredentials { user: USER.to_owned(), password: PASSWORD.to_owned() };
    let pulled = fixture
        .runtime
        .pull(&image, PullBehavior::Always, Some(&valid))
        .await
        .expect("pull with valid credentials");
    assert!(pulled.digest.starts_with("sha256:"), "{pulled:?}");
    fixture.runtime.remove_image(&image).await.expect("remove the image");
}

async fn resumes(fixture: Fixture) {
    let registry = DockerRegistry::start(RegistryMode::Open).await;
    let proxy = Proxy::start(&registry.address, 1, LAYER_BYTES as u64 / 2).await;
    let image = registry.image().replace(&registry.address, &proxy.address);
    fixture.runtime.pull(&image, PullBehavior::Always, None).await.expect("the pull resumes");
    let requests = proxy.requests.lock().join("").to_ascii_lowercase();
    assert!(requests.contains("range: bytes="), "the remainder is requested: {requests}");
    fixture.runtime.remove_image(&image).await.expect("remove the image");
}

async fn tag_moves(fixture: Fixture) {
    let registry = DockerRegistry::start(RegistryMode::Open).await;
    let image = registry.image();
    let pull = async |name: &str| fixture.runtime.pull(name, PullBehavior::Default, None).await;
    let previous = pull(&image).await.expect("pull the first image");
    registry.replace_image().await;
    let next = pull(&image).await.expect("pull the replacement image");
    assert_ne!(previous.digest, next.digest);
    drop(registry);
    let by_digest = with_digest(&image, &previous.digest);
    assert_eq!(pull(&by_digest).await.expect("the digest is cached").image_id, previous.image_id);
    for name in [by_digest, image] {
        fixture.runtime.remove_image(&name).await.expect("remove the image");
    }
}

fn store() -> (tempfile::TempDir, ImageStore) {
    let directory = tempfile::tempdir().expect("create a directory");
    let store = ImageStore::open(directory.path()).expect("open the store");
    (directory, store)
}

async fn always_interrupted(_fixture: Fixture) {
    let registry = DockerRegistry::start(RegistryMode::Open).await;
    let proxy = Proxy::start(&registry.address, usize::MAX, 4096).await;
    // Every attempt makes a little progress, so only the pull timeout ends it.
    let image = registry.image().replace(&registry.address, &proxy.address);
    let (directory, store) = store();
    let options = PullOptions { timeout: std::time::Duration::from_secs(3), ..PullOptions::default() };
    let error =
        store.pull(&image, PullBehavior::Default, None, &options).await.expect_err("the pull times out");
    assert!(barque_runtime::RuntimeError::from(error).to_string().starts_with("CannotPullContainerError: "));
    assert_eq!(store.list().expect("list the images"), []);
    drop(proxy);
    let image = registry.image();
    store.pull(&image, PullBehavior::Default, None, &options).await.expect("a direct pull succeeds");
    drop(directory);
}

async fn custom_ca(_fixture: Fixture) {
    let registry = DockerRegistry::start(RegistryMode::Tls).await;
    let proxy = Proxy::start(&registry.address, 0, 0).await;
    let image = registry.image().replace(&registry.address, UNRESOLVABLE_REGISTRY);
    let (_directory, store) = store();
    let proxies = Proxies { http: Some(proxy.address.clone()), ..Proxies::default() };
    let mut options =
        PullOptions { registries: Registries { proxies, ..Registries::default() }, ..PullOptions::default() };
    let error =
        store.pull(&image, PullBehavior::Default, None, &options).await.expect_err("the CA is not trusted");
    assert!(error.to_string().contains("set its `certificate_authority`"), "{error}");
    let settings = RegistrySettings {
        ca_certificates: vec![registry.certificate.clone()],
        ..RegistrySettings::default()
    };
    options.registries.overrides.insert(UNRESOLVABLE_REGISTRY.to_owned(), settings);
    store.pull(&image, PullBehavior::Default, None, &options).await.expect("the CA is trusted");
    assert!(proxy.requests.lock().iter().all(|request| request.starts_with("CONNECT registry.test:5000 ")));
}

async fn by_proxy(_fixture: Fixture) {
    let registry = DockerRegistry::start(RegistryMode::Open).await;
    let proxy = Proxy::start(&registry.address, 0, 0).await;
    let image = registry.image().replace(&registry.address, UNRESOLVABLE_REGISTRY);
    let (_directory, store) = store();
    let plain = RegistrySettings { plain_http: true, ..RegistrySettings::default() };
    let proxies = Proxies {
        http: Some(proxy.address.clone()),
        no_proxy: "10.0.0.0/8".to_owned(),
        ..Proxies::default()
    };
    let overrides = BTreeMap::from([(UNRESOLVABLE_REGISTRY.to_owned(), plain)]);
    let registries = Registries { proxies, overrides, ..Registries::default() };
    let mut options = PullOptions { registries, ..PullOptions::default() };
    store.pull(&image, PullBehavior::Default, None, &options).await.expect("the proxy reaches the registry");
    let request_count = proxy.requests.lock().len();
    store
        .pull(&registry.image(), PullBehavior::Default, None, &options)
        .await
        .expect("a local registry bypasses the proxy");
    assert_eq!(proxy.requests.lock().len(), request_count);
    options.registries.proxies.no_proxy = ".test".to_owned();
    let error = store
        .pull(&image, PullBehavior::Always, None, &options)
        .await
        .expect_err("the registry is unreachable without the proxy");
    assert!(error.to_string().contains("cannot be reached"), "{error}");
}
