//! Encodes manifests in protobuf with client-go's own types: the program in `tests/go/protobuf`.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use hanse_tests::binary::project;
use hanse_tests::needs;
use serde_json::Value;

const TABLE: &str = "daemon/schema/src/protobuf/workloads.txt";

/// The path of the program.
#[derive(Clone)]
pub(super) struct Encoder(PathBuf);

impl Encoder {
    /// Builds the program, and checks that the daemon has the same numbers for the fields.
    pub(super) fn build(directory: &Path) -> Result<Self> {
        needs::programs(&["go"])?;
        let program = directory.join("protobuf");
        let mut go = Command::new("go");
        go.current_dir(project().join("tests/go")).args(["build", "-o"]).arg(&program).arg("./protobuf");
        ensure!(go.status()?.success());

        let table = Command::new(&program).arg("table").output()?.stdout;
        ensure!(
            table == std::fs::read(project().join(TABLE))?,
            "in tests/go, type `go run ./protobuf table >../../{TABLE}`"
        );
        Ok(Self(program))
    }

    /// `None` for a manifest that no typed client can hold, such as one with a malformed quantity.
    pub(super) fn encode(&self, manifest: &Value) -> Result<Option<Vec<u8>>> {
        let mut program = Command::new(&self.0).arg("encode").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        program.stdin.take().context("it has a pipe")?.write_all(manifest.to_string().as_bytes())?;
        let output = program.wait_with_output()?;
        Ok(output.status.success().then_some(output.stdout))
    }
}
