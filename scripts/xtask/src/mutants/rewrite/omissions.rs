//! The mutants that leave something out, as students do.

use super::{MutationRules, Rewriter, has_let};
use crate::strip::edit::range;
use syn::{BinOp, Expr, ExprBinary, Stmt};

impl Rewriter<'_> {
    fn omit(&mut self, expression: &Expr, rest: &str) {
        if self.wanted == MutationRules::AlsoOmissions && !has_let(expression) {
            self.replace(expression, range(expression), rest, rest);
            self.mutants.last_mut().expect("a mutant was added").is_omission = true;
        }
    }

    /// Leaves out a call or an assignment.
    pub(super) fn omit_statement(&mut self, statement: &Stmt) {
        use Expr::{Assign, Await, Binary, Call, MethodCall};
        let Stmt::Expr(effect, Some(_)) = statement else { return };
        let has_effect =
            matches!(effect, Assign(_) | Await(_) | Binary(_) | Call(_) | MethodCall(_));
        if has_effect && self.wanted == MutationRules::AlsoOmissions {
            let place = range(effect);
            let words: Vec<&str> = self.text[place.clone()].split_whitespace().take(12).collect();
            if let Some(number) = self.add(place.start, &format!("without `{}`", words.join(" "))) {
                let (text, mark) = (self.source.text(place.clone()), super::MARK);
                let both =
                    format!("if !::labrpc::mutant({number}) {{ {mark}{number} */ {text}; }}");
                self.source.replace(place, both);
            }
            self.mutants.last_mut().expect("a mutant was added").is_omission = true;
        }
    }

    /// Leaves out each condition of a chain of `&&` or `||`.
    pub(super) fn omit_operands(&mut self, it: &ExprBinary) {
        let neutral = match it.op {
            BinOp::And(_) => "true",
            BinOp::Or(_) => "false",
            _ => return,
        };
        for operand in [&it.left, &it.right].into_iter().filter(|it| !is_chain(it)) {
            self.omit(operand, neutral);
        }
    }

    /// Leaves out the condition or the body of an `if`, one side of a bound, or a step by one.
    pub(super) fn omit_within(&mut self, expression: &Expr) {
        match expression {
            Expr::If(it) => {
                self.omit(&it.cond, "true");
                self.omit(&it.cond, "false");
            }
            Expr::MethodCall(it) => {
                let name = it.method.to_string();
                if let ("min" | "max", 1) | ("next" | "prev", 0) = (name.as_str(), it.args.len()) {
                    for rest in std::iter::once(&*it.receiver).chain(&it.args) {
                        self.omit(expression, self.source.original(range(rest)));
                    }
                }
            }
            _ => {}
        }
    }
}

fn is_chain(expression: &Expr) -> bool {
    matches!(expression, Expr::Binary(it) if matches!(it.op, BinOp::And(_) | BinOp::Or(_)))
}
