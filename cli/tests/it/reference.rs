//! Checks that the generated table in `docs/reference` is current. With the variable
//! `UPDATE_PAGES`, the test rewrites it.
#![cfg(feature = "net")]

use std::path::Path;

#[test]
fn the_page_of_metrics_lists_every_metric() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/metrics.md");
    let page = std::fs::read_to_string(&path).expect("the page exists");
    let start = page.find("| metric |").expect("the page has a table");
    let expected = page[..start].to_string() + &server::metrics::reference_table();
    if std::env::var_os("UPDATE_PAGES").is_some() {
        return std::fs::write(&path, expected).expect("the page can be written");
    }
    assert!(page == expected, "metrics.md is outdated: run the tests with UPDATE_PAGES=1");
}
