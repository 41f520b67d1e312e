//! Tests managed scaling: boto3 starts more tasks than there is capacity for, and machines are launched and
//! terminated.

use chaos_tests::python::script;
use chaos_tests::{Installation, Options, need};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scales_out_for_pending_tasks_and_in_when_idle() {
    if !need::python() {
        return;
    }
    let installation = Installation::start(Options { masters: 1, ..Options::without_agents() }).await;
    script(&installation.file(), "scale_out.py", &[]);
}
