//! The steps of the tutorial from a workstation, on an installation whose hosts share no files.

use super::routine::install;
use super::site::Site;
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::machines::{Machine, SHARED_DIR};
use chaos_tests::need::{Need, require};

const MASTERS: [&str; 3] = ["master-1", "master-2", "master-3"];

#[test]
#[ignore = "full/machines: slow"]
fn workstation_and_console_manage_an_image_a_database_and_a_bad_update() {
    require(&[Need::AwsClients, Need::Python("oidc_provider_mock"), Need::Programs(&["busybox", "openssl"])]);

    let site = &install(3, 2);
    let client = &site["client"];
    prepare(site);

    check_one_off_commands(client);
    check_database(site);
    check_service(site);

    site.run_python("console_site.py", &[&aws_endpoints(site), site["agent-1"].address()]);
    check_documents(client);
    check_single_sign_on(site);

    assert!(client.try_run("barque image rm shell:1").unwrap_err().contains("--force"));
    client.run(
        "barque service rm web --force --wait; barque service rm db --force --wait
        barque image rm shell:1; ! barque image ls | grep shell",
    );
}

/// Configures backups, gives the workstation a context, and pushes an image whose entry point is a shell.
fn prepare(site: &Site) {
    for host in MASTERS {
        site[host].run("install -d -o barque -m 700 /srv/backups");
    }
    site["master-1"].run(&format!(
        "head -c 32 /dev/urandom | base64 > backup.key
        barque config set backup.to=/srv/backups backup.key_file=backup.key
        barque context export > {SHARED_DIR}/context.toml"
    ));

    site.run_python("shell_image.py", &[site.shared_dir().join("shell.tar").to_str().unwrap(), "shell:1"]);
    site["client"].run(&format!(
        "dpkg --install {}
        barque context import production < {SHARED_DIR}/context.toml
        barque image push shell:1 --archive {SHARED_DIR}/shell.tar",
        site.package
    ));
}

fn check_one_off_commands(client: &Machine) {
    let output =
        client.run("barque run --image shell:1 -e WORD=ahoy -- 'echo $WORD; exit 7' || echo code $?");
    assert!(output.contains("ahoy\n") && output.ends_with("code 7\n"), "{output}");

    client.run(
        "head -c 8M /dev/urandom > data
        barque run -i --image shell:1 -- gzip < data | gunzip | cmp - data",
    );

    // A container does not outlive a client that is killed.
    client
        .run("systemd-run --unit session --setenv HOME=$HOME barque run -i --image shell:1 -- 'sleep 1000'");
    client.wait_until("barque task ls | grep RUNNING");
    client.run("systemctl kill --signal KILL session");
    client.wait_until("barque task ls --stopped -o json | grep 'exit_code.: 137'");
}

fn check_database(site: &Site) {
    let client = &site["client"];
    client.run(
        "barque service create db --image shell:1 -v db:/data:exclusive --wait -- 'trap exit TERM; sleep 1000 & wait'
        barque exec db -- sh -c 'echo first > /data/row'
        barque volume backup db
        barque exec db -- rm /data/row
        barque volume restore db
        barque service update db -e VERSION=2 --wait
        barque exec db -- grep first /data/row
        barque service update db --count 2",
    );
    client.wait_until("barque service show db | grep 'exclusive use admits only one task'");
    client.run("barque service update db --count 1");

    // A master that fails during a backup may have the only copy, which a repeated call must spread.
    let endpoint = format!("https://{}:7010", site["master-1"].address());
    site.run_python("volume_backup.py", &[&endpoint, "db", "once"]);
    for host in &MASTERS[1..] {
        site[host].run("rm -r /srv/backups/*-volumes/default/db");
    }
    site.run_python("volume_backup.py", &[&endpoint, "db", "once"]);
}

fn check_service(site: &Site) {
    let client = &site["client"];
    let created = client.run(
        "barque service create web --image shell:1 --count 2 --publish 80:8080 --wait -- \
            'trap exit TERM; echo listening; echo shop > index.html; httpd -f -p 8080 & wait'",
    );

    // The workstation cannot resolve the name in the URL, so the command also gives the addresses.
    let address = site["agent-1"].address();
    assert!(created.contains(address), "{created}");
    let url = format!("http://{address}/");
    client.wait_until(&format!("curl -sSf {url} | grep shop"));
    client.run(&format!("barque drill stop-task web --probe {url} --yes"));

    let update = "barque service update web --wait --timeout 60 -- 'echo no database; sleep 1; exit 3'";
    let failure = client.try_run(update).unwrap_err();
    assert!(failure.contains("exit code 3") && failure.contains("no database"), "{failure}");
    client.run(&format!("curl -sSf {url} | grep shop"));
}

/// Passes the output of `show` back, through files and through standard input.
fn check_documents(client: &Machine) {
    client.run(
        r#"barque service show db -o json | sed '0,/"desired_count": 1/s//"desired_count": 0/' > db.json
        barque service update db --file db.json
        barque service show db | grep '0 desired'

        barque security-group create first; barque security-group allow first tcp:22 --from 10.0.0.0/8
        barque user create first; barque policy attach first AdministratorAccess
        barque cluster create first
        for noun in security-group user cluster; do
            barque $noun show first -o json | barque $noun create second --file -
        done
        barque security-group show second | grep 10.0.0.0/8
        barque user show second | grep AdministratorAccess"#,
    );
    assert!(
        client.try_run("barque service update db --file db.json").unwrap_err().contains("now at version")
    );
}

/// Signs in through a provider whose certificate the masters' hosts trust.
fn check_single_sign_on(site: &Site) {
    let certificate = site.shared_dir().join("provider.pem");
    let request = "req -x509 -newkey rsa:2048 -nodes -keyout - -subj /CN=provider -addext subjectAltName=IP:10.0.0.1 \
        -addext basicConstraints=CA:FALSE";
    let made = site.outside("openssl").args(request.split(' ')).output_with_timeout().unwrap();
    assert!(made.status.success(), "{made:?}");
    std::fs::write(&certificate, made.stdout).unwrap();

    for host in MASTERS {
        site[host].run(&format!(
            "install -D -m 644 {SHARED_DIR}/provider.pem /etc/ssl/certs/ca-certificates.crt
            systemctl restart barque-server"
        ));
        site[host].wait_until("barque status");
    }

    let config = site["master-1"].command(r#"barque config "$@""#);
    let command =
        [config.get_program()].into_iter().chain(config.get_args()).map(|word| word.to_str().unwrap());
    let endpoints = aws_endpoints(site);

    let mut arguments = vec!["10.0.0.1", certificate.to_str().unwrap(), &endpoints];
    arguments.extend(command.chain(["bash"]));
    site.run_python("console_oidc.py", &arguments);
}

fn aws_endpoints(site: &Site) -> String {
    MASTERS.map(|host| format!("https://{}:7030", site[host].address())).join(",")
}
