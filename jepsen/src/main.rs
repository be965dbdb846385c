//! `quorate-jepsen` runs real replicas, plugins and agents under faults on one machine, and checks what clients saw.
//! The documentation of the library describes its parts.

fn main() -> std::process::ExitCode {
    quorate_jepsen::cli::main()
}
