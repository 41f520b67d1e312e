//! The operator's HTTP proxies.

use reqwest::{ClientBuilder, NoProxy, Proxy, Url};

/// Proxies, as `host:port` or a URL. The default is none, and loopback always bypasses them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Proxies {
    /// Proxy for plain HTTP, and for HTTPS if `https` is unset.
    pub http: Option<String>,
    /// Proxy for HTTPS.
    pub https: Option<String>,
    /// Comma-separated hosts, domains and networks that bypass the proxy.
    pub no_proxy: String,
}

impl Proxies {
    /// Reads `HTTP_PROXY`, `HTTPS_PROXY`, `ALL_PROXY` and `NO_PROXY`, in upper or lower case.
    #[must_use]
    pub fn from_env() -> Self {
        let variable = |name: &str| std::env::var(name).or_else(|_| std::env::var(name.to_lowercase())).ok();
        Self {
            http: variable("HTTP_PROXY").or_else(|| variable("ALL_PROXY")),
            https: variable("HTTPS_PROXY").or_else(|| variable("ALL_PROXY")),
            no_proxy: variable("NO_PROXY").unwrap_or_default(),
        }
    }

    /// Returns the builder with these proxies only, and their hosts.
    pub(crate) fn apply(&self, builder: ClientBuilder) -> reqwest::Result<(ClientBuilder, Vec<String>)> {
        let bypassed = NoProxy::from_string(&format!("localhost,127.0.0.0/8,::1,{}", self.no_proxy));
        let http = self.http.as_deref().and_then(with_scheme);
        let https = self.https.as_deref().and_then(with_scheme).or_else(|| http.clone());
        let proxies = [http.as_ref().map(Proxy::http), https.as_ref().map(Proxy::https)];

        let mut builder = builder.no_proxy();
        for proxy in proxies.into_iter().flatten() {
            builder = builder.proxy(proxy?.no_proxy(bypassed.clone()));
        }

        let host = |url: &String| Some(Url::parse(url).ok()?.host_str()?.to_owned());
        Ok((builder, http.iter().chain(&https).filter_map(host).collect()))
    }
}

/// Adds `http://`, which proxy settings often omit. An empty setting means no proxy.
fn with_scheme(proxy: &str) -> Option<String> {
    let scheme = if proxy.contains("://") { "" } else { "http://" };
    (!proxy.is_empty()).then(|| format!("{scheme}{proxy}"))
}
