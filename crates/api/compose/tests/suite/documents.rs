//! Interpolation and merging. The expected values are those of `docker compose config` 5.5.

use crate::Fixture;
use serde_json::json;

#[test]
fn interpolates_all_forms() {
    let cases = [
        ("$SET ${SET} $$SET $ 5$ $1 $UNSET.", "value value $SET $ 5$ $1 ."),
        ("${UNSET-d} ${EMPTY-d} ${EMPTY:-d} ${SET:+r} ${EMPTY+r} ${EMPTY:+r}.", "d  d r r ."),
        (
            r#"${UNSET:-${ALSO:-${SET}}} ${UNSET:-{"a":1}} ${SET:-a}b} ${UNSET:-$$}"#,
            r#"value {"a":1} valueb} $"#,
        ),
        ("${SET:?} ${EMPTY?} ${COMPOSE_PROJECT_NAME} $OUTER", "value  shop process"),
    ];
    for (template, expected) in cases {
        let mut fixture =
            Fixture::new(&format!("services: {{a: {{image: i, environment: {{A: '{template}'}}}}}}"))
                .with(".env", "SET=value\nEMPTY=\nOUTER=file\n");
        fixture.options.environment.insert("OUTER".into(), "process".into());
        assert_eq!(fixture.environment("a")["A"], expected);
    }
}

#[test]
fn reads_environment_files() {
    let compose = "
services:
  a:
    image: i
    env_file: [a.env, {path: absent.env, required: false}, {path: raw.env, format: raw}]
    environment: [OVERRIDDEN=yaml, DROPPED, SET]";
    let file = r#"# comment
export SPACED = a b   # comment
HASH=a#b
SINGLE='$SET \n it\'s'
DOUBLE="$SET\t\"q\" \$SET \\" # comment
LINES="a
b"
COLON: ${HASH}2
OVERRIDDEN=file
DROPPED=file
"#;
    let fixture =
        Fixture::new(compose).with(".env", "SET=value").with("a.env", file).with("raw.env", "RAW=\"$SET\"");
    let expected = json!({"SPACED": "a b", "HASH": "a#b", "SINGLE": "$SET \\n it's", "DOUBLE": "value\t\"q\" $SET \\",
        "LINES": "a\nb", "COLON": "a#b2", "OVERRIDDEN": "yaml", "SET": "value", "RAW": "\"$SET\""});
    assert_eq!(fixture.environment("a"), expected);
}

#[test]
fn splits_commands() {
    let fixture = Fixture::new(
        r#"
services:
  a:
    image: i
    command: sh -c "echo \"a b\" 'c'" it\'s '' "a\nb" 'a\nb' --color=#fff
  b: {image: i, entrypoint: [], command: a && b}"#,
    );
    let expected = json!(["sh", "-c", "echo \"a b\" 'c'", "it's", "", "a\nb", "a\\nb", "--color=#fff"]);
    assert_eq!(fixture.container("a")["command"], expected);
    assert_eq!(fixture.container("b")["entryPoint"], json!(["a"]));
}

#[test]
fn merges_anchors_overrides_extensions_and_inclusions() {
    let compose = "
include: [other/compose.yaml]
x-first: &first {image: first, user: a}
x-second: &second {image: second, working_dir: /b}
services:
  web:
    <<: [*first, *second]
    ports: ['80:80']
    volumes: ['/a:/data']
    environment: {A: 1, B: true}
  child:
    extends: {file: base/base.yaml, service: base}
    cap_add: [SYS_TIME]
    command: [c]";
    let overrides = "
services:
  web: {user: !reset null, ports: !override ['90:80'], volumes: ['/b:/data'], environment: [B=false]}
  child: {cap_add: [KILL]}";
    let fixture = Fixture::new(compose)
        .with("compose.override.yaml", overrides)
        .with(
            "base/base.yaml",
            "services: {base: {image: i, env_file: e, cap_add: [NET_ADMIN], command: [a, b]}}",
        )
        .with("base/e", "BASE=1")
        .with("other/compose.yaml", "services: {other: {image: 'other:$TAG'}}")
        .with("other/.env", "TAG=9");
    let web = fixture.container("web");
    let child = fixture.container("child");
    assert_eq!(json!([web["image"], web["workingDirectory"], web["user"]]), json!(["first", "/b", null]));
    assert_eq!(fixture.environment("web"), json!({"A": "1", "B": "false"}));
    assert_eq!(
        fixture.documents("web").0["volumes"][0],
        json!({"name": "host-1", "host": {"sourcePath": "/b"}})
    );
    assert_eq!(web["mountPoints"].as_array().unwrap().len(), 1);
    let project = fixture.project();
    assert_eq!(
        project.services.iter().flat_map(|it| &it.ports).map(|it| it.published).collect::<Vec<_>>(),
        [90]
    );
    assert_eq!(child["linuxParameters"]["capabilities"]["add"], json!(["NET_ADMIN", "SYS_TIME", "KILL"]));
    assert_eq!((&child["command"], fixture.environment("child")), (&json!(["c"]), json!({"BASE": "1"})));
    assert_eq!(fixture.container("other")["image"], "other:9");
}

#[test]
fn selects_services_by_profile_and_name_without_changing_them() {
    let mut fixture = Fixture::new(
        "
services:
  app: {image: i, depends_on: [db]}
  db: {image: i}
  debug: {image: i, profiles: [debug], container_name: shell}
  broken: {image: i, profiles: [never], unknown: 1}",
    );
    let names =
        |fixture: &Fixture| fixture.project().services.into_iter().map(|it| it.name).collect::<Vec<_>>();
    let app = fixture.documents("app");
    assert_eq!(names(&fixture), ["db", "app"]);
    fixture.options.profiles = vec!["debug".into()];
    assert_eq!((names(&fixture).join(" "), fixture.documents("app")), ("db debug app".into(), app.clone()));
    fixture.options.services = vec!["app".into()];
    assert_eq!((names(&fixture).join(" "), fixture.documents("app")), ("db app".into(), app));
}
