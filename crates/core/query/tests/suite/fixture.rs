//! A one-line container instance notation for table-style tests.

use std::collections::BTreeMap;

use barque_query::Subject;

/// `connected version=1.14.5 ec2=i-1 registered=1529360908000 tasks=3 groups=service:web,family:job stack=prod gpu=`
#[derive(Debug, Default, Clone)]
pub(crate) struct Instance {
    connected: bool,
    version: Option<String>,
    ec2: Option<String>,
    registered_at_ms: u64,
    tasks: u64,
    groups: Vec<String>,
    attributes: BTreeMap<String, String>,
}

impl Instance {
    pub(crate) fn new(fixture: &str) -> Self {
        let mut instance = Self::default();
        for word in fixture.split_whitespace() {
            match word.split_once('=') {
                None if word == "connected" => instance.connected = true,
                None => panic!("unknown word {word}"),
                Some(("version", value)) => instance.version = Some(value.into()),
                Some(("ec2", value)) => instance.ec2 = Some(value.into()),
                Some(("registered", value)) => instance.registered_at_ms = value.parse().unwrap(),
                Some(("tasks", value)) => instance.tasks = value.parse().unwrap(),
                Some(("groups", value)) => instance.groups = value.split(',').map(Into::into).collect(),
                Some((name, value)) => {
                    instance.attributes.insert(name.into(), value.into());
                }
            }
        }
        instance
    }
}

impl Subject for Instance {
    fn agent_connected(&self) -> bool {
        self.connected
    }

    fn agent_version(&self) -> Option<&str> {
        self.version.as_deref()
    }

    fn ec2_instance_id(&self) -> Option<&str> {
        self.ec2.as_deref()
    }

    fn registered_at_ms(&self) -> u64 {
        self.registered_at_ms
    }

    fn running_tasks_count(&self) -> u64 {
        self.tasks
    }

    fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes.get(name).map(String::as_str)
    }

    fn any_task_group(&self, accept: &mut dyn FnMut(&str) -> bool) -> bool {
        self.groups.iter().any(|group| accept(group))
    }
}
