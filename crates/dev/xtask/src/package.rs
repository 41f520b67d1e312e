//! `cargo xtask package`: builds the Debian package, the tarball and the container image.
//!
//! All three contain the same stripped binary, which must run on this host, because it generates its own manual
//! pages and completions. The host needs `dpkg-dev`, `binutils` and `gzip`, but neither root nor Docker.

mod deb;
mod image;
mod tree;

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use tree::Tree;

/// Options of `cargo xtask package`.
#[derive(Debug, Args)]
pub struct Options {
    /// Package this binary instead of building one with the `dist` profile.
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
    /// Directory for the artifacts [default: target/package].
    #[arg(long, value_name = "DIR")]
    output: Option<PathBuf>,
    /// Build only these artifacts.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "deb,tarball,image")]
    only: Vec<Artifact>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Artifact {
    Deb,
    Tarball,
    Image,
}

/// The inputs that all artifacts share.
struct Release {
    /// The stripped binary.
    binary: PathBuf,
    version: String,
    /// The date of all files: `SOURCE_DATE_EPOCH`, or else the time of the last commit.
    time: jiff::Timestamp,
    /// Whether to compress for size. Existing binaries are usually large debug builds for tests.
    is_dist: bool,
    output: PathBuf,
}

/// Builds the selected artifacts and prints the path of each.
///
/// # Errors
///
/// Returns an error if the build fails, a tool is missing or a file cannot be written.
pub fn run(options: &Options) -> Result<()> {
    let binary = options.binary.clone().map_or_else(build, Ok)?;
    let output = options.output.clone().map_or_else(|| target_dir().map(|dir| dir.join("package")), Ok)?;
    fs::create_dir_all(&output).with_context(|| format!("failed to create {}", output.display()))?;
    let scratch = tempfile::tempdir_in(&output)?;
    let stripped = std::path::absolute(scratch.path().join("barque"))?;
    let sections = ["--remove-section=.comment", "--remove-section=.note"];
    capture(Command::new("strip").args(sections).arg("-o").arg(&stripped).arg(&binary))?;
    let version = capture(Command::new(&stripped).arg("--version"))?;
    let version = version.trim().strip_prefix("barque ");
    let release = Release {
        binary: stripped,
        version: version.with_context(|| format!("{} is not a barque binary", binary.display()))?.to_owned(),
        time: source_date()?,
        is_dist: options.binary.is_none(),
        output: std::path::absolute(output)?,
    };
    for artifact in &options.only {
        let file = match artifact {
            Artifact::Deb => deb::build(&release)?,
            Artifact::Tarball => tarball(&release)?,
            Artifact::Image => image::build(&release)?,
        };
        println!("{}", file.display());
    }
    Ok(())
}

fn build() -> Result<PathBuf> {
    let arguments =
        ["build", "--locked", "--profile", "dist", "--package", "barque", "--features", "jemalloc"];
    let status = Command::new("cargo").args(arguments).current_dir(crate::root()).status()?;
    ensure!(status.success(), "failed to build the binary");
    Ok(target_dir()?.join("dist/barque"))
}

fn target_dir() -> Result<PathBuf> {
    Ok(cargo_metadata::MetadataCommand::new().no_deps().exec()?.target_directory.into())
}

fn source_date() -> Result<jiff::Timestamp> {
    let mut git = Command::new("git");
    git.args(["log", "-1", "--format=%ct"]).current_dir(crate::root());
    let Ok(seconds) = std::env::var("SOURCE_DATE_EPOCH").or_else(|_| capture(&mut git)) else {
        return Ok(jiff::Timestamp::now());
    };
    Ok(jiff::Timestamp::from_second(seconds.trim().parse().context("invalid SOURCE_DATE_EPOCH")?)?)
}

/// Builds an archive with one directory that has the layout of `/usr/local`.
fn tarball(release: &Release) -> Result<PathBuf> {
    let name = format!("barque-{}-linux-{}", release.version, std::env::consts::ARCH);
    let tree = Tree::new(release)?;
    add_installation(&tree, release, &name, "site-functions")?;
    tree.copy(&crate::root().join("LICENSE"), &format!("{name}/share/doc/barque/LICENSE"), 0o644)?;
    // `barque init` and `barque join` install the units with the actual path of the binary.
    for unit in UNITS {
        tree.copy(&deploy(unit), &format!("{name}/share/doc/barque/examples/{unit}"), 0o644)?;
    }
    let file = release.output.join(format!("{name}.tar"));
    tree.archive(&file)?;
    release.gzip(&file)
}

const UNITS: [&str; 2] = ["barque-server.service", "barque-agent.service"];

/// Adds the binary, manual pages, completions and examples below `prefix`.
fn add_installation(tree: &Tree, release: &Release, prefix: &str, zsh_dir: &str) -> Result<()> {
    tree.copy(&release.binary, &format!("{prefix}/bin/barque"), 0o755)?;
    let pages = tree.dir(&format!("{prefix}/share/man/man1"))?;
    capture(Command::new(&release.binary).arg("manual-pages").arg(&pages))?;
    capture(Command::new("gzip").args(["-9", "--no-name", "--recursive"]).arg(&pages))?;
    for (shell, path) in [
        ("bash", "bash-completion/completions/barque"),
        ("fish", "fish/vendor_completions.d/barque.fish"),
        ("zsh", &format!("zsh/{zsh_dir}/_barque")),
    ] {
        let script = capture(Command::new(&release.binary).args(["completions", shell]))?;
        tree.write(&format!("{prefix}/share/{path}"), &script)?;
    }
    for example in ["server.toml", "agent.toml"] {
        tree.copy(&deploy(example), &format!("{prefix}/share/doc/barque/examples/{example}"), 0o644)?;
    }
    Ok(())
}

impl Release {
    /// Replaces `file` with its compressed form, and returns the new path.
    fn gzip(&self, file: &Path) -> Result<PathBuf> {
        let level = if self.is_dist { "-9" } else { "-1" };
        capture(Command::new("gzip").args([level, "--no-name", "--force"]).arg(file))?;
        Ok(file.with_added_extension("gz"))
    }
}

fn deploy(path: &str) -> PathBuf {
    crate::root().join("deploy").join(path)
}

/// Runs a command and returns its standard output.
fn capture(command: &mut Command) -> Result<String> {
    let program = command.get_program().display().to_string();
    let output = command.output().with_context(|| format!("failed to run {program}"))?;
    ensure!(output.status.success(), "{program} failed: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8(output.stdout)?)
}
