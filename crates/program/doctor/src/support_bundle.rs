//! `barque support-bundle`: collects diagnostics into one archive, without secrets.
//!
//! Every source is optional, so the command also works while the masters are down. All contents pass through
//! `Redactor::scrub` in `pack`, whatever their source.

mod collect;
mod redact;

use barque_daemon::agent::{ECS_CONFIG_FILE, ECS_CONFIG_VARIABLE, MONITORING_ADDR, log_tail};
use barque_daemon::error::Error;
use clap::Args;
use collect::{Client, File, file_name, files_in};
use flate2::Compression;
use flate2::write::GzEncoder;
use redact::Redactor;
use std::collections::BTreeSet;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::{env, fs};

/// Options of `barque support-bundle`.
#[derive(Debug, Args)]
pub struct SupportBundleOptions {
    /// Archive to create [default: barque-support-TIME.tar.gz]
    #[arg(short, long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Configuration file of a master or an agent; can be repeated [default: those in /etc/barque, or else
    /// those of `barque dev`]
    #[arg(long, value_name = "FILE")]
    config: Vec<PathBuf>,
    /// Log file to include in addition to the journal; can be repeated
    #[arg(long, value_name = "FILE")]
    log: Vec<PathBuf>,
    /// Also collect the logs and diagnostics of this instance's agent; can be repeated
    #[arg(long, value_name = "INSTANCE")]
    instance: Vec<String>,
    /// Also collect those of all agents of the cluster
    #[arg(long, conflicts_with = "instance")]
    all_instances: bool,
    /// gRPC address of a master, or several separated by commas [default: the current context]
    #[arg(long, value_name = "URL")]
    endpoint: Option<String>,
    /// Operator certificate file
    #[arg(long, value_name = "FILE")]
    identity: Option<String>,
    /// Context to use instead of the current one
    #[arg(long, value_name = "NAME", conflicts_with = "endpoint")]
    context: Option<String>,
}

/// Creates the bundle and prints its path.
pub fn run(mut options: SupportBundleOptions) -> Result<(), Error> {
    let now = jiff::Timestamp::now();
    let name = format!("barque-support-{}", now.strftime("%Y%m%dT%H%M%SZ"));
    let path = options.output.take().unwrap_or_else(|| format!("{name}.tar.gz").into());
    let failed = |error: &dyn std::fmt::Display| format!("failed to create {}: {error}", path.display());
    if path.symlink_metadata().is_ok() {
        return Err(failed(&"the file exists").into());
    }
    // A temporary file has mode 0600 from its creation.
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let archive = tempfile::NamedTempFile::new_in(dir).map_err(|error| failed(&error))?;
    options.add_defaults();
    let mut redactor = Redactor::default();
    let (mut files, addresses) = configuration(&options, &mut redactor);
    let version = format!("barque {}\ncollected at {now}\n", env!("CARGO_PKG_VERSION"));
    files.push(("version.txt".to_owned(), version.into_bytes()));
    for log in &options.log {
        let contents =
            log_tail(log).unwrap_or_else(|error| format!("{}: {error}\n", log.display()).into_bytes());
        files.push((format!("logs/{}", file_name(log)), contents));
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    files.extend(runtime.block_on(query(&options, addresses))?);
    let modified_s = now.as_second().unsigned_abs();
    pack(archive.as_file(), &name, files, &redactor, modified_s).map_err(|error| failed(&error))?;
    archive.persist_noclobber(&path).map_err(|error| failed(&error.error))?;
    eprintln!(
        "Secrets were redacted. The archive contains host names and addresses; review it before sharing it."
    );
    Ok(writeln!(io::stdout(), "{}", path.display())?)
}

impl SupportBundleOptions {
    fn add_defaults(&mut self) {
        if self.config.is_empty() {
            self.config = crate::configuration_files();
        }
        let home = || env::var_os("HOME").map(|home| Path::new(&home).join(".barque/dev"));
        let dev = env::var_os("BARQUE_DEV_DATA_DIR").map(PathBuf::from).or_else(home);
        if let Some(dev) = dev.filter(|_| self.config.is_empty()) {
            self.config = ["masters", "agents"].map(|role| files_in(&dev.join(role), "toml")).concat();
            self.log.extend(files_in(&dev.join("logs"), "log"));
        }
    }
}

/// Returns the redacted configuration files and the monitoring addresses that they specify.
fn configuration(options: &SupportBundleOptions, redactor: &mut Redactor) -> (Vec<File>, BTreeSet<String>) {
    for (name, value) in env::vars_os() {
        redactor.variable(&name.to_string_lossy(), &value.to_string_lossy());
    }
    // The CLI's own files are not included, but their keys must not appear in any log.
    let user_file = env::var_os("HOME").map(|home| Path::new(&home).join(".config/barque/config.toml"));
    let client_files = [
        env::var_os("BARQUE_CONFIG").map(PathBuf::from),
        user_file,
        Some(barque_cli::context::SYSTEM_FILE.into()),
    ];
    for text in client_files.into_iter().flatten().filter_map(|path| fs::read_to_string(path).ok()) {
        redactor.toml(&text);
    }
    let mut files = Vec::new();
    let mut addresses = BTreeSet::new();
    for path in &options.config {
        let contents = match fs::read(path) {
            Ok(bytes) => {
                let text = String::from_utf8_lossy(&bytes);
                let table: toml::Table = text.parse().unwrap_or_default();
                let setting = |key: &str| table.get(key).and_then(toml::Value::as_str);
                let address = setting("aws_addr").or(setting("monitoring_addr")).unwrap_or(MONITORING_ADDR);
                addresses.insert(address.replace("0.0.0.0:", "127.0.0.1:"));
                redactor.key_file(&Path::new(setting("data_dir").unwrap_or_default()).join("data.key"));
                redactor.toml(&text)
            }
            Err(error) => {
                eprintln!("warning: failed to read {}: {error}", path.display());
                format!("# failed to read the file: {error}\n")
            }
        };
        files.push((format!("config/{}", file_name(path)), contents.into_bytes()));
    }
    if let Ok(bytes) = fs::read(env::var_os(ECS_CONFIG_VARIABLE).unwrap_or_else(|| ECS_CONFIG_FILE.into())) {
        files.push((
            "config/ecs.config".to_owned(),
            redactor.lines(&String::from_utf8_lossy(&bytes)).into_bytes(),
        ));
    }
    (files, addresses)
}

/// Queries this host, the masters and the selected agents.
async fn query(options: &SupportBundleOptions, mut addresses: BTreeSet<String>) -> io::Result<Vec<File>> {
    let flags =
        [("endpoint", &options.endpoint), ("identity", &options.identity), ("context", &options.context)];
    let connection = flags.iter().filter_map(|(flag, value)| Some(format!("--{flag}={}", value.as_ref()?)));
    let client = Client { connection: connection.collect() };
    let has_agents = options.all_instances || !options.instance.is_empty();
    let agents = async { if has_agents { client.agents(&options.instance).await } else { Ok(Vec::new()) } };
    let (installation, host, agents) =
        tokio::join!(client.installation(), collect::host(&options.config), agents);
    let status = installation.iter().find(|(name, _)| name == "installation/status.json");
    match status.and_then(|(_, json)| serde_json::from_slice::<serde_json::Value>(json).ok()) {
        Some(status) => {
            let masters = status["masters"].as_array().into_iter().flatten();
            addresses.extend(masters.filter_map(|master| master["aws"].as_str().map(str::to_owned)));
        }
        None => eprintln!("warning: no master responded; the bundle describes only this host"),
    }
    let metrics = collect::monitoring(addresses.into_iter().filter(|address| !address.is_empty())).await;
    Ok([installation, host, agents?, metrics].concat())
}

/// Scrubs the files and writes them as a gzip-compressed tar with the top-level directory `root`.
fn pack(
    output: impl Write,
    root: &str,
    files: Vec<File>,
    redactor: &Redactor,
    modified_s: u64,
) -> io::Result<()> {
    let mut archive = tar::Builder::new(GzEncoder::new(output, Compression::default()));
    let mut names = BTreeSet::new();
    for (mut name, contents) in files {
        // Files from different directories can have the same name.
        while !names.insert(name.clone()) {
            name.push('_');
        }
        let text = redactor.scrub(&String::from_utf8_lossy(&contents));
        let mut header = tar::Header::new_gnu();
        header.set_mode(0o600);
        header.set_size(u64::try_from(text.len()).unwrap_or(u64::MAX));
        header.set_mtime(modified_s);
        header.set_uid(0);
        header.set_gid(0);
        archive.append_data(&mut header, format!("{root}/{name}"), text.as_bytes())?;
    }
    archive.into_inner()?.finish().map(drop)
}
