//! Target for tokens, certificates and identities.

use barque_identity::{Credentials, Identity, JoinToken};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};

/// Parses the input verbatim, and wrapped as a token, a certificate and a key.
pub fn identity(data: &[u8]) {
    token(&format!("barque-join-{}", URL_SAFE_NO_PAD.encode(data)));
    let block =
        |kind: &str| format!("-----BEGIN {kind}-----\n{}\n-----END {kind}-----\n", STANDARD.encode(data));
    let certificate = block("CERTIFICATE");
    let file = [block("PRIVATE KEY"), certificate.clone(), certificate].concat();
    for text in [Some(file.as_str()), std::str::from_utf8(data).ok()].into_iter().flatten() {
        if let Ok(read) = Credentials::from_pem(text) {
            let reparsed =
                Credentials::from_pem(&read.to_pem()).expect("serialized credentials should parse");
            assert_eq!(read.identity(), reparsed.identity());
            let _ = (read.fresh_period(), read.renewable_until());
        }
        if let Ok(identity) = text.parse::<Identity>() {
            assert_eq!(identity.to_string().parse::<Identity>().ok(), Some(identity));
        }
        token(text);
    }
}

fn token(text: &str) {
    if let Ok(token) = JoinToken::parse(text) {
        let _ = token.expires_at();
        assert!(JoinToken::parse(&token.to_string()).is_ok_and(|reparsed| reparsed == token));
    }
}
