//! Writes a drill's report as JUnit XML: one test case per check, and the text of the report as the suite's output.

use super::report::{Check, Report, Verdict};
use crate::error::Error;
use quick_xml::Writer;
use quick_xml::events::{BytesDecl, BytesText, Event};
use std::io::{self, Write};

/// XML 1.0 cannot represent most control characters, which a container can put into a stop reason.
fn printable(text: &str) -> String {
    text.chars().filter(|character| *character == '\n' || !character.is_control()).collect()
}

/// Writes the report, or one failed case for a drill that could not run.
pub(super) fn write(file: impl Write, result: Result<&Report, &Error>) -> io::Result<()> {
    let start = result.err().map(|error| Check::new("start", Some(error.to_string())));
    let checks = result.map_or(start.as_slice(), |report| &report.checks);
    let count = |verdict: Verdict| checks.iter().filter(|check| check.verdict == verdict).count().to_string();

    let name =
        result.map_or("drill".to_owned(), |report| format!("drill {} {}", report.drill, report.target));
    let duration_ms = result.map_or(0, |report| report.duration_ms);
    let attributes = [
        ("name", printable(&name)),
        ("tests", checks.len().to_string()),
        ("failures", count(Verdict::Failed)),
        ("errors", "0".to_owned()),
        ("skipped", count(Verdict::Skipped)),
        ("time", format!("{}.{:03}", duration_ms / 1000, duration_ms % 1000)),
    ];

    let mut writer = Writer::new_with_indent(file, b' ', 2);
    writer.write_event(Event::Decl(BytesDecl::new("1.0", Some("UTF-8"), None)))?;

    let suite = writer.create_element("testsuite");
    let suite = suite.with_attributes(attributes.iter().map(|(key, value)| (*key, value.as_str())));
    suite.write_inner_content(|writer| {
        checks.iter().try_for_each(|check| write_case(writer, &printable(&name), check))?;

        let output = printable(&result.map(Report::to_text).unwrap_or_default());
        writer.create_element("system-out").write_text_content(BytesText::new(&output)).map(drop)
    })?;
    Ok(())
}

fn write_case(writer: &mut Writer<impl Write>, suite: &str, check: &Check) -> io::Result<()> {
    let name = printable(&check.name);
    let case = writer.create_element("testcase").with_attributes([("classname", suite), ("name", &name)]);

    let element = match check.verdict {
        Verdict::Passed => return case.write_empty().map(drop),
        Verdict::Failed => "failure",
        Verdict::Skipped => "skipped",
    };
    let message = printable(&check.message);
    let write_cause = |writer: &mut Writer<_>| {
        writer.create_element(element).with_attribute(("message", message.as_str())).write_empty().map(drop)
    };
    case.write_inner_content(write_cause).map(drop)
}
