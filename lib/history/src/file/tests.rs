//! Files as Clojure and other programs write them, in pieces of any size.

use super::*;
use crate::{History, ObjectModel};
use std::io;
use std::io::{BufReader, Read};

fn read(text: &str) -> Result<History, String> {
    let options = HistoryOptions::new(ObjectModel::Kv);
    let bytewise = || BufReader::with_capacity(1, text.as_bytes());
    let file = HistoryFile::read(&|| Ok(Box::new(bytewise())), &options);
    file.map(|file| file.history).map_err(|error| error.to_string())
}

#[test]
fn an_ignored_field_may_hold_anything_that_clojure_prints() {
    let expected = read("{:process 0 :type :invoke :f :read}").unwrap();
    for value in [
        "#error {\n :cause \"a ) ; b\"\n :trace [[a.B <init> \"B.java\" -2]]}",
        "\"\x1b[31m red\n\\\" \\u00e9 \\ud83d\\ude00 \\033\"",
        "[##NaN ##-Inf 1/3 1.0E-5 0x1f 7N +1]",
        "#:ns{:a 1, :_/b 2}",
        r#"#"\d+\"[(""#,
        r#"[\" \\ \; \} \newline \é \,]"#,
        "#object[\"[B\" 0x5e \"[B@5e\"]",
        "(#inst \"2020\" #'a/b #<Atom@1f: 3> '(1) ^:meta [] #_ #_ 1 2)",
        "1;comment \" }\n",
    ] {
        let entry = format!("{{\"first\" 1 :process 0 :error {value} :type :invoke :f :read}}");
        assert_eq!(read(&entry).as_ref(), Ok(&expected), "{value}");
        let list = format!("; [\n(#_{entry} ^{{:a 1}} #my.Op {entry} #_ x)");
        assert_eq!(read(&list).as_ref(), Ok(&expected), "{value}");
    }
}

#[test]
fn equal_values_have_the_same_text() {
    let write = |value| read(&format!("{{:process 0 :type :invoke :f :write :value {value}}}"));
    assert_eq!(write("1.0").unwrap(), write("1").unwrap());
    assert_eq!(write("#{1 :a}").unwrap(), write("#{:a 1}").unwrap());
    assert_eq!(write("#:n{:a 1}").unwrap(), write("{:n/a 1}").unwrap());
}

#[test]
fn a_truncated_array_is_refused() {
    let text = "[{:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value \"\"}]";
    assert!(read(text).is_ok() && (1..text.len()).all(|end| read(&text[..end]).is_err()));
}

#[test]
fn an_endless_entry_ends_at_the_memory_limit() {
    let options = HistoryOptions { memory: 1 << 20, ..HistoryOptions::new(ObjectModel::Kv) };
    for byte in *b"a{ " {
        let endless = || BufReader::new(b"{".chain(io::repeat(byte)));
        let result = HistoryFile::read(&|| Ok(Box::new(endless())), &options);
        assert!(matches!(result, Err(HistoryError::TooLarge(_))));
    }
}

#[test]
fn a_transaction_completes_with_the_steps_of_its_invocation() {
    let error = read("{:type :invoke :value [[:w 1 1]]} {:type :ok :value [[:w 1 2]]}");
    assert!(error.unwrap_err().contains("differ from those of its `invoke`"));
    let mixed = read("{:type :invoke :value [[:append 1 1] [:w 2 1]]}");
    assert_eq!(mixed.unwrap_err(), "line 1: step 2 is `w`; lists have r and append");
}
