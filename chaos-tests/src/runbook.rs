//! Executes the procedures in `/deploy/docs` verbatim, as on the host of `master-1`, but without systemd.
//! [`machines::guide`](crate::machines::guide) runs them on real installations.

use crate::command_timeout::CommandTimeout;
use crate::master::Master;
use crate::wait::{self, TIMEOUT};
use crate::{Installation, binary, command_line, processes};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

const PAGES: [&str; 3] = [
    include_str!("../../deploy/docs/how-to/back-up.md"),
    include_str!("../../deploy/docs/how-to/upgrade.md"),
    include_str!("../../deploy/docs/runbooks/quorum-loss.md"),
];

/// Runs runbook commands, emulating systemd and the standard paths.
#[derive(Debug)]
pub struct Operator<'a> {
    installation: &'a Installation,
    /// The emulated `barque-server` service, while it is running.
    pub server: Option<Master>,
    /// The operator's CLI, a file named `barque`.
    pub binary: &'a Path,
}

impl<'a> Operator<'a> {
    /// Creates an operator on a host whose master is stopped.
    #[must_use]
    pub fn new(installation: &'a Installation) -> Self {
        Self { installation, server: None, binary: binary::path() }
    }

    /// Runs the commands in the first code block of the section `title` and returns their output.
    ///
    /// # Panics
    ///
    /// Panics if the runbook does not exist or a command fails.
    pub fn follow(&mut self, title: &str) -> String {
        let heading = format!("# {title}\n");
        let section = PAGES.iter().find_map(|page| page.split_once(&heading)?.1.split("\n##").next());
        let block = section.and_then(|section| section.split("```").nth(1));
        // The first line names the block's language.
        let lines = block.expect("a page should contain this runbook").lines().skip(1);
        lines.map(|line| self.execute(line)).collect()
    }

    /// Starts the master. Under systemd, `barque recover` and `barque restore` do this themselves.
    ///
    /// # Panics
    ///
    /// Panics if the master does not listen in time.
    pub fn start_server(&mut self) {
        let server = Master::restart(self.installation, "master-1");
        let port = processes::port_of(&server.grpc);
        let listens = wait::blocking(TIMEOUT, || TcpStream::connect(("127.0.0.1", port)).is_ok());
        assert!(listens, "the master did not become ready");
        self.server = Some(server);
    }

    fn execute(&mut self, line: &str) -> String {
        if line == "systemctl stop barque-server" {
            self.server = None;
            return String::new();
        }
        self.run(line)
    }

    fn run(&self, line: &str) -> String {
        let home = self.installation.scratch_dir();
        let line = line.replace("/mnt/shared/barque", &home.join("backups").display().to_string());
        let bin_dir =
            self.binary.parent().expect("the binary should have a parent directory").display().to_string();
        let client = command_line::command(self.installation);
        let mut shell = Command::new("sh");
        shell.args(["-euc", &line]).envs(client.get_envs().filter_map(|(name, value)| Some((name, value?))));
        shell.current_dir(home);
        shell.env("PATH", format!("{bin_dir}:{}", std::env::var("PATH").unwrap_or_default()));
        shell.env("BARQUE_SERVER_CONFIG", Master::config_of(self.installation, "master-1"));
        let output = shell.output_with_timeout().expect("sh should start");
        let combined = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.status.success(), "{line}\n{combined}");
        combined
    }
}
