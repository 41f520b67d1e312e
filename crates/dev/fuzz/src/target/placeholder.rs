//! Replaces `${NAME}` in an input with the latest output member of that name, so that inputs can refer to
//! resources whose IDs the master generates.

use serde_json::Value;
use std::cell::RefCell;
use std::collections::BTreeMap;

thread_local! {
    /// The latest value of each placeholder.
    static VALUES: RefCell<BTreeMap<String, String>> = const { RefCell::new(BTreeMap::new()) };
}

pub(super) fn replace(input: &[u8]) -> Vec<u8> {
    let Ok(text) = String::from_utf8(input.to_vec()) else { return input.to_vec() };
    let replace = |text: String, (name, value): (&String, &String)| text.replace(name, value);
    VALUES.with_borrow(|values| values.iter().fold(text, replace)).into_bytes()
}

/// Records the IDs and ARNs in an output document.
pub(super) fn record(output: &Value) {
    output.as_array().into_iter().flatten().for_each(record);
    for (name, value) in output.as_object().into_iter().flatten() {
        if let Some(text) = value.as_str().filter(|_| name.ends_with("Id") || name.ends_with("Arn")) {
            VALUES.with_borrow_mut(|values| values.insert(format!("${{{name}}}"), text.to_owned()));
        }
        record(value);
    }
}
