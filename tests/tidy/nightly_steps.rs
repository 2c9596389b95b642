//! Checks that `.ci/nightly --since` selects the steps that a change can affect, and no others.
//! The test works in a clone, so it sees the scripts of the last commit.

use std::path::Path;
use std::process::Command;

fn shell(dir: &Path, script: &str) -> String {
    let mut bash = Command::new("bash");
    bash.args(["-ec", script]).env("SOURCE", crate::repository()).current_dir(dir);
    let output = bash.output().unwrap();
    assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn a_change_selects_the_steps_whose_programs_contain_it() {
    let clone = tempfile::tempdir().unwrap();
    shell(clone.path(), r#"git clone --shared "$SOURCE" ."#);
    for (change, expected) in [
        ("echo >> docs/README.md", ""),
        ("echo >> cli/tests/net/main.rs", "slow"),
        ("touch server/src/new.rs", "slow upgrades"),
        ("rm sim/wasm/guest/guest.go", "slow go"),
        ("echo >> labgob/src/lib.rs", "slow go upgrades slurm"),
    ] {
        shell(clone.path(), &format!("git reset --hard; git clean --force; {change}"));
        let list = shell(clone.path(), ".ci/nightly --since HEAD --list slow go upgrades slurm");
        let steps = Vec::from_iter(list.lines().filter_map(|line| line.split(' ').next()));
        assert_eq!(steps.join(" "), expected, "after `{change}`");
    }
}
