//! The help of `quoratectl` itself, which lists the commands by their purpose.

use clap::CommandFactory as _;
use quorate_text::words::wrap;

use crate::commands::Cli;

/// The commands for people, in the order in which an operator needs them.
const GROUPS: [(&str, &[&str]); 7] = [
    ("Find out what is wrong", &["doctor", "explain", "leaks", "console", "support-bundle"]),
    ("Addresses and pools", &["address", "pool", "reservation", "apply"]),
    ("See what has happened", &["history", "audit", "watch"]),
    ("Replicas, nodes and certificates", &["cluster", "member", "node", "kubernetes", "certs"]),
    ("Back up and recover", &["backup", "recover", "recovery"]),
    (
        "Move from another plugin",
        &["audit-whereabouts", "audit-host-local", "takeover", "import", "export-whereabouts"],
    ),
    ("This program", &["completion", "version", "help"]),
];
/// Columns of the list of commands.
const WIDTH: usize = 80;

const AFTER_HELP: &str = "\
Exit codes:
  0  success
  1  refused or failed; the message on stderr says why and what to do
  2  wrong command line
  3  the cluster could not be reached or did not answer in time

Without --endpoints, it finds Quorate and its admin certificate in the
Kubernetes cluster of your kubeconfig.

Example without Kubernetes:
  export QUORATE_ENDPOINTS=quorate-0=10.0.0.10:7600,quorate-1=10.0.0.11:7600
  export QUORATE_TLS_CA=ca.crt
  export QUORATE_TLS_CERT=admin.crt QUORATE_TLS_KEY=admin.key
  quoratectl cluster status";
/// Ends the help of every command.
const SEE_COMMON: &str =
    "For --endpoints, --timeout, --output and other common options: quoratectl --help";

/// The command line as clap knows it.
pub(crate) fn command() -> clap::Command {
    let mut command = Cli::command().after_help(AFTER_HELP);
    // Copies the common options into every subcommand, where they can be hidden.
    command.build();
    // clap has only one list of commands. So they are hidden from that, and the template lists them.
    let template = format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{}{{all-args}}{{after-help}}",
        groups(&command)
    );
    command
        .help_template(template)
        .override_usage("quoratectl [OPTIONS] <COMMAND>")
        .mut_subcommands(|verb| hide_common_options(verb).hide(true))
}

/// Each group with its commands, and what they do.
fn groups(command: &clap::Command) -> String {
    let styles = command.get_styles();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    let mut text = String::new();
    for (title, names) in GROUPS {
        text += &format!("{header}{title}:{header:#}\n");
        for verb in names.iter().filter_map(|name| command.find_subcommand(name)) {
            let (name, about) = (verb.get_name(), verb.get_about().unwrap_or_default().to_string());
            let lines = wrap(&format!("  {name:<20}"), &about, WIDTH);
            text += &lines.replacen(name, &format!("{literal}{name}{literal:#}"), 1);
            text.push('\n');
        }
        text.push('\n');
    }
    text
}

/// Only the help of `quoratectl` itself lists the options that every command takes. In the help of each command, they
/// would bury what it does.
fn hide_common_options(command: clap::Command) -> clap::Command {
    let own = command.get_after_help().map(|text| format!("{text}\n\n")).unwrap_or_default();
    command
        .after_help(own + SEE_COMMON)
        .mut_args(|arg| if arg.is_global_set() { arg.hide(true) } else { arg })
        .mut_subcommands(hide_common_options)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every command that does something, with its words.
    fn verbs(command: &clap::Command, words: &str, found: &mut Vec<(String, clap::Command)>) {
        let mut inner =
            command.get_subcommands().filter(|inner| inner.get_name() != "help").peekable();
        // `backup` does something itself, and has a subcommand.
        if inner.peek().is_none() || command.get_name() == "backup" {
            found.push((words.to_owned(), command.clone()));
        }
        for inner in inner {
            verbs(inner, &format!("{words} {}", inner.get_name()), found);
        }
    }

    #[test]
    fn every_command_for_people_is_in_one_group() {
        let mut command = Cli::command();
        command.build();
        let shown = command.get_subcommands().filter(|it| !it.is_hide_set());
        let mut shown = Vec::from_iter(shown.map(clap::Command::get_name));
        let mut grouped = GROUPS.map(|(_, names)| names).concat();
        shown.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(shown, grouped);
    }

    #[test]
    fn every_verb_has_one_example_that_fits_and_parses() {
        let mut found = Vec::new();
        verbs(&command(), "quoratectl", &mut found);
        assert!(found.len() > 30, "{}", found.len());
        for (words, verb) in found {
            let help = verb.get_after_help().map(ToString::to_string).unwrap_or_default();
            let example =
                help.strip_prefix("Example:\n").and_then(|help| help.split("\n\n").next());
            let example =
                example.unwrap_or_else(|| panic!("{words} needs `Example:` in its after_help"));
            assert!(example.lines().all(|line| line.len() <= 80), "{words}: {example}");
            let mut lines = example.lines().map(str::trim);
            let line = lines.find(|line| line.starts_with(&words));
            let line = line.unwrap_or_else(|| panic!("{words}: {example}"));
            // Without the redirection and quotes, which are the shell's.
            let arguments = line.split(' ').take_while(|word| !word.starts_with('>'));
            let parsed =
                command().try_get_matches_from(arguments.map(|word| word.trim_matches('\'')));
            assert!(parsed.is_ok(), "{line}: {}", parsed.unwrap_err());
        }
    }
}
