//! Lets the global counters of each server begin at a number of their own.
//!
//! Until 2025, the course's tester runs all servers and clerks in one process, so a counter gives
//! them distinct ids, also after a restart. Earlier tests have advanced it, so no solution can rely
//! on its first value.

use crate::go_text::{compact, only_code};

/// The counters of two boots begin this far apart.
pub(crate) const IDS_PER_BOOT: u64 = 100_000;
const INTEGERS: [&str; 6] = ["int", "int32", "int64", "uint", "uint32", "uint64"];

/// A file that advances the counters of the package with this code, if it has any.
pub(crate) fn file_for(package: &str, module: &str) -> Option<String> {
    let (code, compact) = (only_code(package), compact(package));
    let only_rises = |name: &str| {
        let has = |forms: &[&str]| forms.iter().any(|it| compact.contains(&it.replace('X', name)));
        has(&["X++", "X+=1", "X=X+1", "(&X,1)", "X.Add(1)"])
            && !has(&["X--", "X-=", "(&X,-1)", "X.Add(-1)"])
    };
    let advance = |(name, of): (&str, &str)| match of.strip_prefix("atomic.") {
        Some(of) => Some(of.to_lowercase())
            .filter(|it| INTEGERS.contains(&&**it))
            .map(|of| format!("{name}.Add({of}(shardlab.ShardlabFirstID)); ")),
        None => (INTEGERS.iter().any(|it| *it == of || compact.contains(&format!("type{of}{it}"))))
            .then(|| format!("{name} += {of}(shardlab.ShardlabFirstID); ")),
    };
    let steps = String::from_iter(globals(&code).filter(|it| only_rises(it.0)).filter_map(advance));
    let clause = code.lines().find(|line| line.starts_with("package "))?;
    (!steps.is_empty()).then(|| {
        format!("{clause}\nimport shardlab \"{module}/tester1\"\nfunc init() {{ {steps}}}\n")
    })
}

/// The variables outside functions with their types, if `gofmt` has indented the code.
fn globals(code: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut is_in_group = false;
    code.lines().filter_map(move |line| {
        let own = line.strip_prefix("var ");
        is_in_group = own.map_or(is_in_group && !line.starts_with(')'), |it| it.trim() == "(");
        let member = line.strip_prefix('\t').filter(|it| is_in_group && !it.starts_with('\t'));
        let (name, of) = match Vec::from_iter(own.or(member)?.split_whitespace())[..] {
            [name, "=", value] if value.parse::<u32>().is_ok() => (name, "int"),
            [name, "=", value] => (name, value.split(['(', '{']).next()?),
            [name, of] | [name, of, "=", _] => (name, of),
            _ => return None,
        };
        Some((name, of))
    })
}

#[test]
fn only_global_integers_that_only_rise_are_counters() {
    let code = "// a\r\npackage p\r\nvar a atomic.Int64 // b\n\
        var (\n\tb = 0\n\tc Id = 1\n\topen int\n)\n\
        var d = uint32(1)\nvar limit = 3\nvar mean float64\ntype Id int64\n\
        func f() {\n\tvar e int\n\ta.Add(1); b++; c += 1; atomic.AddUint32(&d, 1); e++\n\
        \topen++; open--; mean++\n}";
    let steps = "a.Add(int64(N)); b += int(N); c += Id(N); d += uint32(N); ";
    let steps = steps.replace('N', "shardlab.ShardlabFirstID");
    let file = format!("package p\nimport shardlab \"m/tester1\"\nfunc init() {{ {steps}}}\n");
    assert_eq!(file_for(code, "m"), Some(file));
    assert_eq!(file_for("package p\nvar limit = 3", "m"), None);
}
