//! The store with the command line of the laboratory.

fn main() -> std::process::ExitCode {
    sim::cli::main(&[tonic_store::service().suite()])
}
