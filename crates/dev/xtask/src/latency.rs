//! Tests the faults of experiments in the guest of [`cgroup_v2`], whose kernel can delay packets.

use crate::cgroup_v2;
use anyhow::ensure;
use std::path::Path;

const SCRIPT: &str = r#"export HOME="$TMPDIR"; cd
"$1" dev --masters 1 --agents 1 --runtime oci --no-restart >dev.log 2>&1 &
"$2" "$3/shell_image.py" shell.tar shell:1
until grep -q 'Ctrl-C' dev.log; do kill -0 $! || exit; sleep 1; done
eval "$(grep '^ *export ' dev.log)"
"$1" image load shell.tar
"$2" -u "$3/experiments.py" shell:1 awsvpc netem && echo 'guest: latency passed' || tail -n 30 dev.log
"#;

/// Builds `barque`, unless `BARQUE_TEST_BINARY` names one, and runs the test.
///
/// # Errors
///
/// Fails if a prerequisite is missing or the test fails.
pub fn run(root: &Path) -> anyhow::Result<()> {
    let script = format!("{}{SCRIPT}", cgroup_v2::set_arguments(root)?);

    let console = cgroup_v2::run_in_guest(root, &script, 2)?;
    ensure!(
        console.iter().any(|line| line == "guest: latency passed"),
        "the test failed; see the console above"
    );
    Ok(())
}
