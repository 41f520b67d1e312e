//! Tests sign-in to the console through an OpenID Connect provider.

use chaos_tests::need::{Need, require};
use chaos_tests::{Installation, Options, binary, command_line, python};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients and oidc-provider-mock"]
async fn only_a_verified_person_with_a_role_gets_a_session() {
    require(&[Need::AwsClients, Need::Python("oidc_provider_mock")]);

    let installation = Installation::start(Options::without_agents().with_tls()).await;
    command_line::allow_loopback(&installation);

    let binary = binary::path().to_string_lossy();
    let file = installation.file_path();
    let config = installation.data_dir().join("masters/master-1.toml");
    python::script(
        &installation.file(),
        "console_oidc.py",
        &[&binary, &file.to_string_lossy(), &config.to_string_lossy()],
    );
}
