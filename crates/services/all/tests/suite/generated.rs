//! Compares the generated files with the list of services. Run with `UPDATE_EXPECT=1` to regenerate them.

use expect_test::expect_file;

const PREAMBLE: &str = "\
# Other AWS services

<!-- Generated from the services' operation lists. Update with `UPDATE_EXPECT=1 cargo test -p barque-services`. -->

This page lists every operation of the AWS services that Barque serves besides [ECS](aws-operations.md).

- **supported**: The operation takes effect. A request that sets one of its refused fields is rejected with an error
  that names the field. If values follow `=`, only those values are accepted.
- **recorded only**: Barque stores and returns the input, which has no other effect. The same holds for recorded
  fields. `barque recorded` lists those in use, each with what does not happen as a result.
- **refused**: The operation returns a 400 error that names it: `UnknownOperationException`, `InvalidAction` in XML, or
  `UnsupportedOperation` in EC2. So does every operation of a service that is not on this page.

[Refused settings](refusals.md) gives the reason for each refusal.
";

#[test]
fn operations_table_is_up_to_date() {
    let mut services = barque_services::all();
    services.push(barque_ecs::session_service(|_, _| false));

    let table = barque_gateway::services_reference(&services);
    expect_file!["../../../../../deploy/docs/reference/aws-services.md"]
        .assert_eq(&format!("{PREAMBLE}{table}"));
}

/// Regeneration only adds lines, so it cannot hide a change that breaks stored resources.
#[test]
fn stored_formats_are_only_extended() {
    let locked = expect_file!["../../../../../proto/resources.txt"];
    let schema = barque_services::catalog(&barque_services::build()).schema();
    for line in locked.data().lines() {
        assert!(schema.contains(line), "stored resources depend on `{line}`: add a new field instead");
    }
    locked.assert_eq(&schema.iter().map(|line| format!("{line}\n")).collect::<String>());
}
