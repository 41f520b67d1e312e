//! The proxy through which an agent reaches the masters.

use super::{AgentFile, ECS_CONFIG_FILE, ECS_CONFIG_VARIABLE, settings};
use barque_identity::Proxy;
use std::path::PathBuf;

impl AgentFile {
    /// Returns the proxy for connections to the masters. As in the ECS agent, `HTTP_PROXY` alone is enough.
    pub fn proxy(&self) -> Proxy {
        if self.proxy_masters == Some(false) {
            return Proxy::default();
        }
        let url = [&self.https_proxy, &self.http_proxy].into_iter().flatten().find(|url| !url.is_empty());
        Proxy::new(url.map_or("", String::as_str), self.no_proxy.as_deref().unwrap_or_default())
    }

    /// Overrides the proxy settings with those in `ecs.config` and in the environment, as `barque agent` does.
    /// For commands that act on behalf of the agent.
    pub fn adopt_host_proxy(&mut self) {
        let path =
            std::env::var_os(ECS_CONFIG_VARIABLE).map_or_else(|| ECS_CONFIG_FILE.into(), PathBuf::from);
        let ecs_config = std::fs::read_to_string(path).unwrap_or_default();
        for (name, setting) in [
            ("HTTP_PROXY", &mut self.http_proxy),
            ("HTTPS_PROXY", &mut self.https_proxy),
            ("NO_PROXY", &mut self.no_proxy),
        ] {
            let value = settings::lookup(name, &|name| std::env::var(name).ok())
                .or_else(|| settings::lookup(name, &|name| settings::variable_in(&ecs_config, name)));
            *setting = value.or_else(|| setting.take());
        }
    }
}
