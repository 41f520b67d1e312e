//! Stickiness cookies.
//!
//! A cookie holds the client's most recent bindings, encrypted with AES-256-GCM. One cookie therefore serves all
//! target groups of a load balancer.

use crate::ConfigError;
use barque_proxy_api::{NodeKind, Stickiness, StickinessKind};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::header::{COOKIE, SET_COOKIE};
use http::{HeaderMap, HeaderValue};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use std::sync::LazyLock;
use std::time::{SystemTime, UNIX_EPOCH};

/// The cookie that binds a client to a target group.
pub(crate) const GROUP_COOKIE: &str = "AWSALBTG";
const BINDINGS_MAX: usize = 6;

/// Returns an ID that is the same on every node and in every release.
pub(crate) fn stable_id(name: &str) -> u64 {
    let digest = ring::digest::digest(&ring::digest::SHA256, name.as_bytes());
    digest.as_ref().first_chunk().copied().map_or(0, u64::from_be_bytes)
}

pub(crate) fn unix_time_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

/// Returns the name of the cookie that binds a client to a target.
pub(crate) fn target_cookie(node: NodeKind, stickiness: &Stickiness) -> &'static str {
    match (node, stickiness.kind()) {
        (NodeKind::Classic, _) => "AWSELB",
        (_, StickinessKind::AppCookie) => "AWSALBAPP-0",
        _ => "AWSALB",
    }
}

/// Returns the names and values of a request's cookies.
pub(crate) fn request_cookies(headers: &HeaderMap) -> impl Iterator<Item = (&[u8], &[u8])> {
    let pairs =
        headers.get_all(COOKIE).into_iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    pairs.filter_map(split_pair)
}

/// Returns whether a response sets a cookie. The name `*` matches any.
pub(crate) fn is_set(headers: &HeaderMap, name: &str) -> bool {
    let mut cookies = headers.get_all(SET_COOKIE).into_iter().filter_map(|line| split_pair(line.as_bytes()));
    cookies.any(|(found, _)| name == "*" || found == name.as_bytes())
}

fn split_pair(pair: &[u8]) -> Option<(&[u8], &[u8])> {
    let separator = memchr::memchr(b'=', pair)?;
    Some((pair[..separator].trim_ascii(), pair[separator + 1..].trim_ascii()))
}

/// A client's binding to a target or a group.
#[derive(Clone, Copy)]
pub(crate) struct Binding {
    pub(crate) id: u64,
    expires_at_s: u64,
}

/// The key of a load balancer's cookies.
pub(crate) struct CookieKey(LessSafeKey);

impl CookieKey {
    /// Creates a key from 32 bytes. An empty slice selects a key that is private to this process.
    pub(crate) fn new(bytes: &[u8]) -> Result<Self, ConfigError> {
        static PROCESS_KEY: LazyLock<[u8; 32]> = LazyLock::new(rand::random);
        let bytes = if bytes.is_empty() { PROCESS_KEY.as_slice() } else { bytes };
        let key = UnboundKey::new(&AES_256_GCM, bytes);
        Ok(Self(LessSafeKey::new(key.map_err(|_| ConfigError::invalid("cookie key length", &bytes.len()))?)))
    }

    /// Returns the unexpired bindings in the cookie `name` or in its CORS variant, most recent first.
    pub(crate) fn read(&self, name: &str, headers: &HeaderMap) -> Vec<Binding> {
        request_cookies(headers)
            .filter(|(found, _)| matches!(found.strip_prefix(name.as_bytes()), Some(b"" | b"CORS")))
            .take(4)
            .find_map(|(_, value)| self.open(name, value, unix_time_s()))
            .unwrap_or_default()
    }

    /// Sets the cookie `name` and its CORS variant to a binding to `id`, followed by the `previous` ones. A duration
    /// of 0 lasts for the browser's session.
    pub(crate) fn write(
        &self,
        name: &str,
        id: u64,
        duration_s: u32,
        previous: &[Binding],
        headers: &mut HeaderMap,
    ) {
        let now_s = unix_time_s();
        let expires_at_s = if duration_s == 0 { u64::MAX } else { now_s + u64::from(duration_s) };
        let others = previous.iter().copied().filter(|binding| binding.id != id);
        let bindings: Vec<_> =
            [Binding { id, expires_at_s }].into_iter().chain(others).take(BINDINGS_MAX).collect();
        let Some(value) = self.seal(name, &bindings) else { return };
        let max_age = match bindings.iter().map(|binding| binding.expires_at_s).max() {
            None | Some(u64::MAX) => String::new(),
            Some(last_s) => format!("; Max-Age={}", last_s.saturating_sub(now_s)),
        };
        for (suffix, attributes) in [("", ""), ("CORS", "; SameSite=None; Secure")] {
            if let Ok(line) =
                HeaderValue::try_from(format!("{name}{suffix}={value}{max_age}; Path=/{attributes}"))
            {
                headers.append(SET_COOKIE, line);
            }
        }
    }

    fn seal(&self, name: &str, bindings: &[Binding]) -> Option<String> {
        let nonce: [u8; NONCE_LEN] = rand::random();
        let words = bindings.iter().flat_map(|binding| [binding.id, binding.expires_at_s]);
        let mut sealed: Vec<u8> = words.flat_map(u64::to_be_bytes).collect();
        self.0
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(name), &mut sealed)
            .ok()?;
        sealed.extend(nonce);
        Some(URL_SAFE_NO_PAD.encode(sealed))
    }

    fn open(&self, name: &str, value: &[u8], now_s: u64) -> Option<Vec<Binding>> {
        let mut bytes = URL_SAFE_NO_PAD.decode(value).ok()?;
        let (sealed, nonce) = bytes.split_last_chunk_mut::<NONCE_LEN>()?;
        let plain =
            self.0.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(name), sealed).ok()?;
        let pairs =
            plain.as_chunks::<8>().0.as_chunks::<2>().0.iter().map(|pair| pair.map(u64::from_be_bytes));
        let bindings = pairs.map(|[id, expires_at_s]| Binding { id, expires_at_s });
        Some(bindings.filter(|binding| now_s <= binding.expires_at_s).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binding_needs_its_key_and_name_and_expires() {
        let key = CookieKey::new(&[1; 32]).unwrap();
        let value = key.seal("AWSALB", &[Binding { id: 7, expires_at_s: 100 }]).unwrap();
        let open =
            |key: &CookieKey, name, now_s| key.open(name, value.as_bytes(), now_s).map(|found| found.len());
        assert_eq!(open(&key, "AWSALB", 100), Some(1));
        assert_eq!(open(&key, "AWSALB", 101), Some(0));
        assert_eq!(open(&key, "AWSALBTG", 100), None);
        assert_eq!(open(&CookieKey::new(&[2; 32]).unwrap(), "AWSALB", 100), None);
    }
}
