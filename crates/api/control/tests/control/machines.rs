//! Tests of host commands, agent updates and image pulls against the fake agent.

use barque_proto::agent::v1::MachineCommand;
use barque_proto::agent::v1::machine_command::Action;
use barque_proto::control::v1::run_command_response::Message as Reply;
use barque_proto::control::v1::*;
use bytes::Bytes;
use tonic::{Code, Status};

use crate::world::{World, next};

async fn run(world: &World, command: MachineCommand) -> Result<(String, i32), Status> {
    let request =
        RunCommandRequest { instance: "machine-1".into(), command: Some(command), ..Default::default() };
    let mut responses = world.machines().run_command(request).await?.into_inner();
    let mut output = Vec::new();
    while let Some(response) = next(&mut responses).await? {
        match response.message.unwrap() {
            Reply::Output(chunk) => output.extend(chunk.data),
            Reply::End(end) => return Ok((String::from_utf8(output).unwrap(), end.exit_code)),
        }
    }
    panic!("stream ended without a final frame");
}

fn command(line: &str) -> MachineCommand {
    let command = line.split_whitespace().map(str::to_owned).collect();
    MachineCommand { command, time_limit_s: 5, ..Default::default() }
}

#[tokio::test]
async fn command_carries_caller() {
    let world = World::start().await;
    assert_eq!(
        run(&world, command("uptime -p")).await.unwrap(),
        ("arn:aws:iam::000000000000:root: uptime -p".into(), 2)
    );
    let prune = MachineCommand { action: Action::PruneImages.into(), ..Default::default() };
    assert_eq!(run(&world, prune).await.unwrap().1, 0);
}

#[tokio::test]
async fn rejects_invalid_commands() {
    let world = World::start().await;
    for (invalid, expected) in [
        (command(""), "command is missing"),
        (MachineCommand { time_limit_s: 0, ..command("true") }, "time_limit_s must be 1 to 86400"),
        (MachineCommand { action: Action::CollectLogs.into(), ..command("true") }, "mutually exclusive"),
        (MachineCommand { action: 77, ..command("") }, "unknown value"),
        (MachineCommand { input: vec![0; 1_048_577].into(), ..command("cat") }, "input exceeds"),
    ] {
        let error = run(&world, invalid).await.unwrap_err();
        assert!(error.code() == Code::InvalidArgument && error.message().contains(expected), "{error}");
    }
}

#[tokio::test]
async fn agent_update_sends_uploaded_or_master_binary() {
    let world = World::start().await;
    let update = async |requests: Vec<UpdateAgentRequest>| {
        world.machines().update_agent(tokio_stream::iter(requests)).await.unwrap().into_inner()
    };
    let first = UpdateAgentRequest { instance: "machine-1".into(), ..Default::default() };
    let chunk = UpdateAgentRequest { chunk: Bytes::from(vec![1; 1_000_000]), ..Default::default() };
    let response = update(vec![first.clone(), chunk.clone(), chunk]).await;
    assert_eq!((response.version.as_str(), response.update.len()), ("2000000", 16));
    let same = update(vec![first.clone()]).await;
    assert_eq!((same.version.as_str(), same.update.as_str()), ("0", ""));

    let own_size = std::fs::metadata(std::env::current_exe().unwrap()).unwrap().len();
    let from_master = update(vec![UpdateAgentRequest { from_master: true, ..first }]).await;
    assert_eq!(from_master.version, own_size.to_string());
}

#[tokio::test]
async fn pull_returns_image_or_error() {
    let world = World::start().await;
    let pull = async |reference: &str| {
        let request = PullImageRequest {
            instance: "machine-1".into(),
            reference: reference.into(),
            ..Default::default()
        };
        let mut responses = world.instances().pull_image(request).await?.into_inner();
        next(&mut responses).await
    };
    let image = pull("web:1").await.unwrap().unwrap().image.unwrap();
    assert_eq!((image.reference.as_str(), image.image_id.as_str()), ("web:1", "sha256:1"));
    assert_eq!(pull("none").await.unwrap_err().message(), "no such image");
    assert_eq!(pull("").await.unwrap_err().code(), Code::InvalidArgument);
}
