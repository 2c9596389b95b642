//! Replaces the indirect jumps of Go's code with direct ones, before a module is compiled.
//!
//! WebAssembly has no `goto`. So Go divides a function into *segments*, and each call and each jump
//! passes a *dispatcher* at its start:
//!
//! ```text
//! loop
//!   block block block
//!     local.get 0  br_table 0 1 2
//!   end  ...  i32.const 2  local.set 0  br 2    ;; segment 0 jumps to segment 2
//!   end  ...                                    ;; segment 1
//!   end  ...                                    ;; segment 2
//! end
//! ```
//!
//! Processors predict that table badly, and all variables are live across it. Here a jump ahead
//! leaves its blocks at once, and the dispatcher tests for the usual labels before its table. Both
//! keep the meaning of any function of this shape, whichever compiler has made it. That holds
//! as long as the engine refuses exceptions and typed references, which have further branches.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::ops::Range;
use wasm_encoder::{CodeSection, InstructionSink, Module, RawSection};
use wasmparser::{BinaryReader, BlockType, CodeSectionReader, FunctionBody, Operator, Parser};

/// A part of the key in the cache. Raise it when any rewriting of modules changes.
pub(crate) const REVISION: u32 = 2;
/// With more labels than this, the table is faster than a test for each.
const MAX_TESTS: usize = 8;
/// A longer function stays as it is, because its list of instructions would take too much memory.
const MAX_BODY_BYTES: usize = 1 << 20;

/// An instruction, and its bytes in the body of the function.
type Placed<'a> = (Operator<'a>, Range<usize>);

/// Returns the equivalent module, or `None` if this one is malformed.
pub(crate) fn with_direct_jumps(module: &[u8]) -> Option<Vec<u8>> {
    let mut changed = Module::new();
    for payload in Parser::new(0).parse_all(module) {
        let Some((id, range)) = payload.ok()?.as_section() else { continue };
        let data = module.get(range.start as usize..range.end as usize)?;
        if id != u8::from(wasm_encoder::SectionId::Code) {
            changed.section(&RawSection { id, data });
            continue;
        }
        let mut code = CodeSection::new();
        for body in CodeSectionReader::new(BinaryReader::new(data, 0)).ok()? {
            let body = body.ok()?.as_bytes();
            let direct = Some(body).filter(|it| it.len() <= MAX_BODY_BYTES).and_then(rewritten);
            code.raw(direct.as_deref().unwrap_or(body));
        }
        changed.section(&code);
    }
    Some(changed.finish())
}

struct Dispatcher {
    /// The position of `local.get` among the instructions.
    at: usize,
    /// The `block`s directly before it.
    blocks: u32,
    /// The position of a `loop` directly before those.
    head: Option<usize>,
    /// The segment of each label. The last one is also that of all higher labels.
    segments: Vec<u32>,
}

impl Dispatcher {
    fn find(code: &[Placed<'_>]) -> Option<Dispatcher> {
        let (at, table) = code.windows(2).enumerate().find_map(|(at, pair)| match pair {
            [(Operator::LocalGet { local_index: 0 }, _), (Operator::BrTable { targets }, _)] => {
                Some((at, targets))
            }
            _ => None,
        })?;
        let blockty = BlockType::Empty;
        let blocks = code[..at].iter().rev().take_while(|it| it.0 == Operator::Block { blockty });
        let blocks = blocks.count();
        let head =
            at.checked_sub(blocks + 1).filter(|it| code[*it].0 == Operator::Loop { blockty });
        let segments = table.targets().chain([Ok(table.default())]);
        let segments = segments.map(|it| it.ok().filter(|it| (*it as usize) < blocks));
        Some(Dispatcher {
            at,
            blocks: blocks as u32,
            head,
            segments: segments.collect::<Option<_>>()?,
        })
    }

    fn segment(&self, label: i32) -> u32 {
        self.segments[(label as usize).min(self.segments.len() - 1)]
    }

    /// Finds the branches to the head.
    fn jumps(&self, code: &[Placed<'_>]) -> Jumps {
        let mut jumps = Jumps::default();
        // How many constructs are open inside the loop, and how many of them are the dispatcher's.
        let (mut depth, mut own) = (self.blocks, self.blocks);
        for at in self.at + 2..code.len() {
            match (&code[at].0, label_set_by(&code[at - 2..at])) {
                (Operator::Block { .. } | Operator::Loop { .. } | Operator::If { .. }, _) => {
                    depth += 1;
                }
                (Operator::End, _) if depth == 0 => break,
                (Operator::End, _) => (depth, own) = (depth - 1, own.min(depth - 1)),
                (Operator::Br { relative_depth }, Some(label)) if *relative_depth == depth => {
                    let nesting = self.blocks - self.segment(label);
                    if nesting <= own {
                        jumps.ahead.push((at, depth - nesting));
                    } else {
                        jumps.back.insert(label);
                    }
                }
                (Operator::Br { relative_depth } | Operator::BrIf { relative_depth }, _) => {
                    jumps.may_have_others |= *relative_depth == depth;
                }
                (Operator::BrTable { .. }, _) => jumps.may_have_others = true,
                _ => {}
            }
        }
        jumps
    }
}

#[derive(Default)]
struct Jumps {
    /// The position of each `br`, and the depth that leads straight to its segment.
    ahead: Vec<(usize, u32)>,
    /// The labels of the jumps back.
    back: BTreeSet<i32>,
    may_have_others: bool,
}

fn label_set_by(pair: &[Placed<'_>]) -> Option<i32> {
    match pair {
        [(Operator::I32Const { value }, _), (Operator::LocalSet { local_index: 0 }, _)] => {
            Some(*value)
        }
        _ => None,
    }
}

/// Returns `None` for a function without a dispatcher.
fn rewritten(body: &[u8]) -> Option<Vec<u8>> {
    let mut reader = FunctionBody::new(BinaryReader::new(body, 0)).get_operators_reader().ok()?;
    let mut code = Vec::new();
    while !reader.eof() {
        let (operator, start) = reader.read_with_offset().ok()?;
        code.push((operator, start as usize..reader.original_position() as usize));
    }
    let dispatcher = Dispatcher::find(&code)?;
    let jumps = dispatcher.head.map(|_| dispatcher.jumps(&code)).unwrap_or_default();
    let mut copy = EditedCopy { body, copied: 0, bytes: Vec::new() };
    // Each pass of a `loop` checks the fuel.
    if let Some(head) = dispatcher.head.filter(|_| jumps.back.is_empty() && !jumps.may_have_others)
    {
        copy.replace(&code[head]).block(wasm_encoder::BlockType::Empty);
    }
    let mut tests = copy.replace(&code[dispatcher.at]);
    // A call begins with the label 0.
    for label in (&jumps.back | &[0].into()).into_iter().take(MAX_TESTS) {
        tests.local_get(0).i32_const(label).i32_eq().br_if(dispatcher.segment(label));
    }
    tests.local_get(0);
    for (at, depth) in jumps.ahead {
        copy.replace(&code[at]).br(depth);
    }
    Some([&copy.bytes, &body[copy.copied..]].concat())
}

struct EditedCopy<'a> {
    body: &'a [u8],
    copied: usize,
    bytes: Vec<u8>,
}

impl EditedCopy<'_> {
    /// Copies the body up to an instruction, and takes what stands in its place.
    fn replace(&mut self, (_, place): &Placed<'_>) -> InstructionSink<'_> {
        self.bytes.extend(&self.body[self.copied..place.start]);
        self.copied = place.end;
        InstructionSink::new(&mut self.bytes)
    }
}
