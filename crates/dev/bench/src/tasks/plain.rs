//! What the Engine can do when nobody stands between: as many `docker run` at once as a service has tasks.

use crate::start::IMAGE;
use crate::subprocess::said;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Seconds until each number of containers runs. As those of services, the earlier ones run on meanwhile.
pub(super) async fn start(counts: &[u32]) -> anyhow::Result<Vec<f64>> {
    let (mut names, mut took_s) = (Vec::new(), Vec::new());
    for count in counts {
        let (begun, mut starts) = (Instant::now(), JoinSet::new());
        for _ in 0..*count {
            let name = format!("bench-{:x}", rand::random::<u64>());
            names.push(name.clone());
            starts.spawn(async move {
                said("docker", &["run", "--detach", "--init", "--network", "host", "--name", &name, IMAGE])
                    .await
            });
        }
        let started: anyhow::Result<()> = starts.join_all().await.into_iter().collect();
        took_s.push(started.map(|()| begun.elapsed().as_secs_f64()));
    }
    // One by one: Engine 20.10 can hang for good when it is to kill fifty at once.
    for name in &names {
        said("docker", &["rm", "--force", name]).await?;
    }
    took_s.into_iter().collect()
}
