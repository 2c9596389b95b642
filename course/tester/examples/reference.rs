//! The command line of a student, with the reference solution. It builds faster than `shardlab`.

fn main() -> std::process::ExitCode {
    tester::main(solution::submission())
}
