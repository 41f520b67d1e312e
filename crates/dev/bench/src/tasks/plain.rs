//! Baseline without an orchestrator: one concurrent `docker run` per task.

use crate::start::IMAGE;
use crate::subprocess::run_command;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Starts one batch of containers per entry of `counts` and returns the seconds that each batch took. Earlier
/// batches keep running, as they do with services.
pub(super) async fn start(counts: &[u32]) -> anyhow::Result<Vec<f64>> {
    let mut names = Vec::new();
    let mut elapsed_s = Vec::new();
    for count in counts {
        let start_time = Instant::now();
        let mut starts = JoinSet::new();
        for _ in 0..*count {
            let name = format!("bench-{:x}", rand::random::<u64>());
            names.push(name.clone());
            starts.spawn(async move {
                run_command(
                    "docker",
                    &["run", "--detach", "--init", "--network", "host", "--name", &name, IMAGE],
                )
                .await
            });
        }
        let started: anyhow::Result<()> = starts.join_all().await.into_iter().collect();
        elapsed_s.push(started.map(|()| start_time.elapsed().as_secs_f64()));
    }
    // Removed one at a time, because Docker Engine 20.10 can hang forever when it kills fifty at once.
    for name in &names {
        run_command("docker", &["rm", "--force", name]).await?;
    }
    elapsed_s.into_iter().collect()
}
