//! Runs an unmodified AWS client against the endpoint on a socket. `tests/client.py` uses botocore, the
//! library behind boto3 and the AWS CLI.

use std::time::SystemTime;

use barque_gateway::serve;
use barque_test_support::aws::{KEY, SECRET};
use barque_test_support::need::{self, Need, require};
use tokio::net::TcpListener;
use tokio::process::Command;
use tokio_util::sync::CancellationToken;

use super::master::Master;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients"]
async fn botocore_works_with_only_endpoint_changed() {
    require(&[Need::AwsClients]);

    let master = Master::start(SystemTime::now).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let shutdown = CancellationToken::new();
    let acceptor = barque_identity::Security::plain().acceptor(barque_identity::Clients::Web).unwrap();
    let served = tokio::spawn(serve(master.gateway.clone(), listener, acceptor, shutdown.clone()));
    let client = Command::new(need::python())
        .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/client.py"))
        .env("AWS_ENDPOINT_URL", endpoint)
        .env("AWS_ACCESS_KEY_ID", KEY)
        .env("AWS_SECRET_ACCESS_KEY", SECRET)
        .env("AWS_DEFAULT_REGION", "us-east-1")
        .env("AWS_MAX_ATTEMPTS", "1")
        .kill_on_drop(true)
        .output();
    let output = tokio::select! {
        output = client => output.unwrap(),
        () = master.simulate_agent() => unreachable!("the master keeps running"),
    };
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    assert!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));
    shutdown.cancel();
    served.await.unwrap();
}
