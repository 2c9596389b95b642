//! An operator sees which release each node runs. `scripts/stored/rolling-upgrade.sh` checks the
//! same for the program of the previous release.

use crate::sandbox::{Sandbox, args, wait_until};
use serde_json::{Value, json};

#[test]
fn the_status_shows_the_version_of_each_node_that_replies() {
    let (mut sandbox, version) = (Sandbox::new("versions"), env!("CARGO_PKG_VERSION"));
    sandbox.start_cluster(&args("cluster up --groups 1 --replicas 1 --dir data"), "up");
    sandbox.run_ok(&args("cluster kill g1-1 --dir data"));
    wait_until("the table has the version before the shards", || {
        let rows = sandbox.status_rows("data");
        (rows.iter().map(|row| &row[row.len() - 2]).eq([version, "-"])).then_some(())
    });
    wait_until("the JSON has the version", || {
        let status: Value =
            sandbox.run_ok(&args("cluster status --json --dir data")).parse().unwrap();
        let versions = status["nodes"].as_array().unwrap().iter().map(|node| node.get("version"));
        versions.eq([Some(&json!(version)), Some(&Value::Null)]).then_some(())
    });
}
