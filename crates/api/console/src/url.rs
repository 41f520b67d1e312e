//! URLs of the console, and form-encoded parameters.

use std::fmt;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');
/// Further parameters are ignored, because an empty one takes far more memory than its encoding.
const PARAMETERS_MAX: usize = 1024;

/// The parameters of a query string or a form.
#[derive(Debug, Clone, Default)]
pub(crate) struct Parameters(pub(crate) Vec<(String, String)>);

impl Parameters {
    pub(crate) fn parse(text: &str) -> Self {
        let decode =
            |text: &str| percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned();
        let pairs = text.split('&').filter_map(|pair| pair.split_once('=')).take(PARAMETERS_MAX);
        Self(pairs.map(|(name, value)| (decode(name), decode(value))).collect())
    }

    /// Returns the first value of `name`, or an empty string.
    pub(crate) fn get(&self, name: &str) -> &str {
        self.0.iter().find(|(own, _)| own == name).map_or("", |(_, value)| value)
    }
}

/// A URL under `/ui/`. Every part is percent-encoded, so no input can make it point elsewhere.
#[derive(Debug, Clone)]
pub(crate) struct Url {
    path: String,
    pub(crate) query: Parameters,
}

impl Url {
    /// Returns `/ui/SEGMENT/SEGMENT/...`.
    pub(crate) fn new<S: AsRef<str>>(segments: impl IntoIterator<Item = S>) -> Self {
        let encode = |segment: S| utf8_percent_encode(segment.as_ref(), RESERVED).to_string();
        let segments: Vec<String> = segments.into_iter().map(encode).collect();
        Self { path: format!("/ui/{}", segments.join("/")), query: Parameters::default() }
    }

    pub(crate) fn of_request(uri: &http::Uri) -> Self {
        let segments =
            uri.path().split('/').skip(2).map(|segment| percent_decode_str(segment).decode_utf8_lossy());
        Self { query: Parameters::parse(uri.query().unwrap_or_default()), ..Self::new(segments) }
    }

    pub(crate) fn path(&self) -> &str {
        &self.path
    }

    /// Returns a copy with the parameter replaced. An empty value removes it.
    pub(crate) fn with(&self, name: &str, value: impl fmt::Display) -> Self {
        let mut url = self.clone();
        let value = value.to_string();
        url.query.0.retain(|(own, _)| own != name);
        url.query.0.extend((!value.is_empty()).then(|| (name.to_owned(), value)));
        url
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.path)?;
        for (index, (name, value)) in self.query.0.iter().enumerate() {
            let name = utf8_percent_encode(name, RESERVED);
            let value = utf8_percent_encode(value, RESERVED);
            write!(f, "{}{name}={value}", if index == 0 { '?' } else { '&' })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hostile_names_stay_within_their_segment_and_parameter() {
        let url = Url::new(["alarms", "../a?b#\"<"]).with("q", "x&y= z");
        assert_eq!(url.to_string(), "/ui/alarms/..%2Fa%3Fb%23%22%3C?q=x%26y%3D%20z");
        let parsed = Url::of_request(&url.to_string().parse().unwrap());
        assert_eq!((parsed.path(), parsed.query.get("q")), (url.path(), "x&y= z"));
    }
}
