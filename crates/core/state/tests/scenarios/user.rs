use crate::{check, tell};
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
fn a_user_has_two_keys_at_most_and_none_once_he_is_gone() {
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
            let mut text = commands.map(|command| tell(world, command)).concat();
            let found = |world: &barque_state::builder::Builder| {
                let found = world.state().access_key("AKIA1");
                format!("{:?}\n", found.map(|(user, key)| (user.name.to_string(), key.is_active)))
            };
            text += &found(world);
            text += &tell(world, Command::DeleteUser(DeleteUser { name: ann() }));
            text + &found(world)
        },
        expect![[r#"
            rejected: There is no user ann.
            done
              UserChanged ann
            rejected: User ann exists already.
            done
              UserChanged ann
            rejected: An access key of this id exists.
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

/// An operator of his name is an administrator until the first policy, and must not become one by losing it.
#[test]
fn who_ever_had_a_policy_stays_limited_without_one() {
    check(
        |world| {
            let is_limited =
                |world: &barque_state::builder::Builder| world.state().user(&ann()).unwrap().is_limited;
            tell(world, create());
            let before = is_limited(world);
            let mut text = tell(world, change(&["read"], &[]));
            text += &tell(world, put("read", "{}"));
            text += &tell(world, put("read", "{}"));
            text += &tell(world, change(&["read"], &["read"]));
            let untouched = is_limited(world);
            text += &tell(world, change(&["read"], &[]));
            text += &tell(world, Command::DeletePolicy(DeletePolicy { name: policy("read") }));
            text += &tell(world, change(&[], &["read"]));
            text += &tell(world, Command::DeletePolicy(DeletePolicy { name: policy("read") }));
            format!("{text}{before} {untouched} {}", is_limited(world))
        },
        expect![[r#"
            rejected: There is no policy read.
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

/// Without a user an operator may do everything: what his certificate was good for must not grow by deleting him.
#[test]
fn the_certificates_of_a_limited_user_go_with_him() {
    check(
        |world| {
            tell(world, create());
            let mut text = tell(world, Command::DeleteUser(DeleteUser { name: ann() }));
            tell(world, create());
            tell(world, put("read", "{}"));
            tell(world, change(&["read"], &[]));
            text += &tell(world, Command::DeleteUser(DeleteUser { name: ann() }));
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
fn revocations_of_agents_are_forgotten_once_their_certificates_have_expired() {
    check(
        |world| {
            let revoke =
                |identity: &str| Command::RevokeIdentity(RevokeIdentity { identity: identity.into() });
            let mut text = tell(world, revoke("agent/1"));
            text += &tell(world, revoke("operator/ann"));
            world.wait_ms(barque_model::limits::AGENT_REVOCATION_KEPT_MS);
            text += &tell(world, revoke("agent/2"));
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
