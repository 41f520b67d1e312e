//! The kernel settings of a container: capabilities, devices, limits and namespaces.

use super::Translator;
use crate::document::Node;
use crate::ecs::push;
use crate::project::Service;
use docker_compose_types::Ulimit;
use serde_json::{Value, json};

impl Translator<'_> {
    pub(super) fn linux(&mut self, node: &mut Node, service: &mut Service) {
        let container = &mut service.container;
        if node.read("init", self.report) == Some(true) {
            container["linuxParameters"]["initProcessEnabled"] = json!(true);
        }
        if let Some(size_mib) = node.read_mebibytes("shm_size", self.report) {
            container["linuxParameters"]["sharedMemorySize"] = json!(size_mib);
        }
        for (key, member) in [("cap_add", "add"), ("cap_drop", "drop")] {
            for name in node.read::<Vec<String>>(key, self.report).unwrap_or_default() {
                let name = name.to_ascii_uppercase();
                push(
                    &mut container["linuxParameters"]["capabilities"][member],
                    json!(name.trim_start_matches("CAP_")),
                );
            }
        }
        for device in node.take_list("devices").into_iter().filter_map(|item| self.device(item)) {
            push(&mut container["linuxParameters"]["devices"], device);
        }
        for (name, value) in node.take_map("sysctls").into_strings(self.report) {
            push(&mut container["systemControls"], json!({"namespace": name, "value": value}));
        }
        for (name, child) in node.take_map("ulimits").into_entries(self.report) {
            if let Some((soft, hard)) = self.ulimit(&child) {
                push(&mut container["ulimits"], json!({"name": name, "softLimit": soft, "hardLimit": hard}));
            }
        }
        for option in node.take_list("security_opt").iter().filter_map(|item| self.security_option(item)) {
            push(&mut container["dockerSecurityOptions"], json!(option));
        }
        self.namespaces(node, service);
        self.platform(node, service);
    }

    fn device(&mut self, mut item: Node) -> Option<Value> {
        let parts: Vec<Option<String>> = if item.is_map() {
            let parts = ["source", "target", "permissions"].map(|key| item.read(key, self.report));
            self.report.reject_rest(item.clone());
            parts.into()
        } else {
            item.parse::<String>(self.report)?.splitn(3, ':').map(|part| Some(part.to_owned())).collect()
        };
        let part = |index: usize| parts.get(index).and_then(Option::as_deref);
        let Some(source) = part(0).filter(|path| path.starts_with('/')) else {
            return self.report.fail(&item, "expected the path of a device; request GPUs with `gpus`");
        };
        let target = part(1).filter(|path| path.starts_with('/'));
        let letters = part(2).or_else(|| part(1).filter(|_| target.is_none())).unwrap_or("rwm");
        let permissions = ["read", "write", "mknod"].into_iter().filter(|name| letters.contains(&name[..1]));
        Some(json!({"hostPath": source, "containerPath": target.unwrap_or(source),
            "permissions": permissions.collect::<Vec<_>>()}))
    }

    fn ulimit(&mut self, node: &Node) -> Option<(i32, i32)> {
        let (soft, hard) = match node.parse(self.report)? {
            Ulimit::Single(limit) => (limit.to_string(), limit.to_string()),
            Ulimit::SoftHard { soft, hard } => (soft.to_string(), hard.to_string()),
        };
        let limits = soft.parse().ok().zip(hard.parse().ok());
        limits.or_else(|| self.report.fail(node, "expected numbers from -1 to 2147483647"))
    }

    fn security_option(&mut self, item: &Node) -> Option<String> {
        let option: String = item.parse(self.report)?;
        match option.split_once([':', '=']).unwrap_or((&option, "true")) {
            ("no-new-privileges", value) => (value != "false").then(|| "no-new-privileges".to_owned()),
            (kind @ ("label" | "apparmor"), value) => Some(format!("{kind}:{value}")),
            _ => {
                self.report.fail(item, "ECS supports only the options no-new-privileges, label and apparmor")
            }
        }
    }

    fn namespaces(&mut self, node: &mut Node, service: &mut Service) {
        for (key, member) in [("pid", "pidMode"), ("ipc", "ipcMode")] {
            let Some(child) = node.take(key) else { continue };
            match (key, child.as_str()) {
                (_, Some(mode @ "host")) | ("ipc", Some(mode @ "none")) => {
                    service.definition.insert(member.into(), json!(mode));
                }
                (_, Some("" | "private" | "shareable")) => {}
                _ => self
                    .report
                    .error(&child, "services run in separate tasks, and can share only the host's namespace"),
            }
        }
    }

    fn platform(&mut self, node: &mut Node, service: &mut Service) {
        let Some(child) = node.take("platform") else { return };
        let architecture = match child.as_str().unwrap_or_default().trim_start_matches("linux/") {
            "" | "linux" => return,
            "amd64" | "x86_64" => "X86_64",
            "arm64" | "arm64/v8" | "aarch64" => "ARM64",
            _ => return self.report.error(&child, "ECS supports only linux/amd64 and linux/arm64"),
        };
        service.definition.insert("runtimePlatform".into(), json!({"cpuArchitecture": architecture}));
    }
}
