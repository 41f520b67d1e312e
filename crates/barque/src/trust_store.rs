//! Provides Mozilla's CAs on a host that has none. The HTTP client libraries fail or panic without a CA, even if they
//! only speak plain HTTP, as with the built-in registry.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use nix::sys::memfd::{MFdFlags, memfd_create};
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::IntoRawFd;

const VARIABLE: &str = "SSL_CERT_FILE";
const OWN_FILES: &str = "/proc/self/fd/";

/// Points the libraries at the built-in CAs, unless the host has some or the operator has chosen their location. Call it
/// before the process starts a thread.
#[expect(unsafe_code, reason = "no other thread can read the environment yet")]
pub(crate) fn ensure() -> io::Result<()> {
    // After a self-update, the variable names a descriptor that has been closed.
    if std::env::var(VARIABLE).is_ok_and(|path| path.starts_with(OWN_FILES)) {
        unsafe { std::env::remove_var(VARIABLE) };
    }

    let is_chosen = [VARIABLE, "SSL_CERT_DIR"].iter().any(|name| std::env::var_os(name).is_some());
    if is_chosen || !rustls_native_certs::load_native_certs().certs.is_empty() {
        return Ok(());
    }

    let mut bundle = File::from(memfd_create("ca-bundle", MFdFlags::MFD_CLOEXEC)?);
    for root in webpki_root_certs::TLS_SERVER_ROOT_CERTS {
        writeln!(
            bundle,
            "-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----",
            BASE64_STANDARD.encode(root)
        )?;
    }

    unsafe { std::env::set_var(VARIABLE, format!("{OWN_FILES}{}", bundle.into_raw_fd())) };
    Ok(())
}
