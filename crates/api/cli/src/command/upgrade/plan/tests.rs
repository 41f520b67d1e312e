use super::*;
use expect_test::{Expect, expect};
use std::ops::RangeInclusive;

fn program(levels: RangeInclusive<u32>) -> Program {
    let release = barque_codec::Release { version: "0.2.0".into(), levels };
    Program { path: "new".into(), release, sha256: "new".into() }
}

/// Masters at a feature level, the first one leads. `a` of the old release, `a=` of the new one, `a+` without a vote, `a-` silent, `a~`
/// behind.
fn seen(level: u32, masters: &str) -> Seen {
    let master = |text: &str| {
        let (name, marks) = text.split_at(1);
        let (version, sha256) = if marks.contains('=') { ("0.2.0", "new") } else { ("0.1.0", "old") };
        Master {
            name: name.into(),
            grpc: String::new(),
            has_vote: !marks.contains('+'),
            is_reachable: !marks.contains('-'),
            matched_index: if marks.contains('~') { 10 } else { 4990 },
            release: Some(Release {
                version: version.into(),
                program_sha256: sha256.into(),
                ..Release::default()
            }),
        }
    };
    let masters: Vec<Master> = masters.split(' ').map(master).collect();
    Seen { level, leader: masters[0].name.clone(), last_log_index: 5000, masters }
}

fn check(level: u32, masters: &str, levels: RangeInclusive<u32>, expected: &Expect) {
    let (seen, program) = (seen(level, masters), program(levels));
    let said = match steps(&seen, &program, &[]) {
        Ok(steps) => words(&seen, &program, &[], &steps),
        Err(why) => format!("refused: {why}"),
    };
    expected.assert_eq(&said);
}

#[test]
fn followers_come_first_and_the_leader_last() {
    check(
        1,
        "a c b d+",
        1..=2,
        &expect![[r"
        master d: 0.1.0 -> 0.2.0
        master b: 0.1.0 -> 0.2.0
        master c: 0.1.0 -> 0.2.0
        master a: 0.1.0 -> 0.2.0, after it has handed leadership over"]],
    );
    check(1, "a= b c=", 1..=2, &expect!["master b: 0.1.0 -> 0.2.0"]);
    check(1, "a= b= c=", 1..=2, &expect!["nothing to do: everything is of release 0.2.0"]);
}

#[test]
fn what_is_unsafe_is_refused() {
    check(
        1,
        "a b- c",
        1..=2,
        &expect!["refused: b does not answer: start it first, or take it out with `barque master rm b`"],
    );
    check(1, "a b~ c", 1..=2, &expect!["refused: b is 4990 entries behind: wait until it has caught up"]);
    check(
        2,
        "a b c",
        1..=1,
        &expect![
            "refused: The masters are at feature level 2, and release 0.2.0 knows no higher one than 1: there is no way back to it."
        ],
    );
    check(
        1,
        "a b c",
        1..=3,
        &expect![
            "refused: Release 0.2.0 knows the feature levels 1 to 3, and the masters are at 1: that is too far for one step. Finish the last upgrade first (`barque upgrade --finalize`), or go over to a release between."
        ],
    );
}

#[test]
fn one_can_go_first() {
    let (seen, program) = (seen(1, "a b c"), program(1..=2));
    assert_eq!(steps(&seen, &program, &["c".into()]).unwrap(), ["c"]);
    assert!(steps(&seen, &program, &["x".into()]).unwrap_err().contains("the masters are: a, b, c"));
}
