//! Compares the move of a volume with `tar` between the same machines.

use super::site::Site;
use chaos_tests::{binary, report};
use std::time::Instant;

/// Half of the data can be compressed.
const FILL: &str = "for number in $(seq 16); do
    head -c 16M /dev/urandom > random-$number
    seq 100000000 | head -c 16M > text-$number
done
sync";
const CHECKSUM: &str = "cat * | cksum";

#[test]
#[ignore = "full/machines: slow"]
fn move_copies_all_data_and_reports_its_time_relative_to_tar() {
    let mut site = Site::new(binary::path());
    site.add_master(1);
    (1..=2).for_each(|number| site.add_agent(number));
    let enter = "cd $(find /var/lib/barque* -path '*/volumes/big*/data')";

    site["master-1"].run("barque volume create agent-1 big --persistent");
    let expected = site["agent-1"].run(&format!("{enter}; {FILL}; {CHECKSUM}"));
    site["agent-2"].run(
        "mkdir /var/tmp/copy
        systemd-run systemd-socket-activate --listen 9000 --accept --inetd sh -c 'tar -xC /var/tmp/copy; sync'",
    );
    site["agent-2"].wait_until("ss -ltn | grep :9000");

    let started = Instant::now();
    site["agent-1"]
        .run(&format!("{enter}; bash -c 'exec 3<>/dev/tcp/10.0.2.20/9000; tar -c . >&3; cat <&3'"));
    let piped = started.elapsed();

    let started = Instant::now();
    site["master-1"].run("barque volume move big --to agent-2");
    let moved = started.elapsed();

    assert_eq!(site["agent-2"].run(&format!("cd /var/tmp/copy; {CHECKSUM}")), expected);
    assert_eq!(site["agent-2"].run(&format!("{enter}; {CHECKSUM}")), expected);
    report::print(&format!(
        "a move of 512 MiB took {moved:.1?}, {:.2} times as long as tar",
        moved.div_duration_f64(piped)
    ));
}
