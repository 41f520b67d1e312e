//! The recorded log of feature level 6, at which IAM's rows replace the tables of users and policies.

use std::sync::Arc;

use barque_model::{PolicyName, UserName};
use barque_state::command::{CreateUser, PutPolicy};
use barque_state::store::{Commit, IAM_LEVEL, IndexEntry, Key, Row, Write};
use barque_state::{Command, iam};

fn commit(write: Write) -> Command {
    Command::Commit(Commit { level: IAM_LEVEL, conditions: Vec::new(), writes: vec![write] })
}

fn put(key: Key, indexes: Vec<IndexEntry>) -> Command {
    commit(Write::Put { row: Arc::new(Row { indexes, ..Row::new(key, vec![1]) }), quota: 10 })
}

/// Returns the commands of the recorded log.
pub(crate) fn script() -> Vec<Command> {
    let create_user = |name| {
        Command::CreateUser(CreateUser {
            name: UserName::new(name).unwrap(),
            id: "AIDA1".into(),
            tags: Vec::new(),
        })
    };
    let certificate = IndexEntry::new(iam::CERTIFICATE_INDEX, "operator/ann");
    vec![
        create_user("ann"),
        Command::PutPolicy(PutPolicy { name: PolicyName::new("read").unwrap(), document: "{}".into() }),
        Command::RaiseFeatureLevel(IAM_LEVEL),
        create_user("bob"),
        put(Key::new("iam:user", "ann"), vec![IndexEntry::unique(iam::USER_INDEX, "ann"), certificate]),
        put(iam::migrated_key(), Vec::new()),
        put(Key::new("iam:policy", "write"), vec![IndexEntry::unique(iam::POLICY_INDEX, "write")]),
        put(Key::new("iam:access-key", "AKIA1"), vec![IndexEntry::new(iam::USER_INDEX, "ann")]),
        commit(Write::Delete(Key::new("iam:user", "ann"))),
    ]
}
