use super::*;
use expect_test::{Expect, expect};
use std::ops::RangeInclusive;

fn binary(levels: RangeInclusive<u32>) -> Binary {
    let release = barque_model_codec::Release { version: "0.2.0".into(), levels };
    Binary { path: "new".into(), release, sha256: "new".into() }
}

/// Builds a snapshot in which the first master leads. `a` runs the old release, `a=` the new one; `a+` is a
/// learner, `a-` is unreachable, `a~` lags and `a!` has another fault.
fn view(level: u32, masters: &str) -> MastersSnapshot {
    let master = |text: &str| {
        let (name, marks) = text.split_at(1);
        let (version, sha256) = if marks.contains('=') { ("0.2.0", "new") } else { ("0.1.0", "old") };
        Master {
            name: name.into(),
            grpc: String::new(),
            is_voter: !marks.contains('+'),
            is_reachable: !marks.contains('-'),
            matched_index: if marks.contains('~') { 10 } else { 4990 },
            fault: if marks.contains('!') { format!("{name} lacks blobs") } else { String::new() },
            release: Some(Release {
                version: version.into(),
                program_sha256: sha256.into(),
                ..Release::default()
            }),
        }
    };
    let masters: Vec<Master> = masters.split(' ').map(master).collect();
    MastersSnapshot { level, leader: masters[0].name.clone(), last_log_index: 5000, masters }
}

fn check(level: u32, masters: &str, levels: RangeInclusive<u32>, expected: &Expect) {
    let seen = view(level, masters);
    let program = binary(levels);
    let output = match steps(&seen, &program, &[]) {
        Ok(steps) => render(&seen, &program, &[], &steps),
        Err(reason) => format!("rejected: {reason}"),
    };
    expected.assert_eq(&output);
}

#[test]
fn upgrades_followers_before_leader() {
    check(
        1,
        "a c b d+",
        1..=2,
        &expect![[r#"
            master d: 0.1.0 -> 0.2.0
            master b: 0.1.0 -> 0.2.0
            master c: 0.1.0 -> 0.2.0
            master a: 0.1.0 -> 0.2.0, after transferring leadership"#]],
    );
    check(1, "a= b c=", 1..=2, &expect!["master b: 0.1.0 -> 0.2.0"]);
    check(1, "a= b= c=", 1..=2, &expect!["nothing to do: everything runs release 0.2.0"]);
}

#[test]
fn rejects_unsafe_upgrades() {
    check(
        1,
        "a b! c",
        1..=2,
        &expect!["rejected: b lacks blobs; wait until `barque status` no longer reports that"],
    );
    check(
        1,
        "a b- c",
        1..=2,
        &expect!["rejected: master b is unreachable; start it, or remove it with `barque master rm b`"],
    );
    check(
        1,
        "a b~ c",
        1..=2,
        &expect!["rejected: master b is 4990 entries behind; wait until it has caught up"],
    );
    check(
        2,
        "a b c",
        1..=1,
        &expect![
            "rejected: Cannot downgrade to release 0.2.0: it supports feature levels up to 1, and the masters are at level 2."
        ],
    );
    check(
        1,
        "a b c",
        1..=3,
        &expect![
            "rejected: Cannot upgrade directly to release 0.2.0: it supports feature levels 1 to 3, and the masters are at level 1. Finalize the previous upgrade (`barque upgrade --finalize`), or upgrade to an intermediate release first."
        ],
    );
}

#[test]
fn upgrades_only_named_masters() {
    let seen = view(1, "a b c");
    let program = binary(1..=2);
    assert_eq!(steps(&seen, &program, &["c".into()]).unwrap(), ["c"]);
    assert!(
        steps(&seen, &program, &["x".into()]).unwrap_err().to_string().contains("the masters are: a, b, c")
    );
}
