use crate::{apply_and_show, check};
use barque_model::{PolicyName, UserName};
use barque_state::Command;
use barque_state::command::{
    ChangeUserPolicies, CreateAccessKey, CreateUser, DeleteAccessKey, DeletePolicy, DeleteUser, PutPolicy,
    RevokeIdentity, SetAccessKeyStatus,
};
use expect_test::expect;

fn ann() -> UserName {
    UserName::new("ann").unwrap()
}

fn policy(name: &str) -> PolicyName {
    PolicyName::new(name).unwrap()
}

fn create() -> Command {
    Command::CreateUser(CreateUser { name: ann(), id: "AIDA1".into(), tags: Vec::new() })
}

fn put(name: &str, document: &str) -> Command {
    Command::PutPolicy(PutPolicy { name: policy(name), document: document.into() })
}

fn change(attached: &[&str], detached: &[&str]) -> Command {
    let names = |names: &[&str]| names.iter().map(|name| policy(name)).collect();
    Command::ChangeUserPolicies(ChangeUserPolicies {
        user: ann(),
        attached: names(attached),
        detached: names(detached),
    })
}

fn key(id: &str) -> Command {
    Command::CreateAccessKey(CreateAccessKey { user: ann(), id: id.into(), sealed_secret: vec![1] })
}

#[test]
fn limits_user_to_two_keys_and_deletes_them_with_user() {
    check(
        |world| {
            let inactive = SetAccessKeyStatus { id: "AKIA1".into(), is_active: false };
            let commands = [
                key("AKIA1"),
                create(),
                create(),
                key("AKIA1"),
                key("AKIA1"),
                key("AKIA2"),
                key("AKIA3"),
                Command::SetAccessKeyStatus(inactive.clone()),
                Command::SetAccessKeyStatus(inactive),
                Command::DeleteAccessKey(DeleteAccessKey { id: "AKIA2".into() }),
            ];
            let mut text = commands.map(|command| apply_and_show(world, command)).concat();
            let found = |world: &barque_state::builder::Builder| {
                let found = world.state().access_key("AKIA1");
                format!("{:?}\n", found.map(|(user, key)| (user.name.to_string(), key.is_active)))
            };
            text += &found(world);
            text += &apply_and_show(world, Command::DeleteUser(DeleteUser { name: ann() }));
            text + &found(world)
        },
        expect![[r#"
            rejected: The user ann does not exist.
            done
              UserChanged ann
            rejected: User ann already exists.
            done
              UserChanged ann
            rejected: An access key with this ID already exists.
            done
              UserChanged ann
            rejected: User ann has 2 access keys, and cannot have more: delete one first.
            done
              UserChanged ann
            done
            done
              UserChanged ann
            Some(("ann", false))
            done
              UserChanged ann
            None
        "#]],
    );
}

/// An operator with the user's name has full permissions until the first policy is attached, and must not
/// regain them when it is detached.
#[test]
fn user_stays_limited_after_last_policy_is_detached() {
    check(
        |world| {
            let is_limited =
                |world: &barque_state::builder::Builder| world.state().user(&ann()).unwrap().is_limited;
            apply_and_show(world, create());
            let before = is_limited(world);
            let mut text = apply_and_show(world, change(&["read"], &[]));
            text += &apply_and_show(world, put("read", "{}"));
            text += &apply_and_show(world, put("read", "{}"));
            text += &apply_and_show(world, change(&["read"], &["read"]));
            let untouched = is_limited(world);
            text += &apply_and_show(world, change(&["read"], &[]));
            text += &apply_and_show(world, Command::DeletePolicy(DeletePolicy { name: policy("read") }));
            text += &apply_and_show(world, change(&[], &["read"]));
            text += &apply_and_show(world, Command::DeletePolicy(DeletePolicy { name: policy("read") }));
            format!("{text}{before} {untouched} {}", is_limited(world))
        },
        expect![[r#"
            rejected: The policy read does not exist.
            done
              PolicyChanged read
            done
            done
            done
              UserChanged ann
            rejected: User ann has the policy read: detach it before you delete it.
            done
              UserChanged ann
            done
              PolicyChanged read
            false false true"#]],
    );
}

/// An operator without a user has full permissions, so deleting the user must not widen what the certificate
/// allows.
#[test]
fn deleting_limited_user_revokes_certificates() {
    check(
        |world| {
            apply_and_show(world, create());
            let mut text = apply_and_show(world, Command::DeleteUser(DeleteUser { name: ann() }));
            apply_and_show(world, create());
            apply_and_show(world, put("read", "{}"));
            apply_and_show(world, change(&["read"], &[]));
            text += &apply_and_show(world, Command::DeleteUser(DeleteUser { name: ann() }));
            text + &format!("{:?}", world.state().revocations().keys())
        },
        expect![[r#"
            done
              UserChanged ann
            done
              IdentityRevoked operator/ann
              UserChanged ann
            ["operator/ann"]"#]],
    );
}

#[test]
fn agent_revocations_expire_with_certificates() {
    check(
        |world| {
            let revoke =
                |identity: &str| Command::RevokeIdentity(RevokeIdentity { identity: identity.into() });
            let mut text = apply_and_show(world, revoke("agent/1"));
            text += &apply_and_show(world, revoke("operator/ann"));
            world.wait_ms(barque_model::limits::AGENT_REVOCATION_RETENTION_MS);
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
