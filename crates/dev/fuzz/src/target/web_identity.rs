//! Target for the tokens and key sets of OpenID Connect providers.

use barque_sts::{Claims, KeySet, Token};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;

/// Uses one JSON document as a token's header, its claims and the key set, and checks that a token without a real
/// signature is never verified.
pub fn token(data: &[u8]) {
    let _ = Token::parse(&String::from_utf8_lossy(data));
    if let Ok(claims) = Claims::parse(data) {
        let _ = (claims.check_time(1 << 40), claims.session_tags());
        assert_eq!(claims.condition_values("sts")["iss"], [claims.issuer()]);
    }
    let Ok(keys) = serde_json::from_slice::<KeySet>(data) else { return };
    let part = URL_SAFE_NO_PAD.encode(data);
    for signature in [[0; 64].as_slice(), &[1; 96], &[1; 256]] {
        if let Ok(token) = Token::parse(&format!("{part}.{part}.{}", URL_SAFE_NO_PAD.encode(signature))) {
            assert!(token.payload() == data && token.verify(&keys).is_err());
        }
    }
}
