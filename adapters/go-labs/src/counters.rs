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
    let code = only_code(package);
    let compact = compact(package);
    let advance = |(name, of): (&str, &str)| match of.strip_prefix("atomic.") {
        Some(of) => Some(of.to_lowercase())
            .filter(|it| INTEGERS.contains(&&**it))
            .map(|of| format!("{name}.Add({of}(shardlab.ShardlabFirstID)); ")),
        None => (INTEGERS.iter().any(|it| *it == of || compact.contains(&format!("type{of}{it}"))))
            .then(|| format!("{name} += {of}(shardlab.ShardlabFirstID); ")),
    };
    let counters = globals(&code).filter(|(name, _)| is_counter(&code, name));
    let steps = String::from_iter(counters.filter_map(advance));
    let clause = code.lines().find(|line| line.starts_with("package "))?;
    (!steps.is_empty()).then(|| {
        format!("{clause}\nimport shardlab \"{module}/tester1\"\nfunc init() {{ {steps}}}\n")
    })
}

/// Whether the code increments a variable, and has no use of it that depends on its first value.
fn is_counter(code: &str, name: &str) -> bool {
    let is_in_name = |it: char| it.is_alphanumeric() || it == '_';
    let mut increments = 0;
    let mut assignments = 0;
    for (at, _) in code.match_indices(name) {
        let before = &code[..at];
        let after = &code[at + name.len()..];
        if before.ends_with(|it| is_in_name(it) || it == '.') || after.starts_with(is_in_name) {
            continue;
        }
        let before = before.trim_end_matches([' ', '\t']);
        let after = after.lines().next().unwrap_or_default().replace([' ', '\t'], "");
        let is_next =
            |form: &str| after.strip_prefix(form).is_some_and(|rest| !rest.starts_with(is_in_name));
        let is_compared = ["<", ">", "==", "!=", "<=", ">="]
            .iter()
            .any(|it| before.ends_with(it) || after.starts_with(it));
        if ["++", "+=1", &format!("={name}+1"), ".Add(1)"].into_iter().any(is_next)
            || (before.ends_with('&') && is_next(",1)"))
        {
            increments += 1;
        } else if is_compared
            || before.ends_with('[')
            || ["--", "-=", "+=", ",-", ".Add(", ".Store("].iter().any(|it| after.starts_with(it))
        {
            return false;
        } else {
            assignments += usize::from(after.starts_with('='));
        }
    }
    // A declaration without a type looks like an assignment.
    let has_no_type = |line: &&str| line.split_whitespace().take(2).eq([name, "="]);
    increments > 0 && assignments == declarations(code).filter(has_no_type).count()
}

/// The declarations of variables outside functions, if `gofmt` has indented the code.
fn declarations(code: &str) -> impl Iterator<Item = &str> {
    let mut is_in_group = false;
    code.lines().filter_map(move |line| {
        let own = line.strip_prefix("var ");
        is_in_group = own.map_or(is_in_group && !line.starts_with(')'), |it| it.trim() == "(");
        own.or(line.strip_prefix('\t').filter(|it| is_in_group && !it.starts_with('\t')))
    })
}

/// The names and types of these variables.
fn globals(code: &str) -> impl Iterator<Item = (&str, &str)> {
    declarations(code).filter_map(|declaration| {
        let (name, of) = match Vec::from_iter(declaration.split_whitespace())[..] {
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
    let others = ["len++", "kv.n++", "n += 100", "n++; n = 0", "n++; if n > 5 {}", "n++; f(a[n])"];
    for body in others {
        let code = format!("package p\nvar n = 3\nfunc f() {{\n\t{body}\n}}");
        assert_eq!(file_for(&code, "m"), None, "{body}");
    }
}
