//! Tests processes that are suspended and later resumed, as on a paused VM or a swapping host.

use barque_proto::control::v1::{CreateClusterRequest, GetClusterRequest};
use chaos_tests::api::{self, Api};
use chaos_tests::need::{Need, require};
use chaos_tests::processes::Process;
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, report, workload};
use nix::sys::signal::Signal;
use std::time::{Duration, Instant};

const TASKS: u32 = 6;

fn process(pid: u32) -> Process {
    Process::find(pid.cast_signed()).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_leader_serves_no_stale_reads() {
    let installation = Installation::start(Options::without_agents()).await;
    let mut times = Vec::new();
    for number in 0..5 {
        let leader = installation.master(&api::leader(&installation).await);
        let masters = installation.file().masters;
        let other = Api::new(&masters.iter().find(|master| master.name != leader.name).unwrap().grpc);
        let paused = process(leader.pid);
        let started = Instant::now();
        paused.signal(Signal::SIGSTOP);
        let name = format!("while-{number}-slept");
        wait::until("a write succeeds without the paused leader", TIMEOUT, async || {
            let request = CreateClusterRequest { name: name.clone(), tags: Vec::new(), ..Default::default() };
            other.clusters().create_cluster(request).await.map(|_| ()).map_err(|status| status.to_string())
        })
        .await;
        times.push(started.elapsed());
        paused.signal(Signal::SIGCONT);
        // The resumed master still believes that it is the leader. It must confirm its leadership before it
        // serves the read.
        let request = GetClusterRequest { cluster: name, stale: false };
        let read = Api::new(&leader.grpc).clusters().get_cluster(request).await;
        read.expect("a linearizable read should see every write acknowledged before it began");
    }
    report::distribution("leader paused to first acknowledged write", &times);
    let pids: Vec<u32> = installation.file().masters.iter().map(|master| master.pid).collect();
    assert!(pids.into_iter().all(|pid| process(pid).is_running()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn resumed_agent_stops_replaced_tasks() {
    require(&[Need::Oci]);

    let installation = Installation::start(Options::new(Runtime::Oci)).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    workload::register_web(&installation, "web", "1").await;
    workload::create_service(&api, "web", "web", TASKS).await;
    let before = workload::steady(&api, "web", TASKS).await;

    // A short pause has no effect.
    let agent = process(installation.agent("agent-1").pid);
    let containers = installation.containers();
    agent.signal(Signal::SIGSTOP);
    let paused_at = Instant::now();
    wait::until("the agent has been paused for three seconds", TIMEOUT, async || {
        if paused_at.elapsed() > Duration::from_secs(3) { Ok(()) } else { Err("not yet") }
    })
    .await;
    agent.signal(Signal::SIGCONT);
    assert_eq!(workload::steady(&api, "web", TASKS).await.len(), before.len());
    assert_eq!(installation.containers(), containers);

    // A long pause marks the instance as lost. Its containers keep running until the agent resumes.
    agent.signal(Signal::SIGSTOP);
    wait::until("its tasks are replaced on other instances", TIMEOUT, async || {
        let tasks = api.tasks_of("web", "RUNNING").await.map_err(|status| status.to_string())?;
        let elsewhere = tasks.iter().filter(|task| {
            task.connected && task.instance_name != "agent-1" && workload::last_status(task) == "RUNNING"
        });
        let count = elsewhere.count();
        if count == TASKS as usize { Ok(()) } else { Err(format!("{count} of {TASKS}")) }
    })
    .await;
    assert_eq!(installation.containers().len(), TASKS as usize + 2);
    agent.signal(Signal::SIGCONT);
    wait::until("the container count matches the desired count", TIMEOUT, async || {
        let instances = api.list_instances().await.map_err(|status| status.to_string())?;
        let all_connected =
            instances.iter().filter_map(|view| view.instance.as_ref()).all(|instance| instance.connected);
        let tasks = api.tasks_of("web", "RUNNING").await.unwrap();
        let containers = installation.containers();
        let is_converged = tasks.len() == TASKS as usize && containers.len() == TASKS as usize;
        if all_connected && is_converged {
            Ok(())
        } else {
            Err(format!("{} tasks, {} containers", tasks.len(), containers.len()))
        }
    })
    .await;
    let after = workload::steady(&api, "web", TASKS).await;
    assert!(after.iter().all(|task| installation.containers().contains_key(&workload::id(task))));
}
