//! Random functions in the shape of Go's take the same path before and after the change.

use super::with_direct_jumps;
use labrpc::Rng;
use wasm_encoder::BlockType::Empty;
use wasm_encoder::{
    CodeSection, ExportKind, ExportSection, Function, FunctionSection, InstructionSink, Module,
    TypeSection, ValType,
};
use wasmtime::{Config, Engine, Instance, Store};

/// The local variables: the label, a hash of the path, and the number of segments on it.
const LABEL: u32 = 0;
const PATH: u32 = 1;
const STEPS: u32 = 2;

/// Has two labels for each segment. `jump` gets the number of a segment and the depth of the loop.
fn module(segments: u32, mut jump: impl FnMut(&mut InstructionSink<'_>, u32, u32)) -> Vec<u8> {
    let mut function = Function::new([(2, ValType::I32)]);
    let mut code = function.instructions();
    code.block(Empty).loop_(Empty);
    (0..segments).for_each(|_| _ = code.block(Empty));
    code.local_get(LABEL).br_table((0..2 * segments - 1).map(|it| it / 2), segments - 1);
    for segment in 0..segments {
        let depth = segments - 1 - segment;
        code.end().local_get(PATH).i32_const(31).i32_mul().local_get(LABEL).i32_add();
        code.i32_const(segment as i32 * 1000 + 1).i32_add().local_set(PATH);
        code.local_get(STEPS).i32_const(1).i32_add().local_tee(STEPS);
        code.i32_const(50).i32_gt_u().br_if(depth + 1);
        jump(&mut code, segment, depth);
    }
    code.end().end().local_get(PATH).end();
    let (mut module, mut types) = (Module::new(), TypeSection::new());
    types.ty().function([ValType::I32], [ValType::I32]);
    module.section(&types).section(FunctionSection::new().function(0));
    module.section(ExportSection::new().export("f", ExportKind::Func, 0));
    module.section(CodeSection::new().function(&function));
    module.finish()
}

/// The path and the fuel of a call with each label from 0 to 30.
fn calls(module: &[u8]) -> (Vec<i32>, Vec<u64>) {
    let engine = Engine::new(Config::new().consume_fuel(true)).unwrap();
    let (module, mut store) = (wasmtime::Module::new(&engine, module), Store::new(&engine, ()));
    let instance = Instance::new(&mut store, &module.unwrap(), &[]).unwrap();
    let function = instance.get_typed_func::<i32, i32>(&mut store, "f").unwrap();
    let call = |label| {
        store.set_fuel(100_000).unwrap();
        (function.call(&mut store, label).unwrap(), 100_000 - store.get_fuel().unwrap())
    };
    (0..=30).map(call).unzip()
}

#[test]
fn a_function_takes_the_same_path_from_each_label() {
    for seed in 0..300 {
        let mut random = Rng::new(seed, "jumps");
        let mut below = |end: u32| random.below(end.into()) as u32;
        let segments = 1 + below(14);
        let original = module(segments, |code, _, depth| {
            let label = below(2 * segments + 3) as i32 - 1;
            code.local_get(PATH).i32_const(2 + below(4) as i32).i32_rem_u().if_(Empty);
            code.i32_const(label).local_set(LABEL);
            match below(10) {
                0 => code.nop().br(depth + 1),
                1 => code.local_get(PATH).br_if(depth + 1),
                2 => code.local_get(STEPS).br_table([0], depth + 1),
                3 => code.br(below(depth + 3)),
                4 => code.else_().i32_const(label).local_set(LABEL).br(depth + 1),
                5 => code.loop_(Empty).i32_const(label).local_set(LABEL).br(depth + 2).end(),
                6 => code.block(Empty).i32_const(label).local_set(LABEL).br(depth + 2).end(),
                _ => code.br(depth + 1),
            };
            code.end();
        });
        let changed = with_direct_jumps(&original).unwrap();
        assert_ne!(changed, original, "{seed}");
        assert_eq!(calls(&changed).0, calls(&original).0, "{seed}");
    }
}

#[test]
fn a_jump_ahead_does_not_pass_the_dispatcher() {
    let original = module(12, |code, segment, depth| {
        if depth > 0 {
            code.i32_const(2 * segment as i32 + 2).local_set(LABEL).br(depth);
        }
    });
    // Each of 11 jumps saves two instructions, and the test for the label 0 costs two more.
    assert_eq!(calls(&with_direct_jumps(&original).unwrap()).1[0], calls(&original).1[0] - 20);
}

#[test]
fn a_truncated_module_is_left_to_the_compiler() {
    let whole = module(3, |_, _, _| ());
    assert_eq!(with_direct_jumps(&whole[..whole.len() - 1]), None);
}
