//! Tests sign-in to the console through an OpenID Connect provider.

use chaos_tests::need::{Need, require};
use chaos_tests::{Installation, Options, binary, command_line, python};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs the AWS clients and oidc-provider-mock"]
async fn only_a_verified_person_with_a_role_gets_a_session() {
    require(&[Need::AwsClients, Need::Python("oidc_provider_mock")]);

    let installation = Installation::start(Options::without_agents().with_tls()).await;
    command_line::allow_loopback(&installation);

    let file = installation.file();
    let masters =
        file.masters.iter().map(|master| format!("https://{}", master.aws.trim_start_matches("https://")));
    let masters = Vec::from_iter(masters).join(",");
    let config = installation.data_dir().join("masters/master-1.toml");
    let command = format!(r#"'{}' config "$@" --config '{}'"#, binary::path().display(), config.display());

    python::script(&file, "console_oidc.py", &["127.0.0.1", "", &masters, "sh", "-c", &command, "sh"]);
}
