//! Parses image references and normalizes them to the form that the store uses.

use oci_client::Reference;

use super::error::{ImageError, ReferenceError};

/// The registry of references that do not name one.
const DOCKER_HUB: &str = "docker.io";
const DOCKER_HUB_LEGACY: &str = "index.docker.io";
const REPOSITORY_LENGTH_MAX: usize = 255;

/// Returns the normalized form of a reference: `nginx` becomes `docker.io/library/nginx:latest`.
///
/// # Errors
///
/// Returns [`ImageError::Reference`] if the reference is invalid.
pub fn normalize(reference: &str) -> Result<String, ImageError> {
    parse(reference).map(|parsed| parsed.whole())
}

/// Pins `reference` to `digest`, replacing its tag. A reference that already has a digest is returned
/// unchanged.
#[must_use]
pub fn with_digest(reference: &str, digest: &str) -> String {
    if reference.contains('@') {
        return reference.to_owned();
    }
    let name_at = reference.rfind('/').map_or(0, |slash| slash + 1);
    let end = reference[name_at..].find(':').map_or(reference.len(), |colon| name_at + colon);
    format!("{}@{digest}", &reference[..end])
}

/// Parses a reference, filling in the default registry and tag.
///
/// The grammar is Docker's (`distribution/reference`). The registry client's own parser is avoided because
/// its regular expression costs megabytes in every process that uses it.
pub(crate) fn parse(reference: &str) -> Result<Reference, ImageError> {
    split(reference).map_err(|reason| ImageError::Reference { reference: reference.to_owned(), reason })
}

fn split(reference: &str) -> Result<Reference, ReferenceError> {
    let (name, digest) = match reference.split_once('@') {
        Some((name, digest)) => (name, Some(digest)),
        None => (reference, None),
    };
    // A colon before the last slash introduces a port, not a tag.
    let path_at = name.rfind('/').map_or(0, |slash| slash + 1);
    let (name, tag) = match name[path_at..].split_once(':') {
        Some((last, tag)) => (&name[..path_at + last.len()], Some(tag)),
        None => (name, None),
    };
    let (registry, path) = match name.split_once('/') {
        Some((first, rest)) if first.contains(['.', ':']) || first == "localhost" => (first, rest),
        _ => (DOCKER_HUB, name),
    };
    check_registry(registry)?;
    check_repository(path)?;
    tag.map_or(Ok(()), check_tag)?;
    digest.map_or(Ok(()), check_digest)?;
    let registry = if registry == DOCKER_HUB_LEGACY { DOCKER_HUB } else { registry }.to_owned();
    let is_official = registry == DOCKER_HUB && !path.contains('/');
    let repository = if is_official { format!("library/{path}") } else { path.to_owned() };
    Ok(match (tag.map(str::to_owned), digest.map(str::to_owned)) {
        (Some(tag), Some(digest)) => Reference::with_tag_and_digest(registry, repository, tag, digest),
        (None, Some(digest)) => Reference::with_digest(registry, repository, digest),
        (tag, None) => Reference::with_tag(registry, repository, tag.unwrap_or_else(|| "latest".to_owned())),
    })
}

fn check_registry(registry: &str) -> Result<(), ReferenceError> {
    let host = host(registry);
    let port = registry.rsplit_once(':').filter(|_| !registry.ends_with(']')).map(|(_, port)| port);
    let is_label = |label: &str| {
        let is_plain = label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        is_plain && !label.is_empty() && !label.starts_with('-') && !label.ends_with('-')
    };
    let is_address = registry.starts_with('[') && host.parse::<std::net::Ipv6Addr>().is_ok();
    if !is_address && !host.split('.').all(is_label) {
        return Err(ReferenceError::Registry);
    }
    if port.is_some_and(|port| port.parse::<u16>().is_err()) {
        return Err(ReferenceError::Port);
    }
    Ok(())
}

fn check_repository(path: &str) -> Result<(), ReferenceError> {
    if path.is_empty() {
        return Err(ReferenceError::NoRepository);
    }
    if path.len() > REPOSITORY_LENGTH_MAX {
        return Err(ReferenceError::RepositoryLength);
    }
    if path.contains(|letter: char| letter.is_ascii_uppercase()) {
        return Err(ReferenceError::UpperCase);
    }
    let is_word = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let is_component = |component: &str| {
        let bytes = component.as_bytes();
        let has_valid_ends = bytes.first().is_some_and(|byte| is_word(*byte))
            && bytes.last().is_some_and(|byte| is_word(*byte));
        // A separator is one dot, one or two underscores, or any number of hyphens.
        has_valid_ends
            && bytes.split(|byte| is_word(*byte)).all(|separator| {
                matches!(separator, b"" | b"." | b"_" | b"__") || separator.iter().all(|byte| *byte == b'-')
            })
    };
    if path.split('/').all(is_component) { Ok(()) } else { Err(ReferenceError::RepositorySyntax) }
}

fn check_tag(tag: &str) -> Result<(), ReferenceError> {
    let is_word = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    let has_valid_start = tag.bytes().next().is_some_and(is_word);
    if has_valid_start
        && tag.len() <= 128
        && tag.bytes().all(|byte| is_word(byte) || matches!(byte, b'.' | b'-'))
    {
        Ok(())
    } else {
        Err(ReferenceError::Tag)
    }
}

pub(crate) fn check_digest(digest: &str) -> Result<(), ReferenceError> {
    let digits = match digest.split_once(':') {
        Some(("sha256", hex)) => (hex, 64),
        Some(("sha384", hex)) => (hex, 96),
        Some(("sha512", hex)) => (hex, 128),
        _ => return Err(ReferenceError::DigestAlgorithm),
    };
    if digits.0.len() == digits.1 && digits.0.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        Ok(())
    } else {
        Err(ReferenceError::DigestSyntax)
    }
}

/// Returns whether a registry is on loopback. As in Docker, such registries are accessed without TLS.
pub(crate) fn is_local_registry(registry: &str) -> bool {
    let host = host(registry);
    host == "localhost" || host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Returns the host name or address in `host`, `host:port` or `[address]:port`.
pub(crate) fn host(registry: &str) -> &str {
    match registry.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        Some((address, _port)) => address,
        None => registry.split_once(':').map_or(registry, |(host, _port)| host),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};

    fn check(references: &[&str], expect: Expect) {
        let lines: Vec<String> = references
            .iter()
            .map(|reference| match normalize(reference) {
                Ok(full) => format!("{reference:?} -> {full}"),
                Err(err) => format!("{reference:?} -> error: {err}"),
            })
            .collect();
        expect.assert_eq(&(lines.join("\n") + "\n"));
    }

    #[test]
    fn normalizes_references() {
        check(
            &[
                "nginx",
                "nginx:1.27",
                "library/nginx",
                "someone/web:v2",
                "localhost:5000/web",
                "127.0.0.1:5000/a/b:c",
                "public.ecr.aws/nginx/nginx:latest",
                "123456789012.dkr.ecr.us-east-1.amazonaws.com/web",
                "web@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef",
            ],
            expect![[r#"
                "nginx" -> docker.io/library/nginx:latest
                "nginx:1.27" -> docker.io/library/nginx:1.27
                "library/nginx" -> docker.io/library/nginx:latest
                "someone/web:v2" -> docker.io/someone/web:v2
                "localhost:5000/web" -> localhost:5000/web:latest
                "127.0.0.1:5000/a/b:c" -> 127.0.0.1:5000/a/b:c
                "public.ecr.aws/nginx/nginx:latest" -> public.ecr.aws/nginx/nginx:latest
                "123456789012.dkr.ecr.us-east-1.amazonaws.com/web" -> 123456789012.dkr.ecr.us-east-1.amazonaws.com/web:latest
                "web@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef" -> docker.io/library/web@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
            "#]],
        );
    }

    #[test]
    fn digest_replaces_tag() {
        for (reference, name) in [
            ("web", "web@d"),
            ("web:v1", "web@d"),
            ("r.example:5000/team/web", "r.example:5000/team/web@d"),
            ("r.example:5000/team/web:v1", "r.example:5000/team/web@d"),
            ("web@sha256:12", "web@sha256:12"),
        ] {
            assert_eq!(with_digest(reference, "d"), name);
        }
    }

    #[test]
    fn rejects_invalid_references() {
        check(
            &[
                "",
                "UPPER",
                "a b",
                "web:",
                "../x",
                "web@sha256:12",
                "web@md5:12",
                "r.example:99999/web",
                "-r.example/web",
            ],
            expect![[r#"
                "" -> error: "" is not an image reference: the repository name is missing
                "UPPER" -> error: "UPPER" is not an image reference: the repository name must be lowercase
                "a b" -> error: "a b" is not an image reference: the repository name must consist of a-z and 0-9, with single separators (. _ - /) between them
                "web:" -> error: "web:" is not an image reference: the tag must be 1 to 128 letters, digits, _ . or -, and must not start with . or -
                "../x" -> error: "../x" is not an image reference: the registry is not a valid host name
                "web@sha256:12" -> error: "web@sha256:12" is not an image reference: the digest is incomplete or not hexadecimal
                "web@md5:12" -> error: "web@md5:12" is not an image reference: the digest must start with sha256:, sha384: or sha512:
                "r.example:99999/web" -> error: "r.example:99999/web" is not an image reference: the registry's port is not a number up to 65535
                "-r.example/web" -> error: "-r.example/web" is not an image reference: the registry is not a valid host name
            "#]],
        );
    }

    #[test]
    fn parser_agrees_with_registry_client() {
        let digest = format!("@sha256:{}", "0f".repeat(32));
        let registries = [
            "",
            "r.example/",
            "r-1.example:5000/",
            "localhost/",
            "index.docker.io/",
            "-r.example/",
            "r..example/",
            "team/",
        ];
        let paths = [
            "web", "a/b/c", "a.b", "a..b", "a__b", "a___b", "a--b", "a-", "_a", "a//b", "", "a.-b", "a b",
            "9",
        ];
        let tags = ["", ":", ":v1", ":V1.2-3_4", ":-v", ":.v", ":v/1", ":5000"];
        for registry in registries {
            for path in paths {
                for tag in tags {
                    for digest in ["", digest.as_str(), "@sha256:00", "@"] {
                        let name = format!("{registry}{path}{tag}{digest}");
                        let expected = Reference::try_from(name.as_str()).ok();
                        assert_eq!(parse(&name).ok(), expected, "{name}");
                    }
                }
            }
        }
    }

    #[test]
    fn only_loopback_registries_are_local() {
        for local in ["localhost", "localhost:5000", "127.0.0.1:5000", "127.9.9.9", "[::1]:5000"] {
            assert!(is_local_registry(local), "{local}");
        }
        for remote in ["docker.io", "10.0.0.1:5000", "localhost.example.com", "registry:5000"] {
            assert!(!is_local_registry(remote), "{remote}");
        }
    }
}
