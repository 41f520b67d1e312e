//! The replacement of the tables of users and policies by IAM's rows.

use crate::support::show;
use crate::{apply_and_show, check};
use barque_model::{Revocation, UserName, limits};
use barque_state::builder::Builder;
use barque_state::command::CreateUser;
use barque_state::store::{Commit, IAM_LEVEL, IndexEntry, Key, Row, Write};
use barque_state::{Command, Entry, RequestId, State, StateParts, iam};
use expect_test::expect;
use std::sync::Arc;

fn create_user(name: &str) -> Command {
    Command::CreateUser(CreateUser {
        name: UserName::new(name).unwrap(),
        id: "AIDA1".into(),
        tags: Vec::new(),
    })
}

fn commit(write: Write) -> Command {
    Command::Commit(Commit { level: IAM_LEVEL, conditions: Vec::new(), writes: vec![write] })
}

fn put(key: Key, indexes: Vec<IndexEntry>) -> Command {
    commit(Write::Put { row: Arc::new(Row { indexes, ..Row::new(key, Vec::new()) }), quota: 10 })
}

fn put_limited_user() -> Command {
    let certificate = IndexEntry::new(iam::CERTIFICATE_INDEX, "operator/ann");
    put(Key::new("iam:user", "ann"), vec![IndexEntry::unique(iam::USER_INDEX, "ann"), certificate])
}

fn delete_user() -> Command {
    commit(Write::Delete(Key::new("iam:user", "ann")))
}

#[test]
fn level_freezes_tables_and_marker_replaces_them() {
    check(
        |world| {
            let commands = [
                create_user("ann"),
                Command::RaiseFeatureLevel(IAM_LEVEL),
                create_user("bob"),
                put_limited_user(),
                put(iam::migrated_key(), Vec::new()),
                put(Key::new("iam:access-key", "AKIA1"), vec![IndexEntry::new(iam::USER_INDEX, "ann")]),
                delete_user(),
            ];
            let step = |command| {
                let text = apply_and_show(world, command);
                format!("{text}  users in the table: {}\n", world.state().users().count())
            };
            commands.map(step).concat()
        },
        expect![[r#"
            done
              UserChanged ann
              users in the table: 1
            done
              FeatureLevelRaised 6
              users in the table: 1
            rejected: Users and policies are IAM resources from feature level 6 on.
              users in the table: 1
            done
              ResourceChanged iam:user/ann
              users in the table: 1
            done
              ResourceChanged iam:migration/complete
              users in the table: 0
            done
              UserChanged ann
              ResourceChanged iam:access-key/AKIA1
              users in the table: 0
            done
              IdentityRevoked operator/ann
              UserChanged ann
              ResourceChanged iam:user/ann
              users in the table: 0
        "#]],
    );
}

#[test]
fn keeps_user_whose_certificate_cannot_be_revoked() {
    let mut world = Builder::new("default");
    for command in
        [Command::RaiseFeatureLevel(IAM_LEVEL), put(iam::migrated_key(), Vec::new()), put_limited_user()]
    {
        world.accept(command);
    }
    let revocation = |number| Revocation { identity: format!("operator/{number}"), revoked_at: world.now() };
    let revocations = (0..limits::REVOCATIONS_MAX).map(revocation).collect();
    let mut state = State::from_parts(StateParts { revocations, ..world.state().to_parts() });
    let applied = state.apply(&Entry {
        index: state.last_applied() + 1,
        proposed_at: world.now(),
        request: RequestId(u128::MAX),
        principal: String::new(),
        calls: Vec::new(),
        command: delete_user(),
    });
    expect![[r#"
        rejected: Too many revocations: replace the certificate authority.
    "#]]
    .assert_eq(&show(&applied));
    assert!(state.store() == world.state().store());
}
