//! The effects of IAM's rows, and revocations.

use crate::support::show;
use crate::{apply_and_show, check};
use barque_model::{Revocation, limits};
use barque_state::builder::Builder;
use barque_state::command::RevokeIdentity;
use barque_state::store::{BASE_LEVEL, Commit, IndexEntry, Key, Row, Write};
use barque_state::{Command, Entry, RequestId, State, StateParts, iam};
use expect_test::expect;
use std::sync::Arc;

fn commit(write: Write) -> Command {
    Command::Commit(Commit { level: BASE_LEVEL, conditions: Vec::new(), writes: vec![write] })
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
fn rows_emit_user_events_and_revoke_certificates() {
    check(
        |world| {
            let commands = [
                put_limited_user(),
                put(Key::new("iam:access-key", "AKIA1"), vec![IndexEntry::new(iam::USER_INDEX, "ann")]),
                delete_user(),
            ];
            commands.map(|command| apply_and_show(world, command)).concat()
        },
        expect![[r#"
            done
              UserChanged ann
              ResourceChanged iam:user/ann
            done
              UserChanged ann
              ResourceChanged iam:access-key/AKIA1
            done
              IdentityRevoked operator/ann
              UserChanged ann
              ResourceChanged iam:user/ann
        "#]],
    );
}

#[test]
fn keeps_user_whose_certificate_cannot_be_revoked() {
    let mut world = Builder::new("default");
    world.accept(put_limited_user());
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

#[test]
fn agent_revocations_expire_with_certificates() {
    check(
        |world| {
            let revoke =
                |identity: &str| Command::RevokeIdentity(RevokeIdentity { identity: identity.into() });
            let mut text = apply_and_show(world, revoke("agent/1"));
            text += &apply_and_show(world, revoke("operator/ann"));
            world.wait_ms(limits::AGENT_REVOCATION_RETENTION_MS);
            text += &apply_and_show(world, revoke("agent/2"));
            text + &format!("{:?}", world.state().revocations().keys())
        },
        expect![[r#"
            done
              IdentityRevoked agent/1
            done
              IdentityRevoked operator/ann
            done
              IdentityRevoked agent/2
            ["agent/2", "operator/ann"]"#]],
    );
}
