//! Tests of `ExecuteCommand` and its terminal sessions.

use std::sync::Arc;

use barque_gateway::{Limits, UserKeys, serve};
use barque_identity::{Acceptor, Clients, Security};
use barque_model::{InstanceId, TaskStatus};
use barque_operations::Consistency;
use barque_proto::agent::v1::stream_frame::Frame;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::{ContainerExecRequest, Output, StreamEnd, StreamFrame};
use barque_streams::{AgentStream, NotConnected, Streams};
use barque_test_support::aws::{ECS_TARGET, recorded_at, send, signed_in_session};
use expect_test::expect;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::mpsc;
use tokio_tungstenite::client_async;
use tokio_util::sync::CancellationToken;

use super::master::Master;
use super::plugin::Plugin;
use crate::data_channel::{Ticket, Tickets};

/// A fake agent whose shell prints a banner, echoes its input and exits on `exit`.
struct FakeShellAgent;

#[async_trait::async_trait]
impl Streams for FakeShellAgent {
    async fn open(&self, _instance: InstanceId, request: StreamRequest) -> Result<AgentStream, NotConnected> {
        let StreamRequest::Exec(exec_request) = request else { panic!("expected an exec request") };
        let (to_agent, inbound) = mpsc::channel(4);
        let (outbound, from_agent) = mpsc::channel(4);
        tokio::spawn(shell(exec_request, inbound, outbound));
        Ok(AgentStream { to_agent, from_agent })
    }
}

async fn shell(
    exec_request: ContainerExecRequest,
    mut inbound: mpsc::Receiver<StreamFrame>,
    outbound: mpsc::Sender<StreamFrame>,
) {
    let output = |text: String| Frame::Output(Output { data: text.into_bytes().into(), stderr: false });
    let mut next =
        output(format!("{} {:?} tty={}\r\n", exec_request.container, exec_request.command, exec_request.tty));
    loop {
        let is_end = matches!(next, Frame::End(_));
        if outbound.send(StreamFrame { frame: Some(next) }).await.is_err() || is_end {
            return;
        }
        next = match inbound.recv().await.and_then(|frame| frame.frame) {
            Some(Frame::Input(input)) if input.starts_with(b"exit") => {
                Frame::End(StreamEnd { exit_code: 3, error: String::new() })
            }
            Some(Frame::Input(input)) => output(String::from_utf8_lossy(&input).repeat(2000)),
            Some(Frame::Resize(size)) => output(format!("{}x{}\r\n", size.columns, size.rows)),
            _ => return,
        };
    }
}

fn plain() -> Acceptor {
    Security::plain().acceptor(Clients::Web).unwrap()
}

/// Starts a master and returns it with the ARNs of two tasks: one with execute command enabled, and one
/// without.
async fn fixture() -> (Master, Value, Value) {
    let master = Master::with_agents(recorded_at, Arc::new(FakeShellAgent)).await;
    let container = |name: &str| json!({"name": name, "image": "busybox:1", "memory": 16});
    let one = json!({"family": "one", "containerDefinitions": [container("app")]});
    let two = json!({"family": "two", "containerDefinitions": [container("app"), container("db")]});
    for definition in [one, two] {
        master.ok("RegisterTaskDefinition", definition).await;
    }
    let mut arns = Vec::new();
    for (definition, enabled) in [("two", true), ("one", false)] {
        let run = json!({"taskDefinition": definition, "enableExecuteCommand": enabled});
        let task = master.ok("RunTask", run).await["tasks"][0].clone();
        assert_eq!(task["enableExecuteCommand"], enabled);
        let id = task["taskArn"].as_str().unwrap().rsplit('/').next().unwrap().parse().unwrap();
        master.report(id, TaskStatus::Running).await;
        arns.push(task["taskArn"].clone());
    }
    let [enabled_task, disabled_task] = arns.try_into().unwrap();
    (master, enabled_task, disabled_task)
}

#[tokio::test]
async fn plugin_opens_terminal_and_exchanges_data() {
    let (master, task, _) = fixture().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let shutdown = CancellationToken::new();
    let served = tokio::spawn(serve(master.gateway.clone(), listener, plain(), shutdown.clone()));
    let described = master.ok("DescribeTasks", json!({"tasks": [task]})).await;
    let agent = &described["tasks"][0]["containers"][1]["managedAgents"][0];
    assert_eq!((&agent["name"], &agent["lastStatus"]), (&json!("ExecuteCommandAgent"), &json!("RUNNING")));

    let execute = json!({"task": task, "container": "db", "command": "sh -c 'ls /'", "interactive": true});
    let response = master.ok("ExecuteCommand", execute.clone()).await;
    let session = &response["session"];
    let id = session["sessionId"].as_str().unwrap();
    let url = session["streamUrl"].as_str().unwrap();
    assert_eq!(url, format!("ws://127.0.0.1:7030/v1/data-channel/{id}?role=publish_subscribe"));
    assert_eq!(response["containerArn"], described["tasks"][0]["containers"][1]["containerArn"]);

    let mut plugin = Plugin::connect(address, session).await;
    plugin.until("120x40").await;
    assert!(plugin.output.starts_with("db [\"sh\", \"-c\", \"ls /\"] tty=true\r\n"), "{}", plugin.output);
    plugin.type_text("0123456789").await;
    plugin.until(&"0123456789".repeat(2000)).await;
    plugin.type_text("exit\r").await;
    let closed = plugin.closed().await.expect("a channel_closed message is sent");
    assert_eq!((&closed["SessionId"], &closed["Output"]), (&session["sessionId"], &json!("")));

    // A master that shuts down notifies its terminal clients.
    let response = master.ok("ExecuteCommand", execute).await;
    let mut plugin = Plugin::connect(address, &response["session"]).await;
    plugin.until("120x40").await;
    shutdown.cancel();
    assert_eq!(plugin.closed().await.unwrap()["Output"], "The session was ended.");
    drop(plugin);
    served.await.unwrap();
}

/// Role credentials are not stored, so the ticket must carry the session token.
#[tokio::test]
async fn role_terminal_closes_when_permission_is_revoked() {
    let master = Master::with_agents(recorded_at, Arc::new(FakeShellAgent)).await;
    let task = master.task_with_role("deployer").await;
    master.report(task.id, TaskStatus::Running).await;
    let all = json!({"Version": "2012-10-17",
        "Statement": [{"Effect": "Allow", "Action": "ecs:ExecuteCommand", "Resource": "*"}]});
    master.put_role_policy("deployer", &all).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let served = tokio::spawn(serve(master.gateway.clone(), listener, plain(), CancellationToken::new()));
    let credentials = master.operations.role_credentials(&task).unwrap();
    let execute = json!({"task": task.id.to_string(), "command": "sh", "interactive": true}).to_string();
    let key = (credentials.access_key_id.as_str(), credentials.secret_access_key.as_str());
    let target = format!("{ECS_TARGET}.ExecuteCommand");
    let headers = ("application/x-amz-json-1.1", target.as_str());
    let request = signed_in_session(key, Some(&credentials.session_token), headers, execute.into_bytes());
    let (status, _, response) = send(master.gateway.router(), request).await;
    assert_eq!(status, 200, "{response}");
    let session = serde_json::from_str::<Value>(&response).unwrap()["session"].clone();
    let mut plugin = Plugin::connect(address, &session).await;
    plugin.until("120x40").await;
    assert_eq!(
        Plugin::connect(address, &session).await.closed().await,
        None,
        "a ticket can be used only once"
    );

    master.iam("DeleteRolePolicy", json!({"RoleName": "deployer", "PolicyName": "own"})).await;
    let closed = plugin.closed().await.expect("a channel_closed message is sent");
    let reason = closed["Output"].as_str().unwrap();
    assert!(reason.contains("is not authorized to perform: ecs:ExecuteCommand"), "{reason}");
    served.abort();
}

#[tokio::test]
async fn rejects_invalid_ticket() {
    let (master, task, _) = fixture().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let served = tokio::spawn(serve(master.gateway.clone(), listener, plain(), CancellationToken::new()));
    let execute = json!({"task": task, "container": "db", "command": "sh", "interactive": true});
    let mut session = master.ok("ExecuteCommand", execute).await["session"].clone();
    session["tokenValue"] = "7b7d.00".into();
    assert_eq!(Plugin::connect(address, &session).await.closed().await, None);
    served.abort();
}

#[tokio::test]
async fn rejects_invalid_commands_with_ecs_messages() {
    let (master, enabled_task, disabled_task) = fixture().await;
    let check = async |change: Value, expected: expect_test::Expect| {
        let mut input =
            json!({"task": enabled_task, "container": "app", "command": "sh", "interactive": true});
        input.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        expected.assert_eq(&master.rejected("ExecuteCommand", input).await);
    };
    check(
        json!({"interactive": false}),
        expect!["InvalidParameterException: Interactive is the only mode supported currently."],
    )
    .await;
    check(json!({"task": disabled_task}), expect!["InvalidParameterException: The execute command failed because execute command was not enabled when the task was run or the execute command agent isn’t running. Wait and try again or run a new task with execute command enabled and try again."]).await;
    check(
        json!({"container": "web"}),
        expect!["InvalidParameterException: The task has no container named 'web'."],
    )
    .await;
    check(json!({"container": ""}), expect!["InvalidParameterException: The task has more than one container. Specify the container in which to run the command."]).await;
    check(
        json!({"command": "sh -c 'ls"}),
        expect!["InvalidParameterException: The command has an unterminated quote."],
    )
    .await;
    check(json!({"command": " "}), expect!["InvalidParameterException: Command cannot be blank."]).await;
    check(json!({"cluster": "none"}), expect!["ClusterNotFoundException: Cluster not found."]).await;
}

#[tokio::test]
async fn rejects_session_when_cluster_requires_a_bucket() {
    let (master, task, _) = fixture().await;
    let run = json!({"task": task, "container": "app", "command": "sh", "interactive": true});
    let configure = async |configuration: Value| {
        let configuration = json!({"executeCommandConfiguration": configuration});
        master.ok("UpdateCluster", json!({"cluster": "default", "configuration": configuration})).await;
    };
    configure(json!({"logging": "OVERRIDE", "logConfiguration": {"s3BucketName": "sessions"}})).await;
    let error = master.rejected("ExecuteCommand", run.clone()).await;
    assert!(error.contains("s3BucketName"), "{error}");
    configure(json!({"logging": "DEFAULT"})).await;
    master.ok("ExecuteCommand", run).await;
}

/// Connections that present no ticket must not use up terminal slots.
#[tokio::test]
async fn unauthenticated_connections_do_not_block_terminals() {
    let (master, task, _) = fixture().await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let served = tokio::spawn(serve(master.gateway.clone(), listener, plain(), CancellationToken::new()));
    let execute = json!({"task": task, "container": "db", "command": "sh", "interactive": true});
    let session = master.ok("ExecuteCommand", execute).await["session"].clone();
    let mut silent = Vec::new();
    for _ in 0..Limits::default().sessions_max {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.2:0".parse().unwrap()).unwrap();
        let stream = socket.connect(address).await.unwrap();
        silent.push(client_async(session["streamUrl"].as_str().unwrap(), stream).await);
    }
    assert!(
        silent.iter().any(Result::is_ok) && silent.iter().any(Result::is_err),
        "unauthenticated connections have their own limit"
    );
    Plugin::connect(address, &session).await.until("120x40").await;
    served.abort();
}

/// A caller can forge a ticket with its own key, without calling `ExecuteCommand`. The session must still be
/// audited.
#[tokio::test]
async fn forged_ticket_is_audited() {
    let master = Master::with_agents(recorded_at, Arc::new(FakeShellAgent)).await;
    let task = master.task_with_role("web").await;
    master.report(task.id, TaskStatus::Running).await;
    let all = json!({"Version": "2012-10-17",
        "Statement": [{"Effect": "Allow", "Action": "ecs:ExecuteCommand", "Resource": "*"}]});
    let ann = master.user("ann", &[("exec", all)]).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let served = tokio::spawn(serve(master.gateway.clone(), listener, plain(), CancellationToken::new()));
    let ticket = Ticket {
        session: "hers".to_owned(),
        cluster: "default".to_owned(),
        task: task.id.to_string(),
        container: "main".to_owned(),
        command: vec!["sh".to_owned()],
    };
    let keys = Arc::new(UserKeys::new(master.operations.to_context(), None));
    let forged = Tickets::new(keys, Arc::new(recorded_at)).seal(ticket, &ann.id, None).await.unwrap();
    let session = json!({"streamUrl": "ws://127.0.0.1:7030/v1/data-channel/hers", "tokenValue": forged});
    Plugin::connect(address, &session).await.until("120x40").await;
    master.operations.flush_audit_trail().await;
    let trail = master.operations.audit_trail(0, 100, Consistency::Linearizable).await.unwrap().0;
    let last = &trail.last().expect("an audit record exists").record;
    assert_eq!((last.action.as_str(), last.outcome.as_str()), ("ecs:ExecuteCommand", "OK"));
    assert!(
        last.principal.ends_with("user/ann") && last.resources.contains(&task.id.to_string()),
        "{last:?}"
    );
    served.abort();
}
