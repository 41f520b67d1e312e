//! Adds command groups and examples to the help output.

use super::Options;
use clap::{Command, CommandFactory};

/// Headings of `barque --help`, each with its commands in display order.
pub(super) const GROUPS: &[(&str, &[&str])] = &[
    (
        "Set up hosts",
        &[
            "init",
            "join",
            "join-token",
            "uninstall",
            "keepalived",
            "dev",
            "doctor",
            "server",
            "agent",
            "completions",
        ],
    ),
    (
        "Run workloads",
        &[
            "run",
            "compose",
            "service",
            "task",
            "taskdef",
            "taskset",
            "schedule",
            "lb",
            "certificate",
            "image",
            "secret",
            "volume",
            "alarm",
            "kubernetes",
        ],
    ),
    (
        "Inspect and debug",
        &[
            "status",
            "console",
            "events",
            "top",
            "logs",
            "exec",
            "cp",
            "port-forward",
            "plan",
            "explain",
            "get",
            "recorded",
            "support-bundle",
        ],
    ),
    (
        "Manage clusters",
        &["cluster", "instance", "capacity", "group", "network", "security-group", "tag", "setting"],
    ),
    ("Control access", &["context", "env", "user", "key", "role", "policy", "authority", "audit"]),
    (
        "Maintain the installation",
        &["master", "config", "upgrade", "drill", "backup", "restore", "recover", "unlock", "discard"],
    ),
];

/// Example command lines. Each appears in the help of the command that it invokes.
pub(super) const EXAMPLES: &[&str] = &[
    "barque init --agent --zone us-east-1a",
    "barque join --token-file token.txt",
    "barque join --master --agent --zone us-east-1b -",
    "barque join-token --master",
    "barque uninstall --purge",
    "barque keepalived config --ingress 192.0.2.100",
    "barque dev --demo",
    "barque dev --masters 1 --agents 2 --runtime sim",
    "barque doctor --config /etc/barque/agent.toml",
    "barque server --config /etc/barque/server.toml",
    "barque agent --config /etc/barque/agent.toml",
    "barque completions bash",
    "barque run web:2 --count 3 --wait",
    "barque run --image alpine:3 -e NAME=world -v data:/data -- printenv NAME",
    "barque run -it --image alpine:3 -- sh",
    "barque run -d --wait --image nginx:1.27 -p 80",
    "barque run web --attach -- ./manage.py migrate",
    "barque compose up --remove-orphans",
    "barque compose diff app",
    "barque compose logs -f app",
    "barque compose exec db psql -U postgres",
    "barque compose run app ./manage.py migrate",
    "barque compose down --volumes",
    "barque service create web --image web:1.0 --publish 8080:80 --wait",
    "barque service create db --image postgres:17 --env-file db.env -v db:/var/lib/postgresql/data:exclusive",
    "barque service create web --taskdef web --count 3 --wait",
    "barque service create shop --taskdef shop --domain shop.example.com",
    "barque certificate show shop.example.com",
    "barque alarm notify ops@example.com",
    "barque service update web --count 6",
    "barque service update web --image web:1.1 -e LOG=debug --wait",
    "barque service update web --taskdef web:2 --on-failure rollback --wait",
    "barque service rollback web --wait",
    "barque service rm web --force --wait",
    "barque task ls --service web",
    "barque task ls --stopped --since 2d",
    "barque task stop 3f2a9c1e --wait",
    "barque taskdef register web.json",
    "barque image rm web:1.0",
    "barque image load app.tar",
    "barque image pull docker.io/library/nginx:1.27",
    "barque status --endpoint https://10.0.1.10:7010 --identity ann.pem",
    "barque events --since 2h",
    "barque support-bundle --all-instances",
    "barque top web --once",
    "barque logs 3f2a9c1e --tail 100",
    "barque logs web --follow",
    "barque exec -it 3f2a9c1e -- sh",
    "barque cp 3f2a9c1e:/etc/nginx/nginx.conf nginx.conf",
    "barque port-forward 3f2a9c1e 8080:80",
    "barque plan web --count 10",
    "barque explain --service web",
    "barque instance drain agent-7",
    "barque instance run agent-7 -- uptime",
    "barque group show workers",
    "barque capacity create workers --group workers --target 100 --default-weight 1",
    "barque security-group allow db tcp:5432 --from web",
    "barque context import production production.toml",
    "barque context use production",
    "barque env --context production",
    "barque secret put db/password password.txt",
    "barque secret put session-key --generate",
    "barque volume rm agent-1 db",
    "barque volume backup db",
    "barque volume schedule db --every 6h --keep 28",
    "barque volume restore db --to agent-2",
    "barque volume move db --to agent-2",
    "barque kubernetes create shop --nodes 3",
    "barque kubernetes update shop --version 1.34",
    "barque kubernetes snapshots shop",
    "barque user create ann",
    "barque key create ann",
    "barque policy put deploy deploy.json",
    "barque policy attach ann deploy",
    "barque role create web-execution --for execution --secret db/password",
    "barque role create web --policy-file web.json",
    "barque role grant web --policy AmazonSSMReadOnlyAccess",
    "barque authority create authority.pem",
    "barque authority token --authority authority.pem --hours 24",
    "barque drill leader-loss --dry-run",
    "barque drill zone-loss us-east-1a --probe https://shop.example.com/health --yes --junit drill.xml",
    "barque drill blackhole-port web --port 5432 --egress --alarm web-errors",
    "barque upgrade --dry-run",
    "barque upgrade --wave 3",
    "barque restore --key-file backup.key /mnt/shared/barque",
    "barque restore --dry-run --key-file backup.key /mnt/shared/barque",
    "barque config set backup.to=/mnt/shared/barque backup.key_file=backup.key",
    "barque config unset logs.budget_mib",
    "barque recover --dry-run",
];

/// Returns the command tree with grouped top-level help and examples.
pub(super) fn command() -> Command {
    let root = with_examples(super::verbs::unify(Options::command()), "barque");
    let template = template(&root);
    root.help_template(template)
}

/// Returns the examples of the command at `path`, such as `barque service create`.
pub(super) fn examples(path: &str) -> impl Iterator<Item = &'static str> {
    let invokes = move |example: &&str| example.strip_prefix(path).is_some_and(|rest| rest.starts_with(' '));
    EXAMPLES.iter().copied().filter(invokes)
}

/// Appends the matching examples to the help of each subcommand, recursively.
fn with_examples(parent: Command, path: &str) -> Command {
    parent.mut_subcommands(|command| {
        let path = format!("{path} {}", command.get_name());
        let lines: String = examples(&path).map(|example| format!("\n  {example}")).collect();
        if lines.is_empty() {
            return command;
        }
        let header = *command.get_styles().get_header();
        with_examples(command, &path).after_help(format!("{header}Examples:{header:#}{lines}"))
    })
}

/// Builds the top-level help template, because clap supports only one heading for subcommands.
fn template(root: &Command) -> String {
    let header = root.get_styles().get_header();
    let literal = root.get_styles().get_literal();
    let width = root.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or(0);
    let mut text = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for (heading, names) in GROUPS {
        text.push_str(&format!("\n{header}{heading}:{header:#}\n"));
        for command in names.iter().filter_map(|name| root.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            text.push_str(&format!("  {literal}{:width$}{literal:#}  {about}\n", command.get_name()));
        }
    }
    text.push_str(&format!("\n{header}Options:{header:#}\n{{options}}\n\n"));
    text + "Run `barque help COMMAND` for the options and examples of a command."
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_visible_command_is_in_exactly_one_group() {
        let root = command();
        let visible = root.get_subcommands().filter(|command| !command.is_hide_set());
        let mut visible: Vec<&str> = visible.map(Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        visible.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, visible);
    }

    #[test]
    fn every_example_parses_and_appears_in_help() {
        let root = command();
        for example in EXAMPLES {
            let parsed = root.clone().try_get_matches_from(example.split(' '));
            let parsed = parsed.unwrap_or_else(|error| panic!("{example}: {error}"));
            let mut invoked = &root;
            let mut matches = &parsed;
            while let Some((name, inner)) = matches.subcommand() {
                (invoked, matches) = (invoked.find_subcommand(name).unwrap(), inner);
            }
            assert!(invoked.get_after_help().unwrap().to_string().contains(example), "{example}");
        }
    }
}
