//! Content digests.

use std::io::{self, Read};

use sha2::{Digest, Sha256, Sha384, Sha512};

use crate::{ImageError, reference};

/// Returns the `sha256:<hex>` digest of `bytes`.
pub(crate) fn sha256(bytes: &[u8]) -> String {
    format!("sha256:{}", hex::encode(Sha256::digest(bytes)))
}

/// Returns the 64 hexadecimal digits of a `sha256:` digest, or `None` if it is invalid. Only digits validated
/// here are used in paths.
pub(crate) fn hex_of(digest: &str) -> Option<&str> {
    let digits = digest.strip_prefix("sha256:")?;
    let valid = digits.len() == 64 && digits.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
    valid.then_some(digits)
}

/// Compares content with a digest from a registry, which may also use SHA-384 or SHA-512.
pub(crate) struct Verifier<'a> {
    expected: &'a str,
    hasher: Box<dyn sha2::digest::DynDigest + Send>,
}

impl<'a> Verifier<'a> {
    /// Fails if `expected` is not a digest, so it is safe in a URL afterwards.
    pub(crate) fn new(expected: &'a str) -> Result<Self, ImageError> {
        reference::check_digest(expected).map_err(|reason| ImageError::malformed("manifest", reason))?;
        let hasher: Box<dyn sha2::digest::DynDigest + Send> = match expected.split_once(':') {
            Some(("sha384", _)) => Box::new(Sha384::new()),
            Some(("sha512", _)) => Box::new(Sha512::new()),
            _ => Box::new(Sha256::new()),
        };
        Ok(Self { expected, hasher })
    }

    pub(crate) fn update(&mut self, bytes: &[u8]) {
        self.hasher.update(bytes);
    }

    pub(crate) fn finish(self) -> Result<(), ImageError> {
        let actual = hex::encode(self.hasher.finalize());
        if self.expected.to_ascii_lowercase().ends_with(&actual) {
            return Ok(());
        }
        let reason = format!("the content digest is {actual}, but {} was requested", self.expected);
        Err(ImageError::malformed("invalid digest", reason))
    }
}

/// A reader that hashes the bytes passing through it.
pub(crate) struct DigestReader<R> {
    inner: R,
    hasher: Sha256,
}

impl<R: Read> DigestReader<R> {
    pub(crate) fn new(inner: R) -> Self {
        Self { inner, hasher: Sha256::new() }
    }

    /// Reads the remaining input and returns the `sha256:<hex>` digest of the whole stream.
    pub(crate) fn finish(mut self) -> io::Result<String> {
        io::copy(&mut self, &mut io::sink())?;
        Ok(format!("sha256:{}", hex::encode(self.hasher.finalize())))
    }
}

impl<R: Read> Read for DigestReader<R> {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        let read = self.inner.read(buf)?;
        self.hasher.update(&buf[..read]);
        Ok(read)
    }
}
