//! Builds the Debian package from `deploy/debian`.

use super::{Release, Tree, UNITS, add_installation, capture, deploy};
use anyhow::{Context, Result};
use std::fs;
use std::path::PathBuf;
use std::process::Command;

pub(super) fn build(release: &Release) -> Result<PathBuf> {
    let tree = Tree::new(release)?;
    add_installation(&tree, release, "usr", "vendor-completions")?;
    for unit in UNITS {
        tree.copy(&deploy(unit), &format!("lib/systemd/system/{unit}"), 0o644)?;
    }
    tree.copy(&deploy("debian/copyright"), "usr/share/doc/barque/copyright", 0o644)?;
    tree.copy(&deploy("debian/lintian-overrides"), "usr/share/lintian/overrides/barque", 0o644)?;
    // A tilde sorts a pre-release before its release.
    let version = release.version.replace('-', "~");
    let template = fs::read_to_string(deploy("debian/control"))?;
    add_changelog(&tree, release, &version, &template)?;

    let files: Vec<PathBuf> =
        tree.normalize()?.into_iter().filter(|path| tree.root().join(path).is_file()).collect();
    let mut size_kib = 0;
    for file in &files {
        size_kib += fs::metadata(tree.root().join(file))?.len().div_ceil(1024);
    }
    tree.write("DEBIAN/md5sums", &capture(Command::new("md5sum").args(files).current_dir(tree.root()))?)?;
    let architecture = architecture()?;
    let control = template
        .replace("@VERSION@", &version)
        .replace("@ARCHITECTURE@", &architecture)
        .replace("@SIZE@", &size_kib.to_string())
        .replace("@LIBRARIES@", &library_dependencies(release)?);
    tree.write("DEBIAN/control", &control)?;
    for script in ["preinst", "postinst", "prerm", "postrm"] {
        tree.copy(&deploy(&format!("debian/{script}")), &format!("DEBIAN/{script}"), 0o755)?;
    }
    tree.normalize()?;

    let file = release.output.join(format!("barque_{version}_{architecture}.deb"));
    let compression = if release.is_dist { ["-Zxz", "-z6"] } else { ["-Zgzip", "-z1"] };
    let mut dpkg = Command::new("dpkg-deb");
    dpkg.env("SOURCE_DATE_EPOCH", release.time.as_second().to_string()).arg("--root-owner-group");
    capture(dpkg.args(compression).arg("--build").arg(tree.root()).arg(&file))?;
    Ok(file)
}

/// Returns Debian's name of this host's architecture.
fn architecture() -> Result<String> {
    Ok(capture(Command::new("dpkg").arg("--print-architecture"))?.trim().to_owned())
}

fn add_changelog(tree: &Tree, release: &Release, version: &str, control: &str) -> Result<()> {
    let maintainer = control.lines().find_map(|line| line.strip_prefix("Maintainer: "));
    let maintainer = maintainer.context("the control file has no maintainer")?;
    let date = release.time.strftime("%a, %d %b %Y %H:%M:%S +0000");
    let entry = format!(
        "barque ({version}) unstable; urgency=medium\n\n  * Release {version}. See releases.md.gz for the \
         changes.\n\n -- {maintainer}  {date}\n"
    );
    let dir = "usr/share/doc/barque";
    tree.write(&format!("{dir}/changelog"), &entry)?;
    tree.copy(&deploy("docs/reference/releases.md"), &format!("{dir}/releases.md"), 0o644)?;
    let mut gzip = Command::new("gzip");
    capture(gzip.args(["-9", "--no-name", "changelog", "releases.md"]).current_dir(tree.dir(dir)?)).map(drop)
}

/// Returns the packages of the shared libraries that the binary needs, with their minimum versions.
fn library_dependencies(release: &Release) -> Result<String> {
    // dpkg-shlibdeps runs only in a source package.
    let source = Tree::new(release)?;
    source.write("debian/control", "Source: barque\n\nPackage: barque\nArchitecture: any\n")?;
    let output =
        capture(Command::new("dpkg-shlibdeps").arg("-O").arg(&release.binary).current_dir(source.root()))?;
    let libraries = output.lines().find_map(|line| line.strip_prefix("shlibs:Depends="));
    Ok(libraries.context("dpkg-shlibdeps found no libraries")?.to_owned())
}
