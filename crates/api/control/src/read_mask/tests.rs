use barque_proto::control::v1::{ListTasksRequest, ListTasksResponse, TaskView};
use barque_proto::types::v1::{ContainerState, Task};
use prost::Message;
use prost_types::FieldMask;

use super::*;
use crate::method::{DESCRIPTORS, method};

fn list_tasks() -> &'static Maskable {
    method("/barque.control.v1.TaskService/ListTasks").unwrap().maskable.as_ref().unwrap()
}

fn parse(paths: &[&str]) -> Result<Option<ReadMask>, Status> {
    let read_mask = Some(FieldMask { paths: paths.iter().map(ToString::to_string).collect() });
    let request = ListTasksRequest { page_size: 7, cluster: "c".into(), read_mask, ..Default::default() };
    list_tasks().parse(&request.encode_to_vec())
}

/// Returns a task that is long enough for lengths of two bytes.
fn task() -> Task {
    let container = |name: &str| ContainerState {
        name: name.repeat(100),
        image: "nginx".into(),
        exit_code: Some(0),
        ..Default::default()
    };
    Task { id: "a".into(), revision: 3, containers: vec![container("x"), container("y")], ..Task::default() }
}

fn filter(paths: &[&str]) -> TaskView {
    let view = TaskView { task: Some(task()), arn: "arn".into(), connected: true, ..TaskView::default() };
    let response = ListTasksResponse { tasks: vec![view; 2], next_page_token: "next".into() };
    let filtered = parse(paths).unwrap().unwrap().filter(&response.encode_to_vec()).unwrap();
    let mut filtered = ListTasksResponse::decode(&filtered[PREFIX_BYTES..]).unwrap();
    assert_eq!((filtered.tasks.len(), filtered.next_page_token.as_str()), (2, "next"));
    filtered.tasks.pop().unwrap()
}

#[test]
fn keeps_only_selected_fields() {
    let of_task = |task| TaskView { task: Some(task), ..TaskView::default() };
    assert_eq!(filter(&["arn"]), TaskView { arn: "arn".into(), ..TaskView::default() });
    assert_eq!(filter(&["zone"]), TaskView::default());
    assert_eq!(filter(&["task.revision"]), of_task(Task { revision: 3, ..Task::default() }));
    assert_eq!(filter(&["task.id", "task"]), of_task(task()));
    assert_eq!(filter(&["task", "task.id"]), of_task(task()));
    let containers =
        task().containers.into_iter().map(|each| ContainerState { image: String::new(), ..each });
    assert_eq!(
        filter(&["task.containers.*.name", "task.containers.exit_code"]),
        of_task(Task { containers: containers.collect(), ..Task::default() })
    );
}

#[test]
fn empty_mask_and_wildcard_select_everything() {
    assert!(parse(&[]).unwrap().is_none() && parse(&["arn", "*"]).unwrap().is_none());
}

#[test]
fn rejects_invalid_masks() {
    let long = "x".repeat(257);
    let masks: [&[&str]; 7] = [
        &["task.state"],
        &["*", "tasks"],
        &["arn.x"],
        &["task.*.id"],
        &[""],
        &[&long],
        &["arn"; PATHS_MAX + 1],
    ];
    let errors = masks.map(|paths| parse(paths).err().unwrap());
    assert!(errors.iter().all(|error| error.code() == tonic::Code::InvalidArgument));
    expect_test::expect![[r"
        read_mask: invalid path 'task.state': barque.types.v1.Task has no field 'state'
        read_mask: invalid path 'tasks': barque.control.v1.TaskView has no field 'tasks'
        read_mask: invalid path 'arn.x': 'arn' is not a message, so it can only be selected as a whole
        read_mask: invalid path 'task.*.id': barque.types.v1.Task has no field '*'
        read_mask: invalid path '': barque.control.v1.TaskView has no field ''
        read_mask: a path is longer than 256 bytes
        read_mask: a mask has at most 512 paths"]]
    .assert_eq(&errors.each_ref().map(Status::message).join("\n"));
    // A mask whose length exceeds the message.
    assert!(list_tasks().parse(&[10 << 3 | 2, 0xff, 0x7f, 0]).is_err());
}

/// A `read_mask` on any other kind of RPC would be ignored, or would buffer a stream.
#[test]
fn every_read_mask_is_on_unary_list() {
    for service in DESCRIPTORS.services() {
        for rpc in service.methods().filter(|rpc| rpc.input().get_field_by_name(FIELD_NAME).is_some()) {
            let has_items = rpc.output().get_field(ITEMS_NUMBER).is_some_and(|items| items.is_list());
            assert!(
                has_items && Maskable::of(&rpc).is_some() && !rpc.is_server_streaming(),
                "{}",
                rpc.name()
            );
        }
    }
}
