//! Tests managed scaling: boto3 starts more tasks than there is capacity for, and machines are launched and
//! terminated.

use chaos_tests::need::{Need, require};
use chaos_tests::python::script;
use chaos_tests::{Installation, Options};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients"]
async fn scales_out_for_pending_tasks_and_in_when_idle() {
    require(&[Need::AwsClients]);

    let installation = Installation::start(Options { masters: 1, ..Options::without_agents() }).await;
    script(&installation.file(), "scale_out.py", &[]);
}
