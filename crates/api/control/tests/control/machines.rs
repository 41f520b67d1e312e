//! Commands on machines, programs for agents and images for machines, to an agent that is a conversation.

use barque_proto::agent::v1::MachineCommand;
use barque_proto::agent::v1::machine_command::Action;
use barque_proto::control::v1::run_command_response::Message as Answer;
use barque_proto::control::v1::*;
use bytes::Bytes;
use tonic::{Code, Status};

use crate::world::{World, next};

async fn run(world: &World, command: MachineCommand) -> Result<(String, i32), Status> {
    let request =
        RunCommandRequest { instance: "machine-1".into(), command: Some(command), ..Default::default() };
    let mut answers = world.machines().run_command(request).await?.into_inner();
    let mut output = Vec::new();
    while let Some(answer) = next(&mut answers).await? {
        match answer.message.unwrap() {
            Answer::Output(said) => output.extend(said.data),
            Answer::End(end) => return Ok((String::from_utf8(output).unwrap(), end.exit_code)),
        }
    }
    panic!("it ended without its end");
}

fn command(words: &str) -> MachineCommand {
    let command = words.split_whitespace().map(str::to_owned).collect();
    MachineCommand { command, time_limit_s: 5, ..Default::default() }
}

#[tokio::test]
async fn a_command_comes_with_who_wants_it() {
    let world = World::start().await;
    assert_eq!(
        run(&world, command("uptime -p")).await.unwrap(),
        ("arn:aws:iam::000000000000:root: uptime -p".into(), 2)
    );
    let prune = MachineCommand { action: Action::PruneImages.into(), ..Default::default() };
    assert_eq!(run(&world, prune).await.unwrap().1, 0);
}

#[tokio::test]
async fn what_cannot_be_run_is_refused_before_the_agent_hears_of_it() {
    let world = World::start().await;
    for (wrong, expected) in [
        (command(""), "command is missing"),
        (MachineCommand { time_limit_s: 0, ..command("true") }, "time_limit_s must be 1 to 86400"),
        (MachineCommand { action: Action::CollectLogs.into(), ..command("true") }, "exclude each other"),
        (MachineCommand { action: 77, ..command("") }, "a later release"),
        (MachineCommand { input: vec![0; 1_048_577].into(), ..command("cat") }, "input has more than"),
    ] {
        let refused = run(&world, wrong).await.unwrap_err();
        assert!(refused.code() == Code::InvalidArgument && refused.message().contains(expected), "{refused}");
    }
}

#[tokio::test]
async fn an_agent_gets_a_program_whole_or_that_of_the_master() {
    let world = World::start().await;
    let update = async |requests: Vec<UpdateAgentRequest>| {
        world.machines().update_agent(tokio_stream::iter(requests)).await.unwrap().into_inner()
    };
    let first = UpdateAgentRequest { instance: "machine-1".into(), ..Default::default() };
    let chunk = UpdateAgentRequest { chunk: Bytes::from(vec![1; 1_000_000]), ..Default::default() };
    let answer = update(vec![first.clone(), chunk.clone(), chunk]).await;
    assert_eq!((answer.version.as_str(), answer.update.len()), ("2000000", 16));
    let same = update(vec![first.clone()]).await;
    assert_eq!((same.version.as_str(), same.update.as_str()), ("0", ""));

    let own = std::fs::metadata(std::env::current_exe().unwrap()).unwrap().len();
    let from_master = update(vec![UpdateAgentRequest { from_master: true, ..first }]).await;
    assert_eq!(from_master.version, own.to_string());
}

#[tokio::test]
async fn an_image_is_pulled_or_the_reason_given() {
    let world = World::start().await;
    let pull = async |reference: &str| {
        let request = PullImageRequest {
            instance: "machine-1".into(),
            reference: reference.into(),
            ..Default::default()
        };
        let mut answers = world.instances().pull_image(request).await?.into_inner();
        next(&mut answers).await
    };
    let image = pull("web:1").await.unwrap().unwrap().image.unwrap();
    assert_eq!((image.reference.as_str(), image.image_id.as_str()), ("web:1", "sha256:1"));
    assert_eq!(pull("none").await.unwrap_err().message(), "no such image");
    assert_eq!(pull("").await.unwrap_err().code(), Code::InvalidArgument);
}
