//! Uses every AWS service with boto3, so that each CI run has a real client for each of them.

use chaos_tests::need::{Need, require};
use chaos_tests::{Installation, Options, Runtime, python};

/// Generated from the list of services, so a new service fails the test until the script uses it.
const REFERENCE: &str = include_str!("../../../deploy/docs/reference/aws-services.md");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients"]
async fn boto3_writes_to_and_reads_from_every_service() {
    require(&[Need::AwsClients, Need::Python("cryptography")]);

    let headings = REFERENCE.lines().filter_map(|line| line.strip_prefix("## "));
    let services: Vec<&str> = headings.filter(|service| !service.starts_with("barque ")).collect();

    let options = Options { masters: 1, has_function_runtime: true, ..Options::new(Runtime::Sim) };
    let installation = Installation::start(options).await;
    python::script(&installation.file(), "every_service.py", &services);
}
