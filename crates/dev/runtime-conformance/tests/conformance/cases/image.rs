//! Cases for pulling and removing images.

use std::time::{SystemTime, UNIX_EPOCH};

use barque_runtime::{ContainerSpec, NetworkMode, PullBehavior, PulledImage, RuntimeErrorKind};

use crate::backend::IMAGE;
use crate::case::cases;
use crate::fixture::{Fixture, exited};
use crate::registry::Registry;

cases! {
    "a cached image is used without querying a registry" => Life, cached;
    "an unknown registry is CannotPullContainerError" => Life, unknown;
    "an invalid reference is CannotPullContainerError" => Process, malformed;
    "the default pull behavior falls back to the local image" => Process, falls_back;
    "the always pull behavior fails if the registry is unreachable" => Process, always_pulls;
    "a pulled image is listed for garbage collection and can be removed once unused" => Process, garbage_collection;
    "the runtime reports its disks" => Process, disks;
}

/// A registry address that refuses connections immediately.
const UNREACHABLE_REGISTRY: &str = "127.0.0.1:9";

async fn cached(fixture: Fixture) {
    let image =
        fixture.runtime.pull(IMAGE, PullBehavior::PreferCached, None).await.expect("the image is cached");
    assert_eq!(image.reference, IMAGE);
    assert!(image.image_id.starts_with("sha256:") && image.image_id.len() == 71, "{}", image.image_id);
    assert!(image.size_bytes > 0);
    let again = fixture
        .runtime
        .pull(IMAGE, PullBehavior::PreferCached, None)
        .await
        .expect("the image is still cached");
    assert_eq!(image, again);
    let id = fixture.run_app(&["exit", "0"]).await;
    assert_eq!(fixture.observed(&id).await.expect("listed").image_id, image.image_id);
    assert_eq!(fixture.wait_for_exit(&id).await, exited(0));
}

async fn unknown(fixture: Fixture) {
    for behavior in
        [PullBehavior::Default, PullBehavior::PreferCached, PullBehavior::Once, PullBehavior::Always]
    {
        let error = fixture
            .runtime
            .pull("registry.invalid/no/such:1", behavior, None)
            .await
            .expect_err("the registry does not exist");
        assert_eq!(error.kind, RuntimeErrorKind::CannotPullContainer, "{error}");
        assert!(error.to_string().starts_with("CannotPullContainerError: "), "{error}");
    }
}

async fn malformed(fixture: Fixture) {
    for name in ["UPPER/case", "a b", "", "web:", "-web"] {
        let error = fixture
            .runtime
            .pull(name, PullBehavior::Default, None)
            .await
            .expect_err("the reference is invalid");
        assert_eq!(error.kind, RuntimeErrorKind::CannotPullContainer, "{name:?}: {error}");
    }
}

async fn falls_back(fixture: Fixture) {
    // The image's registry does not exist, so the pull fails and the local image is used.
    let image =
        fixture.runtime.pull(IMAGE, PullBehavior::Default, None).await.expect("the local image is used");
    assert_eq!(image.reference, IMAGE);
}

async fn always_pulls(fixture: Fixture) {
    let error = fixture
        .runtime
        .pull(IMAGE, PullBehavior::Always, None)
        .await
        .expect_err("the registry does not exist");
    assert_eq!(error.kind, RuntimeErrorKind::CannotPullContainer, "{error}");
    let refused = format!("{UNREACHABLE_REGISTRY}/web:1");
    let error = fixture
        .runtime
        .pull(&refused, PullBehavior::Always, None)
        .await
        .expect_err("the connection is refused");
    assert_eq!(error.kind, RuntimeErrorKind::CannotPullContainer, "{error}");
}

async fn garbage_collection(fixture: Fixture) {
    let registry = Registry::start().await;
    let image = registry.image();
    let runtime = &fixture.runtime;
    let find_pulled = async || {
        let images = runtime.images().await.expect("list the images");
        assert!(
            images.iter().all(|find_pulled| find_pulled.reference != IMAGE),
            "a locally built image is not listed"
        );
        images.into_iter().find(|find_pulled| find_pulled.reference == image)
    };
    // Some file systems store timestamps only at the resolution of a kernel tick.
    let before = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_millis() - 20;
    runtime.pull(&image, PullBehavior::Always, None).await.expect("pull the image");
    runtime.create_sandbox(&fixture.sandbox(NetworkMode::None)).await.expect("create the sandbox");
    let spec = ContainerSpec { image: image.clone(), ..fixture.spec("app", &["/hello"]) };
    runtime.create_container(&spec).await.expect("create the container");
    let PulledImage { is_used, used_at_ms, .. } = find_pulled().await.expect("the image is listed");
    assert!(is_used && u128::from(used_at_ms) >= before, "{used_at_ms} < {before}");

    runtime.remove_sandbox(&fixture.task).await.expect("remove the sandbox");
    assert!(!find_pulled().await.expect("the image is still listed").is_used);
    runtime.remove_image(&image).await.expect("remove the image");
    assert_eq!(find_pulled().await, None);
    runtime.remove_image(&image).await.expect("removal is idempotent");
    drop(registry);
    runtime.pull(&image, PullBehavior::PreferCached, None).await.expect_err("the image has been removed");
}

async fn disks(fixture: Fixture) {
    let disks = fixture.runtime.disks().await.expect("list the disks");
    assert!(disks.iter().any(|disk| disk.has_images), "{disks:?}");
    assert!(
        disks.iter().all(|disk| disk.free_bytes <= disk.total_bytes && disk.total_bytes > 0),
        "{disks:?}"
    );
}
