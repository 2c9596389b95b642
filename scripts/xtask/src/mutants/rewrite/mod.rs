//! Rewrites a source file so that it contains all its mutants. `::labrpc::mutant(17)` is true in a
//! process that runs mutant 17.
//!
//! Most mutants are a copy of one expression with one change. There are no other mutants in this
//! copy, because a process runs only one. The original comes first, so that the compiler reports a
//! wrong type in the mutant. Other mutants never take an arm of a `match`, or return from a
//! function at once.

mod omissions;

use crate::Result;
use crate::strip::edit::{Source, parse, range};
use crate::strip::is_left_out;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::ops::Range;
use syn::visit::{self, Visit};
use syn::{
    Attribute, BinOp, Block, Expr, ExprBinary, ExprMatch, ImplItem, Item, ItemFn, ItemImpl, Pat,
    Path, ReturnType, Signature, Stmt, Type, UnOp,
};

/// A small change to the code, made by a rule.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Mutant {
    /// Selects the mutant at run time. 0 is the original.
    pub number: u32,
    pub file: String,
    pub line: usize,
    /// The function and the change. No other mutant of the file has the same text.
    pub change: String,
    /// Whether only [`MutationRules::AlsoOmissions`] makes this mutant.
    #[serde(default)]
    pub is_omission: bool,
}

/// Which mutants a file gets.
#[derive(Clone, Copy, PartialEq)]
pub enum MutationRules {
    /// Other operators, arms that are never taken, and functions that return at once.
    Replacements,
    /// These, and what students forget: a statement, a condition, a bound, or a step by one.
    AlsoOmissions,
}

/// Precedes the code of a mutant, with its number.
const MARK: &str = "/* mutant ";

/// Rewrites a file, and appends its mutants to `mutants`. The new text does not contain the mutants
/// in `dropped`, but they keep their numbers.
pub fn rewrite(
    file: &str,
    text: &str,
    wanted: MutationRules,
    dropped: &BTreeSet<u32>,
    mutants: &mut Vec<Mutant>,
) -> Result<String> {
    let (source, changes) = (Source::new(text), BTreeMap::new());
    let (owner, function) = (String::new(), String::new());
    let mut rewriter =
        Rewriter { file, text, wanted, source, dropped, mutants, owner, function, changes };
    rewriter.visit_file(&parse(text)?);
    Ok(rewriter.source.finish())
}

/// The mutant that contains this byte of a rewritten file. If the byte belongs to no mutant, the
/// last one before it.
pub fn mutant_at(text: &str, byte: usize) -> Option<u32> {
    let (_, after) = text.get(..byte)?.rsplit_once(MARK)?;
    after.split(' ').next()?.parse().ok()
}

struct Rewriter<'a> {
    file: &'a str,
    text: &'a str,
    wanted: MutationRules,
    source: Source<'a>,
    dropped: &'a BTreeSet<u32>,
    mutants: &'a mut Vec<Mutant>,
    /// What precedes the names of the functions in the current `impl`: its type and its trait.
    owner: String,
    /// The current function.
    function: String,
    /// How many times each change occurred.
    changes: BTreeMap<String, u32>,
}

impl Rewriter<'_> {
    /// Adds a mutant at this byte. Returns its number, unless the mutant is dropped.
    fn add(&mut self, at: usize, change: &str) -> Option<u32> {
        let mut change = format!("{}: {change}", self.function);
        let times = self.changes.entry(change.clone()).or_default();
        *times += 1;
        if *times > 1 {
            change += &format!(" (no. {times})");
        }
        let number = self.mutants.len() as u32 + 1;
        let line = self.text[..at].matches('\n').count() + 1;
        self.mutants.push(Mutant {
            number,
            file: self.file.into(),
            line,
            change,
            is_omission: false,
        });
        (!self.dropped.contains(&number)).then_some(number)
    }

    /// Describes a replacement, with the changed line.
    fn describe(&self, changed: &Range<usize>, new: &str) -> String {
        let before = self.text[..changed.start].rsplit('\n').next().unwrap_or_default();
        let after = self.text[changed.end..].lines().next().unwrap_or_default();
        let (old, line) = (&self.text[changed.clone()], format!("{before}{new}{after}"));
        let text = format!("`{old}` becomes `{new}`: `{}`", line.trim());
        text.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// Adds a mutant of an expression: `mutated`, in which `new` replaces the range `changed`.
    fn replace(&mut self, expression: &Expr, changed: Range<usize>, new: &str, mutated: &str) {
        let change = self.describe(&changed, new);
        if let Some(number) = self.add(changed.start, &change) {
            let original = self.source.text(range(expression));
            let both = format!(
                "(if !::labrpc::mutant({number}) {{ ({original}) }} \
                 else {{ {MARK}{number} */ {mutated} }})"
            );
            self.source.replace(range(expression), both);
        }
    }

    fn binary(&mut self, expression: &Expr, it: &ExprBinary) {
        // Without its planted bug, the condition consists only of the other side.
        match (without_bugs(&it.left), without_bugs(&it.right)) {
            (None, None) => {
                visit::visit_expr_binary(self, it);
                self.omit_operands(it);
            }
            (None, Some(_)) => return self.visit_expr(&it.left),
            (Some(_), _) => return self.visit_expr(&it.right),
        }
        if has_let(expression) {
            return;
        }
        let operator = self.source.original(range(&it.op));
        if let Some(new) = other_boundary(operator) {
            self.move_boundary(it, operator, new);
        }
        let (left, right) = (range(&*it.left), range(&*it.right));
        let (left, right) = (self.source.original(left), self.source.original(right));
        if let Some(new) = alternative(operator) {
            self.replace(expression, range(&it.op), new, &format!("({left}) {new} ({right})"));
        }
    }

    /// Adds a mutant that differs only if both sides of a comparison are equal. It reads the switch
    /// only then, so it needs only the few scenarios and tests that reach the boundary.
    fn move_boundary(&mut self, it: &ExprBinary, operator: &str, new: &str) {
        let change = self.describe(&range(&it.op), new);
        if let Some(number) = self.add(range(&it.op).start, &change) {
            let left = self.source.text(range(&*it.left));
            let right = self.source.text(range(&*it.right));
            let both = format!(
                "(match (&({left}), &({right})) {{ (l, r) => {MARK}{number} */ \
                 (*l {operator} *r) != (*l == *r && ::labrpc::mutant({number})) }})"
            );
            self.source.replace(range(it), both);
        }
    }

    fn match_arms(&mut self, it: &ExprMatch) {
        self.visit_expr(&it.expr);
        let is_rest = |pattern: &Pat| matches!(pattern, Pat::Wild(_));
        let has_rest = it.arms.iter().any(|arm| is_rest(&arm.pat));
        for arm in &it.arms {
            let guard = if let Pat::Guard(it) = &arm.pat { Some(&*it.guard) } else { None };
            let constant = guard.and_then(without_bugs);
            if constant == Some(false) {
                continue; // Only a planted bug takes this arm.
            }
            self.visit_expr(&arm.body);
            match guard {
                Some(guard) if constant.is_none() => {
                    self.visit_expr(guard);
                    for new in ["true", "false"] {
                        self.replace(guard, range(guard), new, new);
                    }
                }
                None if has_rest && !is_rest(&arm.pat) => self.delete(&arm.pat),
                _ => {}
            }
        }
    }

    /// Adds a mutant that never takes the arm with this pattern.
    fn delete(&mut self, pattern: &Pat) {
        let (place, text) = (range(pattern), self.source.original(range(pattern)));
        let change = self.describe(&place, &format!("{text} if false"));
        if let Some(number) = self.add(place.start, &change) {
            let guard = format!("if !::labrpc::mutant({number}) {MARK}{number} */");
            self.source.replace(place, format!("{text} {guard}"));
        }
    }

    /// Adds mutants that return at once.
    fn function(&mut self, signature: &Signature, body: &Block) {
        if signature.constness.is_some() || body.stmts.is_empty() {
            return; // A constant function cannot read the switch.
        }
        let name = format!("{}{}", self.owner, signature.ident);
        let outer = mem::replace(&mut self.function, name);
        self.visit_block(body);
        let returned = match &signature.output {
            ReturnType::Default => "()",
            ReturnType::Type(_, ty) => self.source.original(range(&**ty)),
        };
        let text = self.source.original(range(body));
        let mut start = String::from("{");
        for value in simple_values(returned) {
            if text[1..text.len() - 1].trim() == *value {
                continue;
            }
            let change = format!("returns `{value}` at once");
            if let Some(number) = self.add(range(signature).start, &change) {
                start += &format!(
                    " if ::labrpc::mutant({number}) {{ {MARK}{number} */ return {value}; }}"
                );
            }
        }
        self.source.replace(body.brace_token.span.open().byte_range(), start);
        self.function = outer;
    }

    /// The start of the names of an implementation's functions: `Log::` or `Log as Clone::`.
    fn owner(&self, it: &ItemImpl) -> String {
        let interface = it.trait_.as_ref().map(|(path, _)| self.source.original(range(path)));
        let interface = interface.map_or(String::new(), |path| format!(" as {path}"));
        let name = format!("{}{interface}::", self.source.original(range(&*it.self_ty)));
        name.split_whitespace().collect::<Vec<_>>().join(" ")
    }
}

/// The comparison that has the opposite result for equal operands, and the same result for others.
fn other_boundary(operator: &str) -> Option<&'static str> {
    Some(match operator {
        "<" => "<=",
        "<=" => "<",
        ">" => ">=",
        ">=" => ">",
        _ => return None,
    })
}

/// The operator with which a mutant replaces an operator.
fn alternative(operator: &str) -> Option<&'static str> {
    Some(match operator {
        "<" | "<=" => ">",
        ">" | ">=" => "<",
        "==" => "!=",
        "!=" => "==",
        "&&" => "||",
        "||" => "&&",
        "+" => "-",
        "-" => "+",
        "*" | "%" => "/",
        "/" => "*",
        "+=" => "-=",
        "-=" => "+=",
        _ => return None,
    })
}

/// Simple values of a type.
fn simple_values(ty: &str) -> &'static [&'static str] {
    match ty.split('<').next().unwrap_or_default() {
        "()" => &["()"],
        "bool" => &["false", "true"],
        "u8" | "u16" | "u32" | "u64" | "usize" => &["0", "1"],
        "Option" => &["None"],
        "Vec" => &["Vec::new()"],
        "String" => &["String::new()"],
        "Result" if ty.starts_with("Result<()") => &["Ok(())"],
        _ => &[],
    }
}

/// Whether a condition binds variables. Only `if` and `while` accept such a condition.
fn has_let(condition: &Expr) -> bool {
    match condition {
        Expr::Let(_) => true,
        Expr::Binary(it) => has_let(&it.left) || has_let(&it.right),
        _ => false,
    }
}

/// The value of a condition in a program without planted bugs, if it depends only on these.
fn without_bugs(condition: &Expr) -> Option<bool> {
    match condition {
        Expr::Macro(it) if it.mac.path.is_ident("bug") => Some(false),
        Expr::Paren(it) => without_bugs(&it.expr),
        Expr::Unary(it) if matches!(it.op, UnOp::Not(_)) => {
            without_bugs(&it.expr).map(|value| !value)
        }
        Expr::Binary(it) => {
            let sides = [without_bugs(&it.left), without_bugs(&it.right)];
            match it.op {
                BinOp::And(_) if sides.contains(&Some(false)) => Some(false),
                BinOp::Or(_) if sides.contains(&Some(true)) => Some(true),
                BinOp::And(_) | BinOp::Or(_) if sides[0].is_some() => sides[1],
                _ => None,
            }
        }
        _ => None,
    }
}

/// Whether an implementation only produces text for people.
fn is_for_text(it: &ItemImpl) -> bool {
    let interface = it.trait_.as_ref().and_then(|(path, _)| path.segments.last());
    interface.is_some_and(|name| name.ident == "Debug" || name.ident == "Display")
}

impl<'ast> Visit<'ast> for Rewriter<'_> {
    fn visit_item(&mut self, item: &'ast Item) {
        let attributes = match item {
            Item::Fn(it) => &it.attrs,
            Item::Impl(it) if !is_for_text(it) => &it.attrs,
            Item::Mod(it) => &it.attrs,
            _ => return, // Constants, types, interfaces, and text for people.
        };
        if !is_left_out(attributes) {
            let owner = match item {
                Item::Impl(it) => self.owner(it),
                _ => String::new(),
            };
            let outer = mem::replace(&mut self.owner, owner);
            visit::visit_item(self, item);
            self.owner = outer;
        }
    }

    fn visit_item_fn(&mut self, it: &'ast ItemFn) {
        self.function(&it.sig, &it.block);
    }

    fn visit_impl_item(&mut self, item: &'ast ImplItem) {
        if let ImplItem::Fn(it) = item
            && !is_left_out(&it.attrs)
        {
            self.function(&it.sig, &it.block);
        }
    }

    fn visit_expr(&mut self, expression: &'ast Expr) {
        match expression {
            _ if without_bugs(expression).is_some() => {}
            Expr::If(it) => match without_bugs(&it.cond) {
                None => visit::visit_expr_if(self, it),
                Some(true) => self.visit_block(&it.then_branch),
                Some(false) => {
                    if let Some((_, otherwise)) = &it.else_branch {
                        self.visit_expr(otherwise);
                    }
                }
            },
            Expr::Binary(it) => self.binary(expression, it),
            Expr::Unary(it) => {
                self.visit_expr(&it.expr);
                if !matches!(it.op, UnOp::Deref(_)) {
                    // Applied twice, the operator has no effect, and the type stays the same.
                    let twice = self.source.original(range(&it.op)).repeat(2);
                    let mutated = format!("{twice}({})", self.source.original(range(&*it.expr)));
                    self.replace(expression, range(&it.op), &twice, &mutated);
                }
            }
            Expr::Match(it) => self.match_arms(it),
            Expr::Repeat(it) => self.visit_expr(&it.expr), // The length is a constant.
            Expr::Const(_) => {}
            _ => visit::visit_expr(self, expression),
        }
        self.omit_within(expression);
    }

    fn visit_stmt(&mut self, statement: &'ast Stmt) {
        visit::visit_stmt(self, statement);
        self.omit_statement(statement);
    }

    // The constants in these parts of the syntax are not code that runs.
    fn visit_attribute(&mut self, _: &'ast Attribute) {}
    fn visit_pat(&mut self, _: &'ast Pat) {}
    fn visit_path(&mut self, _: &'ast Path) {}
    fn visit_type(&mut self, _: &'ast Type) {}
}
