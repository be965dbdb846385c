//! `quoratectl completion`

use std::io::Write as _;

use clap::{Args, CommandFactory as _};
use clap_complete::Shell;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::options::Options;

use super::Cli;
use crate::verb::Verb;

/// Print a completion script for a shell
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quoratectl completion bash >/etc/bash_completion.d/quoratectl")]
pub(crate) struct Completion {
    /// Name of the shell
    shell: Shell,
}

impl Verb for Completion {
    const CAN_BE_STALE: bool = true;

    async fn run(self, _options: &Options) -> Result<()> {
        let shell = self.shell;
        let mut script = Vec::new();
        clap_complete::generate(shell, &mut Cli::command(), "quoratectl", &mut script);
        let script = String::from_utf8_lossy(&script).into_owned();
        // Our function takes the name of the generated one, and falls back to it.
        let wrap = |ours| {
            script.replacen("_quoratectl() {", &format!("{ours}\n_quoratectl_words() {{"), 1)
        };
        let script = match shell {
            Shell::Bash => wrap(include_str!("completion/names.bash")),
            Shell::Zsh => wrap(include_str!("completion/names.zsh")),
            Shell::Fish => script + include_str!("completion/names.fish"),
            _ => script,
        };
        Ok(std::io::stdout().write_all(script.as_bytes())?)
    }
}
