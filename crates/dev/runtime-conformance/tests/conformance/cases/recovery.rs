//! What a restarted agent finds.

use barque_runtime::{ContainerState, LogQuery, LogSource};

use crate::bench::{Bench, ended, tcp, text, told_end};
use crate::case::cases;

cases! {
    "opened again it finds what runs, as it was" => Life, finds_running;
    "opened again it finds what ended while nobody looked, with its code" => Life, finds_ended;
    "opened again it finds what was created" => Life, finds_created;
    "opened again it tells the end of what it did not start" => Life, tells_end;
    "opened again it stops, removes and adds containers of an old task" => Life, goes_on;
    "opened again it has the logs" => Life, finds_logs;
}

async fn finds_running(mut bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &["trap", "0"]);
    spec.port_mappings = vec![tcp(80, 0)];
    bench.run(&spec).await;
    let before = bench.observed(&spec.id).await.expect("listed");
    bench.reopen().await;
    assert_eq!(bench.observed(&spec.id).await.expect("found again"), before);
}

async fn finds_ended(mut bench: Bench) {
    bench.prepare().await;
    let spec = bench.spec("app", &["sleep", "0.2"]);
    let code = bench.spec("code", &["exit", "17"]);
    bench.run(&spec).await;
    bench.run(&code).await;
    bench.reopen().await;
    assert_eq!(bench.ended(&spec.id).await, ended(0));
    assert_eq!(bench.ended(&code.id).await, ended(17));
}

async fn finds_created(mut bench: Bench) {
    bench.prepare().await;
    let spec = bench.spec("app", &["exit", "4"]);
    bench.runtime.create_container(&spec).await.expect("create");
    bench.reopen().await;
    assert_eq!(bench.state(&spec.id).await, ContainerState::Created);
    bench.runtime.start_container(&spec.id).await.expect("start");
    assert_eq!(bench.ended(&spec.id).await, ended(4));
}

async fn tells_end(mut bench: Bench) {
    let id = bench.run_app(&["trap", "8"]).await;
    bench.ready(&id).await;
    bench.reopen().await;
    let mut events = bench.runtime.events();
    bench.runtime.signal_container(&id, 15).await.expect("signal");
    assert_eq!(told_end(&mut events, &id).await, ended(8));
}

async fn goes_on(mut bench: Bench) {
    let old = bench.run_app(&["trap", "0"]).await;
    bench.ready(&old).await;
    bench.reopen().await;
    let added = bench.spec("added", &["exit", "2"]);
    bench.run(&added).await;
    assert_eq!(bench.ended(&added.id).await, ended(2));
    bench.runtime.signal_container(&old, 15).await.expect("signal");
    assert_eq!(bench.ended(&old).await, ended(0));
    bench.runtime.remove_container(&old).await.expect("remove");
    assert_eq!(bench.observed(&old).await, None);
}

async fn finds_logs(mut bench: Bench) {
    let id = bench.run_app(&["echo", "before the fall"]).await;
    bench.ended(&id).await;
    bench.reopen().await;
    let lines = bench.lines(&id, LogQuery::default()).await;
    assert_eq!(text(&lines, LogSource::Stdout), "before the fall");
    bench.runtime.remove_container(&id).await.expect("remove");
    bench.reopen().await;
    let lines = bench.lines(&id, LogQuery::default()).await;
    assert_eq!(text(&lines, LogSource::Stdout), "before the fall");
}
