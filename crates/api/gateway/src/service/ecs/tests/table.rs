//! The table of all operations in the documentation, made of what the code itself goes by.

use super::*;
use crate::validate::supported::missing_paths;

/// Head of the table. `UPDATE_EXPECT=1` writes the file again.
const HEAD: &str = "\
# The operations of ECS

Every operation of the service model 2014-11-13, and what this server does with it. A test makes this table of the lists that
the server itself goes by, and fails when they differ.

**works**: every field of the request is acted on. **partly**: all but the fields named; a request that sets one of those is
refused and told which; behind `=` stand the values that are accepted. **refused**: the answer is the error that the model
declares for it.

| operation | | fields that are refused |
|---|---|---|
";

fn table() -> String {
    let schema = schema();
    let mut table = HEAD.to_owned();
    for name in schema.operation_names() {
        let input = schema.operation(name).and_then(|operation| operation.input);
        let (verdict, missing) = match (find(name), input) {
            (None, _) => ("refused", Vec::new()),
            (Some(_), None) => ("works", Vec::new()),
            (Some(operation), Some(shape)) => match missing_paths(&schema, shape, operation.supported) {
                missing if missing.is_empty() => ("works", missing),
                missing => ("partly", missing),
            },
        };
        let missing: Vec<String> = missing.iter().map(|path| format!("`{path}`")).collect();
        table.push_str(&format!("| {name} | {verdict} | {} |\n", missing.join(" ")));
    }
    table
}

#[test]
fn the_table_of_operations_is_what_the_server_does() {
    expect_test::expect_file!["../../../../OPERATIONS.md"].assert_eq(&table());
}
