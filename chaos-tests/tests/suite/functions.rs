//! Tests of Lambda functions, with boto3 and AWS's runtime client in real containers.

use chaos_tests::need::{Need, require};
use chaos_tests::{Installation, Options, Runtime, processes, python, wait};

async fn assert_functions_run(options: Options) {
    let installation = Installation::start(Options { has_function_runtime: true, ..options }).await;
    python::script(&installation.file(), "functions.py", &[]);

    if options.runtime == Runtime::Docker {
        let owner = format!("label=dev.barque.owner={}", installation.agent("agent-1").data_dir.display());
        wait::until("the functions' pause containers are removed", wait::TIMEOUT, async || {
            let running = processes::docker(None, &["ps", "--format={{.Names}}", "--filter", &owner]);
            if running.contains("barque-lambda") { Err(running) } else { Ok(()) }
        })
        .await;
    }

    // Pulled images would outlive the installation in the shared Docker Engine.
    let records = std::fs::read_dir(installation.agent("agent-1").data_dir.join("docker-images"));
    let records = records.into_iter().flatten().map(|entry| entry.unwrap().path());
    let pulled: Vec<String> = records.map(|path| std::fs::read_to_string(path).unwrap()).collect();
    drop(installation);
    for reference in pulled {
        let _ = processes::docker(None, &["rmi", &reference]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/services: slow"]
async fn functions_run_on_oci() {
    require(&[Need::Oci, Need::Python("awscli, awslambdaric")]);

    assert_functions_run(Options { agents: 2, ..Options::new(Runtime::Oci) }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/services: slow"]
async fn functions_run_on_docker() {
    require(&[Need::Docker, Need::Python("awscli, awslambdaric")]);

    assert_functions_run(Options { masters: 1, agents: 1, ..Options::new(Runtime::Docker) }).await;
}
