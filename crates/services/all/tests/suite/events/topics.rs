//! SNS topics, their subscribers and their publishers.

use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::Fixture;
use super::webhooks::respond;

const TOPIC: &str = "arn:aws:sns:us-east-1:000000000000:pager";

async fn start() -> Fixture {
    let fixture = Fixture::start().await;
    barque_services::allow_api_destination_networks(
        &fixture.master.operations,
        vec!["127.0.0.0/8".parse().unwrap()],
    );
    fixture.ok("sns:CreateTopic", json!({"Name": "pager"})).await;
    fixture
}

/// Subscribes a new listener, and returns it with the token that it has received.
async fn subscribe(fixture: &Fixture, attributes: Value) -> (TcpListener, Value) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}/", listener.local_addr().unwrap());
    fixture
        .ok(
            "sns:Subscribe",
            json!({"TopicArn": TOPIC, "Protocol": "http", "Endpoint": endpoint, "Attributes": attributes}),
        )
        .await;

    let token = receive(&listener, "200 OK").await["Token"].take();
    (listener, token)
}

async fn confirmed(fixture: &Fixture, attributes: Value) -> TcpListener {
    let (listener, token) = subscribe(fixture, attributes).await;
    fixture.ok("sns:ConfirmSubscription", json!({"TopicArn": TOPIC, "Token": token})).await;
    listener
}

async fn receive(listener: &TcpListener, status: &str) -> Value {
    let request = respond(listener, status).await;
    serde_json::from_str(request.split_once("\r\n\r\n").unwrap().1).unwrap()
}

/// Returns the JSON document that the next notification carries.
async fn receive_document(listener: &TcpListener) -> Value {
    serde_json::from_str(receive(listener, "200 OK").await["Message"].as_str().unwrap()).unwrap()
}

async fn publish(fixture: &Fixture, level: &str) -> Value {
    let attributes = json!({"level": {"DataType": "String", "StringValue": level}});
    fixture
        .ok("sns:Publish", json!({"TopicArn": TOPIC, "Message": level, "MessageAttributes": attributes}))
        .await["MessageId"]
        .take()
}

#[tokio::test]
async fn only_confirmed_and_matching_subscriptions_receive_a_message() {
    let fixture = start().await;
    let (listener, token) = subscribe(&fixture, json!({"FilterPolicy": r#"{"level": ["high"]}"#})).await;
    publish(&fixture, "high").await;
    fixture.ok("sns:ConfirmSubscription", json!({"TopicArn": TOPIC, "Token": token})).await;
    publish(&fixture, "low").await;

    let id = publish(&fixture, "high").await;

    assert_eq!(receive(&listener, "200 OK").await["MessageId"], id);
    fixture.until("nothing else is queued", || fixture.rows("events:delivery").is_empty()).await;
}

/// The dead subscriber holds more deliveries than may run concurrently for one queue.
#[tokio::test]
async fn dead_subscriber_delays_no_other() {
    let fixture = start().await;
    let dead = confirmed(&fixture, json!({})).await;
    let live = confirmed(&fixture, json!({})).await;

    publish(&fixture, "first").await;
    let mut unanswered = vec![dead.accept().await.unwrap()];
    receive(&live, "200 OK").await;

    for number in 1..40 {
        let id = publish(&fixture, "high").await;
        if number < 32 {
            unanswered.push(dead.accept().await.unwrap());
        }
        assert_eq!(receive(&live, "200 OK").await["MessageId"], id);
    }

    // A timeout would have closed the connection, and freed a slot.
    let first = unanswered.swap_remove(0).0.into_std().unwrap();
    let error = std::io::copy(&mut &first, &mut std::io::sink()).unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::WouldBlock);
}

#[tokio::test]
async fn unanswered_subscriber_gets_its_messages_from_the_next_leader() {
    let mut fixture = start().await;
    let dead = confirmed(&fixture, json!({})).await;
    let live = confirmed(&fixture, json!({})).await;

    let id = publish(&fixture, "high").await;
    let unanswered = dead.accept().await.unwrap();
    assert_eq!(receive(&live, "503 Service Unavailable").await["MessageId"], id);
    assert_eq!(receive(&live, "200 OK").await["MessageId"], id);

    fixture.workers.shutdown().await;
    drop(unanswered);
    fixture.start_workers();
    assert_eq!(receive(&dead, "200 OK").await["MessageId"], id);
}

#[tokio::test]
async fn alarm_publishes_only_if_the_policy_of_the_topic_allows_it() {
    let fixture = start().await;
    let listener = confirmed(&fixture, json!({})).await;
    let alarm = json!({"AlarmName": "errors", "Namespace": "Shop", "MetricName": "Errors", "Statistic": "Sum", "Period": 60,
        "EvaluationPeriods": 1, "Threshold": 1, "ComparisonOperator": "GreaterThanThreshold", "AlarmActions": [TOPIC], "OKActions": [TOPIC]});
    fixture.ok("cloudwatch:PutMetricAlarm", alarm).await;
    let set = |state: &str| {
        fixture.ok(
            "cloudwatch:SetAlarmState",
            json!({"AlarmName": "errors", "StateValue": state, "StateReason": "test"}),
        )
    };

    set("ALARM").await;
    let document = receive_document(&listener).await;
    assert_eq!([&document["NewStateValue"], &document["Trigger"]["MetricName"]], ["ALARM", "Errors"]);

    let statement = json!({"Effect": "Allow", "Principal": {"Service": "events.amazonaws.com"}, "Action": "sns:Publish", "Resource": TOPIC});
    let policy = json!({"Version": "2012-10-17", "Statement": [statement]}).to_string();
    fixture
        .ok(
            "sns:SetTopicAttributes",
            json!({"TopicArn": TOPIC, "AttributeName": "Policy", "AttributeValue": policy}),
        )
        .await;
    set("OK").await;
    let is_denial = |item: &Value| {
        item["summary"].as_str().unwrap().starts_with("Failed")
            && item["data"].to_string().contains("sns:Publish")
    };
    let history =
        || fixture.rows(<barque_monitoring::AlarmHistoryItem as barque_service_kit::Resource>::KIND);
    fixture.until("the history has the denial", || history().iter().any(is_denial)).await;
}

#[tokio::test]
async fn default_policy_admits_no_user() {
    let fixture = start().await;
    let user = fixture
        .master
        .user("ann", &[json!({"Effect": "Allow", "Action": "sns:Subscribe", "Resource": "*"})])
        .await;
    let unasked = json!({"TopicArn": TOPIC, "Protocol": "email", "Endpoint": "a@example.com", "Attributes": {"barque:Confirmed": "true"}});

    for (action, input) in
        [("sns:Publish", json!({"TopicArn": TOPIC, "Message": "text"})), ("sns:Subscribe", unasked)]
    {
        let error = fixture.master.call_as(&user, action, input).await.unwrap_err();
        assert_eq!(error.code, barque_service_kit::Code::AccessDenied, "{error}");
    }
}

#[tokio::test]
async fn rule_publishes_events_and_dead_letters() {
    let fixture = start().await;
    let listener = confirmed(&fixture, json!({})).await;
    let missing = "arn:aws:lambda:us-east-1:000000000000:function:missing";
    fixture.add_rule("orders", json!({"source": ["shop"]}), json!({"Arn": TOPIC})).await;
    fixture
        .add_rule(
            "broken",
            json!({"source": ["mill"]}),
            json!({"Arn": missing, "DeadLetterConfig": {"Arn": TOPIC}}),
        )
        .await;

    fixture.put_event("shop", json!({"id": 1})).await;
    assert_eq!(receive_document(&listener).await["detail"], json!({"id": 1}));

    fixture.put_event("mill", json!({})).await;
    let letter = receive(&listener, "200 OK").await;
    assert_eq!(letter["MessageAttributes"]["TARGET_ARN"]["Value"], missing);
    assert!(letter["Message"].as_str().unwrap().contains("mill"), "{letter}");
}

#[tokio::test]
async fn repeated_subscription_queues_one_mail_that_waits_for_a_relay() {
    let fixture = start().await;
    for _ in 0..3 {
        fixture
            .ok(
                "sns:Subscribe",
                json!({"TopicArn": TOPIC, "Protocol": "email", "Endpoint": "ops@example.com"}),
            )
            .await;
    }

    fixture.until_failure("mail.relay").await;
    assert_eq!(fixture.rows("events:delivery").len(), 1);
}

#[tokio::test]
#[ignore = "ci: slow"]
async fn health_alarm_that_finds_a_full_queue_is_recorded_as_a_failure() {
    let fixture = start().await;
    let _dead = confirmed(&fixture, json!({})).await;
    let tags = json!([{"Key": "barque:health-alarms", "Value": "true"}]);
    fixture.ok("sns:TagResource", json!({"ResourceArn": TOPIC, "Tags": tags})).await;

    fixture.until("the confirmation has left the queue", || fixture.rows("events:delivery").is_empty()).await;
    for _ in 0..barque_outbox::QUEUE_LENGTH_MAX {
        publish(&fixture, "low").await;
    }
    let alarms = fixture.master.operations.replica().alarms();
    alarms.set(barque_replica::AlarmKind::BackupFailed, Some("a backup has failed".to_owned()));

    let has_failure = |status: &Value| !status["failureCount"].is_null();
    fixture
        .until("the loss is recorded", || fixture.rows("events:target-status").iter().any(has_failure))
        .await;
}
