//! Generates the documentation's table of operations from the lists that the server itself uses.

use super::*;
use crate::validate::supported::missing_paths;

/// The text before the table rows. Run with `UPDATE_EXPECT=1` to regenerate the file.
const PREAMBLE: &str = "\
# ECS operations

Every operation of the service model 2014-11-13, and how far this server supports it. A test generates this table from the lists that
the server itself uses, and fails if the file is out of date.

**works**: every request field is supported. **partly**: all except the listed fields; a request that sets one of them is
rejected with an error that names it. Values after `=` are the accepted ones. **refused**: the operation returns the error that the model
declares for it.

| operation | | unsupported fields |
|---|---|---|
";

fn table() -> String {
    let schema = schema();
    let mut table = PREAMBLE.to_owned();
    for name in schema.operation_names() {
        let input = schema.operation(name).and_then(|operation| operation.input);
        let (support, missing) = match (find(name), input) {
            (None, _) => ("refused", Vec::new()),
            (Some(_), None) => ("works", Vec::new()),
            (Some(operation), Some(shape)) => match missing_paths(&schema, shape, operation.supported) {
                missing if missing.is_empty() => ("works", missing),
                missing => ("partly", missing),
            },
        };
        let missing: Vec<String> = missing.iter().map(|path| format!("`{path}`")).collect();
        table.push_str(&format!("| {name} | {support} | {} |\n", missing.join(" ")));
    }
    table
}

#[test]
fn operations_table_is_up_to_date() {
    expect_test::expect_file!["../../../../OPERATIONS.md"].assert_eq(&table());
}
