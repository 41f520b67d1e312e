//! The full-stack simulator without AWS services. Invoked by `cargo xtask chaos run --full-stack`.

fn main() -> std::process::ExitCode {
    barque_simulation::main(|_| None)
}
