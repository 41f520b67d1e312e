//! Generates the documentation's table of operations from the lists that the server itself uses.

use super::*;
use crate::validate::supported::missing_paths;

/// The text before the table rows. Run with `UPDATE_EXPECT=1` to regenerate the file.
const PREAMBLE: &str = "\
# AWS operations

<!-- Generated from the gateway's operation table. Update with `UPDATE_EXPECT=1 cargo test -p barque-gateway table`. -->

This page lists every operation of the ECS API version 2014-11-13 with its status in Barque. See also
[Differences from ECS](../concepts/differences-from-ecs.md).

- **supported**: Barque supports every request field.
- **partial**: A request that sets a listed field is rejected with an error that names the field. If values follow
  `=`, only those values are accepted.
- **unsupported**: The operation returns an error that the ECS service model declares for it.

| Operation | Status | Unsupported fields |
|---|---|---|
";

fn table() -> String {
    let schema = schema();
    let mut table = PREAMBLE.to_owned();
    for name in schema.operation_names() {
        let input = schema.operation(name).and_then(|operation| operation.input);
        let (support, missing) = match (find(name), input) {
            (None, _) => ("unsupported", Vec::new()),
            (Some(_), None) => ("supported", Vec::new()),
            (Some(operation), Some(shape)) => match missing_paths(&schema, shape, operation.supported) {
                missing if missing.is_empty() => ("supported", missing),
                missing => ("partial", missing),
            },
        };
        let missing: Vec<String> = missing.iter().map(|path| format!("`{path}`")).collect();
        table.push_str(&format!("| {name} | {support} | {} |\n", missing.join(" ")));
    }
    table
}

#[test]
fn operations_table_is_up_to_date() {
    expect_test::expect_file!["../../../../../../../deploy/docs/reference/aws-operations.md"]
        .assert_eq(&table());
}
