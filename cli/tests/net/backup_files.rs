//! The file of a backup in both stores: links, modes, pipes, overlapping runs and interruptions.

use crate::sandbox::{Sandbox, args, has_tool, wait_until};
use server::client::Client;
use server::fullest_neighbor;

/// What holds for `$store backup` and `$store restore`, on a store in `data` that has the key `k`.
const FILES_AND_PIPES: &str = r#"
    trap 'echo "line $LINENO: $BASH_COMMAND" >&2' ERR
    save() { shardlab $store backup "$1" --dir data; }
    verify() { shardlab $store backup --verify "$1" | grep 'is intact: 1 key'; }
    mkdir volume spool; export TMPDIR=$PWD/spool; umask 022
    ln -s volume/latest link; save link; test -L link; verify volume/latest
    ls -l volume/latest | grep '^-rw-------'
    chmod 640 volume/latest; save link; ls -l volume/latest | grep '^-rw-------'
    mkfifo pipe; cat pipe > received & save pipe; wait $!; test -p pipe; verify received
    save - 2> said | verify -; grep '^saved 1 key' said; test ! -e ./-
    save /dev/stdout > redirected; verify <(cat redirected)
    save - | shardlab $store restore - --force $running | grep '^restored 1 key'
    shardlab $store restore <(cat link) --force $running
    if head -c -9 link | shardlab $store restore - --force $running 2> said; then false; fi
    grep '`/dev/stdin` is corrupt' said
    if save volume 2> said; then false; fi; grep 'Is a directory' said
    test "$(ls -A volume spool | xargs)" = 'spool: volume: latest'
"#;

fn drafts(sandbox: &Sandbox) -> usize {
    let names = std::fs::read_dir(&sandbox.root).unwrap().map(|it| it.unwrap().file_name());
    names.filter(|name| userio::is_draft(name)).count()
}

fn endpoint(sandbox: &Sandbox) -> String {
    let config = server::ClusterConfig::load(&sandbox.root.join("data/cluster.toml")).unwrap();
    config.find("m1").unwrap().address.clone()
}

#[test]
fn the_backup_of_a_cluster_follows_links_and_fits_into_pipelines() {
    let mut sandbox = Sandbox::new("backup-pipes");
    sandbox.start_cluster(&args("cluster up --dir data --groups 1 --replicas 1"), "up");
    sandbox.run_ok(&args("kv put k v --dir data"));
    let endpoint = endpoint(&sandbox);
    let setup = format!("export SHARDLAB_ENDPOINT={endpoint}; store=cluster; running=");
    sandbox.run_script(&format!("{setup}\n{FILES_AND_PIPES}"));
    sandbox.run_script(&format!(
        "{setup}
         if shardlab cluster restore link --groups 3 2> said; then false; fi; grep 'new cluster' said
         cat link | shardlab cluster restore - --dir new --groups 1 --replicas 1 | grep 'as cluster'"
    ));
    if cfg!(target_os = "linux") && has_tool("script", "bsdutils") {
        sandbox.run_script(
            "for options in '--dir data' --verify; do
                 if script -qec \"shardlab cluster backup - $options\" said; then false; fi
                 grep 'a terminal' said
             done",
        );
    }
}

#[test]
fn a_backup_knows_the_disk_of_a_node_that_has_just_started() {
    let mut sandbox = Sandbox::new("backup-new-neighbor");
    let up = sandbox.start_cluster(&args("cluster up --dir data --groups 1 --replicas 1"), "up");
    sandbox.stop(up, "-TERM");
    sandbox.run_ok(&args("cluster restart m1 --dir data"));
    // This runtime works only within `block_on`, so the client learns nothing in the background.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let endpoints = [endpoint(&sandbox)];
    let client = runtime.block_on(Client::connect(&endpoints, Default::default())).unwrap();
    assert_eq!(client.find("g1-1").unwrap().data_dir, "");

    sandbox.run_ok(&args("cluster restart g1-1 --dir data"));
    let neighbor = runtime.block_on(fullest_neighbor(&client, &sandbox.root));
    assert_eq!(neighbor.map(|(name, _)| name).as_deref(), Some("g1-1"));
}

/// One client writes a round number to each key in turn. So at any instant, the numbers fall at
/// most once along the keys, and only by one.
#[test]
fn a_backup_is_a_state_that_the_cluster_had() {
    let mut sandbox = Sandbox::new("backup-instant");
    let up = sandbox.start_cluster(&args("cluster up --dir data --groups 2 --replicas 1"), "up");
    sandbox.run_script(
        r#"rounds() { for ((n = 1; ; n++)); do printf "put key%d $n\n" {0..7} || break; done; }
        rounds | shardlab kv shell --dir data > /dev/null & writer=$!
        until shardlab kv get key7 --dir data; do :; done
        for n in 1 2 3 4; do shardlab cluster backup saved-$n --dir data; done
        kill $writer"#,
    );
    sandbox.stop(up, "-TERM");
    sandbox.start_cluster(&args("cluster up --dir copy --groups 1 --replicas 1"), "copy-up");
    let config = server::ClusterConfig::load(&sandbox.root.join("copy/cluster.toml")).unwrap();
    let endpoint = &config.find("m1").unwrap().address;
    for n in 1..=4 {
        sandbox.run_ok(&args(&format!("cluster restore saved-{n} --force --endpoint {endpoint}")));
        let listed = sandbox.run_ok(&args("kv scan --dir copy"));
        let round = |line: &str| line.split_once('\t').unwrap().1.parse::<u64>().unwrap();
        let rounds = Vec::from_iter(listed.lines().map(round));
        assert!(rounds.is_sorted_by(|a, b| a >= b) && rounds[0] - rounds[7] <= 1, "{rounds:?}");
    }
}

#[test]
fn the_backup_of_a_ring_follows_links_and_fits_into_pipelines() {
    let mut sandbox = Sandbox::new("ring-backup-pipes");
    sandbox.start_cluster(&args("ring up --dir data --nodes 1"), "up");
    sandbox.run_ok(&args("ring put k v --dir data"));
    sandbox.run_script(&format!("store=ring; running='--dir data'\n{FILES_AND_PIPES}"));
}

#[test]
fn overlapping_interrupted_and_partial_backups_leave_whole_files() {
    let mut sandbox = Sandbox::new("backup-overlap");
    sandbox.start_cluster(&args("cluster up --dir data --replicas 1 --shards 4"), "up");
    sandbox.run_script(
        "for key in a b c d; do shardlab kv put $key v --dir data; done
         shardlab cluster backup old --dir data; shardlab cluster kill g2-1 --dir data",
    );
    let backup = args("cluster backup nightly --dir data");
    let runs = ["first", "second", "third", "fourth"].map(|name| sandbox.spawn(&backup, name));
    wait_until("each backup has its draft", || (drafts(&sandbox) == 4).then_some(()));
    // Not SIGINT, which a command ignores if a script has started the tests in the background.
    for run in [runs[3], runs[2]] {
        assert!(!sandbox.stop(run, "-TERM").success());
    }
    sandbox.run_script(
        "timeout 60 shardlab cluster backup - --partial --timeout 1s --dir data | cat > partial
         shardlab cluster restart g2-1 --dir data",
    );
    assert!(sandbox.wait(runs[0]).success() && sandbox.wait(runs[1]).success());
    assert!(sandbox.run_ok(&args("cluster backup --verify nightly")).contains("intact: 4 keys"));
    assert_eq!(drafts(&sandbox), 2, "only the interrupted backups leave a temporary file");
    let restore = "cluster restore partial --rest-from old --force --endpoint";
    let printed = sandbox.run_ok(&args(&format!("{restore} {}", endpoint(&sandbox))));
    assert!(
        printed.contains("took 2 keys") && printed.contains("restored 4 keys (8 B)"),
        "{printed}"
    );
}
