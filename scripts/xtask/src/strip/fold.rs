//! Simplifies the code around each `bug!(..)`, as if the macro were the constant `false`.

use super::edit::{Source, parse, range};
use crate::Result;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use syn::visit::{self, Visit};
use syn::{Arm, BinOp, Block, Expr, ExprIf, ExprMatch, Member, Pat, Stmt, UnOp};

/// Removes each `bug!(..)` from a file, and simplifies the code around it.
///
/// # Errors
/// If the file does not parse, or if a `bug!` is not a condition. Then there is no branch to
/// remove.
pub fn strip(text: &str) -> Result<String> {
    let mut fold = Fold {
        source: Source::new(text),
        folded: BTreeMap::new(),
        open: BTreeMap::new(),
        aliases: BTreeSet::new(),
    };
    fold.visit_file(&parse(text)?);
    if let Some(condition) = fold.open.values().next() {
        return Err(format!(
            "cannot remove `{condition}`: it is not a condition; use it in an `if` or a match guard"
        ));
    }
    let text = fold.source.finish();
    let mut source = Source::new(&text);
    Inline { source: &mut source, aliases: fold.aliases }.visit_file(&parse(&text)?);
    Ok(source.finish())
}

/// What an expression has become.
#[derive(Clone, Debug)]
enum Folded {
    /// A condition that is always true or always false.
    Constant(bool),
    /// One block of an `if` or a `match`, with its braces.
    Block(String),
    /// Nothing: an `if` without `else` whose condition is false.
    Gone,
    /// `None`: the planted bug of a configuration.
    NoBug,
}

struct Fold<'t> {
    source: Source<'t>,
    /// What the expressions have become, by their start and end in the source.
    folded: BTreeMap<(usize, usize), Folded>,
    /// The constants that no condition has used yet, as they are in the source.
    open: BTreeMap<(usize, usize), String>,
    /// Pairs of variables: the first is now only another name for the second.
    aliases: BTreeSet<(String, String)>,
}

fn key(expression: &Expr) -> (usize, usize) {
    let Range { start, end } = range(expression);
    (start, end)
}

impl Fold<'_> {
    fn set(&mut self, expression: &Expr, folded: Folded) {
        let new = match &folded {
            Folded::Constant(value) => {
                self.open.insert(key(expression), self.source.original(range(expression)).into());
                value.to_string()
            }
            Folded::Block(text) => unwrapped(text),
            Folded::Gone => String::new(),
            Folded::NoBug => "None".into(),
        };
        self.source.replace(range(expression), new);
        self.folded.insert(key(expression), folded);
    }

    fn get(&self, expression: &Expr) -> Option<Folded> {
        self.folded.get(&key(expression)).cloned()
    }

    /// The value of a condition that has become constant. It counts as used from now on.
    fn constant(&mut self, condition: &Expr) -> Option<bool> {
        let Some(Folded::Constant(value)) = self.get(condition) else { return None };
        self.open.remove(&key(condition));
        Some(value)
    }

    /// Replaces an expression with one of its parts.
    fn keep(&mut self, expression: &Expr, part: &Expr) {
        match self.get(part) {
            Some(folded) => self.set(expression, folded),
            None => match part {
                Expr::Block(_) => {
                    self.set(expression, Folded::Block(self.source.text(range(part))))
                }
                _ => self.source.replace(range(expression), self.source.text(range(part))),
            },
        }
    }

    fn binary(&mut self, expression: &Expr, op: &BinOp, left: &Expr, right: &Expr) {
        // The value that decides alone: false for `&&`, true for `||`.
        let decisive = match op {
            BinOp::And(_) => false,
            BinOp::Or(_) => true,
            _ => return,
        };
        match (self.constant(left), self.constant(right)) {
            (None, None) => {}
            (left, right) if [left, right].contains(&Some(decisive)) => {
                self.set(expression, Folded::Constant(decisive));
            }
            (Some(_), Some(_)) => self.set(expression, Folded::Constant(!decisive)),
            (Some(_), None) => self.keep(expression, right),
            (None, Some(_)) => self.keep(expression, left),
        }
    }

    fn if_else(&mut self, expression: &Expr, it: &ExprIf) {
        let otherwise = it.else_branch.as_ref().map(|(_, otherwise)| &**otherwise);
        match (self.constant(&it.cond), otherwise) {
            (Some(true), _) => {
                let block = self.source.text(range(&it.then_branch));
                self.set(expression, Folded::Block(block));
            }
            (Some(false), Some(otherwise)) => self.keep(expression, otherwise),
            (Some(false), None) => self.set(expression, Folded::Gone),
            (None, Some(otherwise)) => match self.get(otherwise) {
                Some(Folded::Gone) => {
                    self.source.replace(range(&it.then_branch).end..range(otherwise).end, "");
                }
                Some(Folded::Block(block)) => self.source.replace(range(otherwise), block),
                _ => {}
            },
            (None, None) => {}
        }
    }

    fn match_arms(&mut self, expression: &Expr, it: &ExprMatch) {
        if let Some(value) = self.constant(&it.expr) {
            let name = value.to_string();
            let is_chosen = |pattern: &Pat| match pattern {
                Pat::Lit(literal) => self.source.text(range(literal)) == name,
                _ => true,
            };
            let is_taken = |arm: &&Arm| match &arm.pat {
                Pat::Guard(guarded) => is_chosen(&guarded.pat),
                pattern => is_chosen(pattern),
            };
            if let Some(arm) = it.arms.iter().find(is_taken) {
                self.keep(expression, &arm.body);
            }
            return;
        }
        let mut left: Vec<&Arm> = it.arms.iter().collect();
        for arm in &it.arms {
            let Pat::Guard(syn::PatGuard { pat, guard, .. }) = &arm.pat else { continue };
            match self.constant(guard) {
                Some(false) => {
                    self.source.remove(range(arm));
                    left.retain(|other| !std::ptr::eq(*other, arm));
                }
                Some(true) => self.source.replace(range(&**pat).end..range(&**guard).end, ""),
                None => {}
            }
        }
        if let [Arm { pat: Pat::Wild(_), body, .. }] = left[..]
            && it.arms.len() > 1
        {
            self.keep(expression, body);
        }
    }

    /// Records a variable that is now only another name for the variable on the right.
    fn record_alias(&mut self, statement: &Stmt) {
        if let Stmt::Local(local) = statement
            && let Pat::Ident(name) = &local.pat
            && let Some(init) = &local.init
            && matches!(self.get(&init.expr), Some(Folded::Block(_) | Folded::NoBug))
            && let value = self.source.text(range(&*init.expr))
            && syn::parse_str::<syn::Ident>(&value).is_ok()
        {
            self.aliases.insert((name.ident.to_string(), value));
        }
    }
}

/// Removes the braces of a block that contains only an expression.
fn unwrapped(block: &str) -> String {
    match syn::parse_str::<Block>(block).as_ref().map(|block| &block.stmts[..]) {
        Ok([Stmt::Expr(_, None)]) => inner(block).trim().to_string(),
        _ => block.to_string(),
    }
}

/// A block without its braces.
fn inner(block: &str) -> &str {
    block.strip_prefix('{').and_then(|block| block.strip_suffix('}')).unwrap_or(block)
}

fn needs_parentheses(expression: &str) -> bool {
    let is_simple = |expression: Expr| {
        use Expr::{Call, Field, Index, Lit, Macro, MethodCall, Paren, Path, Tuple};
        matches!(
            expression,
            Call(_)
                | Field(_)
                | Index(_)
                | Lit(_)
                | Macro(_)
                | MethodCall(_)
                | Paren(_)
                | Path(_)
                | Tuple(_)
        )
    };
    !syn::parse_str(expression).is_ok_and(is_simple)
}

impl<'ast> Visit<'ast> for Fold<'_> {
    fn visit_expr(&mut self, expression: &'ast Expr) {
        visit::visit_expr(self, expression);
        match expression {
            Expr::Macro(it) if it.mac.path.is_ident("bug") => {
                self.set(expression, Folded::Constant(false));
            }
            Expr::Unary(it) if matches!(it.op, UnOp::Not(_)) => {
                if let Some(value) = self.constant(&it.expr) {
                    self.set(expression, Folded::Constant(!value));
                }
            }
            Expr::Paren(it) => {
                let text = self.source.text(range(&*it.expr));
                if let Some(value) = self.constant(&it.expr) {
                    self.set(expression, Folded::Constant(value));
                } else if self.source.is_edited(range(&*it.expr)) && !needs_parentheses(&text) {
                    self.source.replace(range(expression), text);
                }
            }
            Expr::Binary(it) => self.binary(expression, &it.op, &it.left, &it.right),
            Expr::If(it) => self.if_else(expression, it),
            Expr::Match(it) => self.match_arms(expression, it),
            Expr::Field(it) if matches!(&it.member, Member::Named(name) if name == "bug") => {
                self.set(expression, Folded::NoBug);
            }
            Expr::MethodCall(it) if matches!(self.get(&it.receiver), Some(Folded::NoBug)) => {
                self.set(expression, Folded::NoBug);
            }
            _ => {}
        }
    }

    fn visit_block(&mut self, block: &'ast Block) {
        visit::visit_block(self, block);
        for statement in &block.stmts {
            self.record_alias(statement);
            let Stmt::Expr(expression, _) = statement else { continue };
            match self.get(expression) {
                Some(Folded::Gone) => self.source.remove(range(statement)),
                Some(Folded::Block(block)) => {
                    self.source.replace(range(statement), inner(&block).trim())
                }
                _ => {}
            }
        }
    }
}

/// Replaces each alias with the variable that it names.
struct Inline<'s, 't> {
    source: &'s mut Source<'t>,
    aliases: BTreeSet<(String, String)>,
}

impl<'ast> Visit<'ast> for Inline<'_, '_> {
    fn visit_block(&mut self, block: &'ast Block) {
        for (at, statement) in block.stmts.iter().enumerate() {
            if let Stmt::Local(local) = statement
                && let (Pat::Ident(name), Some(init)) = (&local.pat, &local.init)
                && let (name, value) =
                    (name.ident.to_string(), self.source.text(range(&*init.expr)))
                && self.aliases.contains(&(name.clone(), value.clone()))
            {
                self.source.remove(range(statement));
                let mut rename = Rename { source: self.source, name, value };
                block.stmts[at + 1..].iter().for_each(|statement| rename.visit_stmt(statement));
            }
        }
        visit::visit_block(self, block);
    }
}

struct Rename<'s, 't> {
    source: &'s mut Source<'t>,
    name: String,
    value: String,
}

impl<'ast> Visit<'ast> for Rename<'_, '_> {
    fn visit_field_value(&mut self, field: &'ast syn::FieldValue) {
        // `Type { name }` is short for `Type { name: name }`.
        if field.colon_token.is_none()
            && matches!(&field.member, Member::Named(it) if *it == self.name)
        {
            self.source.replace(range(field), format!("{}: {}", self.name, self.value));
        } else {
            visit::visit_field_value(self, field);
        }
    }

    fn visit_expr_path(&mut self, path: &'ast syn::ExprPath) {
        if path.path.is_ident(&self.name) {
            self.source.replace(range(path), self.value.clone());
        }
    }
}
