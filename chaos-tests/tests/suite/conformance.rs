//! Runs the conformance suite on both runtimes. `cargo xtask conformance` runs it manually.

use chaos_tests::need::{Need, require};
use chaos_tests::{Runtime, conformance};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root"]
async fn oci_runtime_conforms() {
    require(&[Need::Root]);

    conformance::run(Runtime::Oci, &[]).await.assert_all_passed();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn docker_runtime_conforms() {
    require(&[Need::Docker, Need::Root]);

    conformance::run(Runtime::Docker, &[]).await.assert_all_passed();
}
