//! Generates the documentation's table of operations from the lists that the server itself uses.

use barque_aws_protocol::reference::{HEADER, Support, row};

use super::*;

/// The text before the table rows. Run with `UPDATE_EXPECT=1` to regenerate the file.
const PREAMBLE: &str = "\
# AWS operations

<!-- Generated from the operation table of ECS. Update with `UPDATE_EXPECT=1 cargo test -p barque-ecs table`. -->

This page lists every operation of the ECS API version 2014-11-13 with its status in Barque. See also
[Differences from ECS](../concepts/differences-from-ecs.md) and [Other AWS services](aws-services.md).

- **supported**: The operation takes effect. A request that sets one of its refused fields is rejected with an error
  that names the field. If values follow `=`, only those values are accepted.
- **refused**: The operation returns an error that the ECS service model declares for it.

Barque stores and returns recorded fields, which have no other effect. `barque recorded` lists those in use.
[Refused settings](refusals.md) gives the reason for each refusal.

";

fn table() -> String {
    let schema = schema();
    let row_of = |name| {
        let fields = find(name).map(|found| found.supported);
        let is_recorded = |path: &&str| recorded::consequence(path).is_some();
        let recorded: Vec<_> = fields.into_iter().flatten().copied().filter(is_recorded).collect();
        row(
            &schema,
            name,
            fields.map(|fields| Support { fields, recorded: &recorded, is_recorded_only: false }),
        )
    };

    let rows: String = schema.operation_names().map(row_of).collect();
    format!("{PREAMBLE}{HEADER}{rows}")
}

#[test]
fn operations_table_is_up_to_date() {
    expect_test::expect_file!["../../../../../deploy/docs/reference/aws-operations.md"].assert_eq(&table());
}
