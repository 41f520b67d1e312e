//! Wildcard patterns, and the normalization of paths before they are matched.

use std::borrow::Cow;

/// Returns whether all of `text` matches a pattern in which `*` is any sequence and `?` is any byte.
pub(super) fn matches(pattern: &str, text: &[u8], ignores_case: bool) -> bool {
    let pattern = pattern.as_bytes();
    let is_same = |a: u8, b: u8| a == b || (ignores_case && a.eq_ignore_ascii_case(&b));
    let mut in_pattern = 0;
    let mut in_text = 0;
    // Only the last `*` ever needs to grow, which bounds the time by the product of the lengths.
    let mut last_star = None;
    while let Some(&byte) = text.get(in_text) {
        match (pattern.get(in_pattern), last_star) {
            (Some(b'*'), _) if in_pattern + 1 == pattern.len() => return true,
            (Some(b'*'), _) => {
                in_pattern += 1;
                last_star = Some((in_pattern, in_text));
            }
            (Some(&expected), _) if expected == b'?' || is_same(expected, byte) => {
                (in_pattern, in_text) = (in_pattern + 1, in_text + 1);
            }
            (_, Some((after_star, star_end))) => {
                (in_pattern, in_text) = (after_star, star_end + 1);
                last_star = Some((in_pattern, in_text));
            }
            (_, None) => return false,
        }
    }
    pattern[in_pattern..].iter().all(|byte| *byte == b'*')
}

/// Decodes the escapes of unreserved characters and removes dot segments (RFC 3986, section 6.2.2).
pub(super) fn normalize_path(path: &str) -> Cow<'_, [u8]> {
    if !path.contains('%') && !path.contains("/.") {
        return Cow::Borrowed(path.as_bytes());
    }
    let decoded = decode_unreserved(path.as_bytes());
    let mut segments: Vec<&[u8]> = vec![b""];
    let mut ends_with_dots = false;
    for segment in decoded.split(|byte| *byte == b'/').skip(1) {
        ends_with_dots = matches!(segment, b"." | b"..");
        if !ends_with_dots {
            segments.push(segment);
        } else if segment == b".." && segments.len() > 1 {
            segments.pop();
        }
    }
    if ends_with_dots {
        segments.push(b"");
    }
    Cow::Owned(segments.join(&b'/'))
}

fn decode_unreserved(mut rest: &[u8]) -> Vec<u8> {
    let mut decoded = Vec::with_capacity(rest.len());
    while let Some((&first, tail)) = rest.split_first() {
        let mut byte = [0];
        let is_unreserved_escape = first == b'%'
            && tail.get(..2).is_some_and(|digits| hex::decode_to_slice(digits, &mut byte).is_ok())
            && (byte[0].is_ascii_alphanumeric() || b"-._~".contains(&byte[0]));
        decoded.push(if is_unreserved_escape { byte[0] } else { first });
        rest = if is_unreserved_escape { &tail[2..] } else { tail };
    }
    decoded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_match_whole_values() {
        for (pattern, text, expected) in [
            ("/a/*", "/a/", true),
            ("/a/*", "/a/b/c", true),
            ("/a/*", "/a", false),
            ("/a", "/ab", false),
            ("/a", "/A", false),
            ("*.example.com", "a.b.example.com", true),
            ("*.example.com", "example.com", false),
            ("/?/*x*y", "/1/axbxyy", true),
            ("/?", "/", false),
            ("**", "", true),
        ] {
            assert_eq!(matches(pattern, text.as_bytes(), false), expected, "{pattern} {text}");
        }
        assert!(matches("*Chrome*", b"a chrome b", true));
    }

    #[test]
    fn paths_are_normalized() {
        for (path, expected) in [
            ("/a/../admin", "/admin"),
            ("/a/%2e%2E/%61dmin/", "/admin/"),
            ("/../..", "/"),
            ("/a/./b/.", "/a/b/"),
            ("/.well-known/a%2Fb%2", "/.well-known/a%2Fb%2"),
            ("/%252e", "/%252e"),
        ] {
            assert_eq!(normalize_path(path), expected.as_bytes(), "{path}");
        }
    }
}
