//! Runs the conformance suite on both runtimes. `cargo xtask conformance` runs it manually.

use chaos_tests::{Runtime, conformance, need};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oci_runtime_conforms() {
    if need::oci() && need::root() {
        conformance::run(Runtime::Oci, &[]).await.assert_all_passed();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run by `cargo xtask verify --full`"]
async fn docker_runtime_conforms() {
    if need::docker() && need::root() {
        conformance::run(Runtime::Docker, &[]).await.assert_all_passed();
    }
}
