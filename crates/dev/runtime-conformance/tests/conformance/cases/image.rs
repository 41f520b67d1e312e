//! Getting images.

use std::time::{SystemTime, UNIX_EPOCH};

use barque_runtime::{ContainerSpec, KeptImage, NetworkMode, PullBehavior, RuntimeErrorKind};

use crate::backend::IMAGE;
use crate::bench::{Bench, ended};
use crate::case::cases;
use crate::registry::Registry;

cases! {
    "an image that is here is used without asking a registry" => Life, cached;
    "an image of no registry is CannotPullContainerError" => Life, unknown;
    "a name that is no reference is CannotPullContainerError" => Process, malformed;
    "an unreachable registry does not keep a local image from being used" => Process, falls_back;
    "an unreachable registry is an error when the registry must be asked" => Process, always_asks;
    "an image from a registry is told to whoever cleans up, and can be removed when nothing uses it" => Process, cleaned_up;
    "the disks that containers fill are told" => Process, disks;
}

/// A registry that refuses connections at once.
const NOWHERE: &str = "127.0.0.1:9";

async fn cached(bench: Bench) {
    let image = bench.runtime.pull(IMAGE, PullBehavior::PreferCached, None).await.expect("it is here");
    assert_eq!(image.reference, IMAGE);
    assert!(image.image_id.starts_with("sha256:") && image.image_id.len() == 71, "{}", image.image_id);
    assert!(image.size_bytes > 0);
    let again = bench.runtime.pull(IMAGE, PullBehavior::PreferCached, None).await.expect("it is still here");
    assert_eq!(image, again);
    let id = bench.run_app(&["exit", "0"]).await;
    assert_eq!(bench.observed(&id).await.expect("listed").image_id, image.image_id);
    assert_eq!(bench.ended(&id).await, ended(0));
}

async fn unknown(bench: Bench) {
    for behavior in
        [PullBehavior::Default, PullBehavior::PreferCached, PullBehavior::Once, PullBehavior::Always]
    {
        let error = bench
            .runtime
            .pull("registry.invalid/no/such:1", behavior, None)
            .await
            .expect_err("there is none");
        assert_eq!(error.kind, RuntimeErrorKind::CannotPullContainer, "{error}");
        assert!(error.to_string().starts_with("CannotPullContainerError: "), "{error}");
    }
}

async fn malformed(bench: Bench) {
    for name in ["UPPER/case", "a b", "", "web:", "-web"] {
        let error = bench.runtime.pull(name, PullBehavior::Default, None).await.expect_err("no reference");
        assert_eq!(error.kind, RuntimeErrorKind::CannotPullContainer, "{name:?}: {error}");
    }
}

async fn falls_back(bench: Bench) {
    // The image's own host does not exist: the registry fails, the local image stays.
    let image = bench.runtime.pull(IMAGE, PullBehavior::Default, None).await.expect("the local one is used");
    assert_eq!(image.reference, IMAGE);
}

async fn always_asks(bench: Bench) {
    let error =
        bench.runtime.pull(IMAGE, PullBehavior::Always, None).await.expect_err("its registry does not exist");
    assert_eq!(error.kind, RuntimeErrorKind::CannotPullContainer, "{error}");
    let refused = format!("{NOWHERE}/web:1");
    let error = bench.runtime.pull(&refused, PullBehavior::Always, None).await.expect_err("it refuses");
    assert_eq!(error.kind, RuntimeErrorKind::CannotPullContainer, "{error}");
}

async fn cleaned_up(bench: Bench) {
    let registry = Registry::start().await;
    let (image, runtime) = (registry.image(), &bench.runtime);
    let kept = async || {
        let images = runtime.images().await.expect("images are told");
        assert!(images.iter().all(|kept| kept.reference != IMAGE), "no registry could give that one again");
        images.into_iter().find(|kept| kept.reference == image)
    };
    // Some file systems keep the time to a tick of the kernel only.
    let before = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_millis() - 20;
    runtime.pull(&image, PullBehavior::Always, None).await.expect("it is served");
    runtime.create_sandbox(&bench.sandbox(NetworkMode::None)).await.expect("create the sandbox");
    let spec = ContainerSpec { image: image.clone(), ..bench.spec("app", &["/hello"]) };
    runtime.create_container(&spec).await.expect("create the container");
    let KeptImage { is_used, used_at_ms, .. } = kept().await.expect("it is here");
    assert!(is_used && u128::from(used_at_ms) >= before, "{used_at_ms} < {before}");

    runtime.remove_sandbox(&bench.task).await.expect("remove the sandbox");
    assert!(!kept().await.expect("it is still here").is_used);
    runtime.remove_image(&image).await.expect("remove the image");
    assert_eq!(kept().await, None);
    runtime.remove_image(&image).await.expect("it is gone already");
    drop(registry);
    runtime.pull(&image, PullBehavior::PreferCached, None).await.expect_err("nothing of it is left");
}

async fn disks(bench: Bench) {
    let disks = bench.runtime.disks().await.expect("they are told");
    assert!(disks.iter().any(|disk| disk.has_images), "{disks:?}");
    assert!(
        disks.iter().all(|disk| disk.free_bytes <= disk.total_bytes && disk.total_bytes > 0),
        "{disks:?}"
    );
}
