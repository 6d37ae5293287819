//! The `jepsen` executable. See the library's crate documentation and `jepsen/README.md`.

use std::process::ExitCode;

fn main() -> ExitCode {
    jepsen::command::main()
}
