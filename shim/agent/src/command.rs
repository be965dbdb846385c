//! The subcommands other than `run`.

mod reconcile;
mod status;
mod uninstall;

use quorate_text::view::{self, Style, View};

use crate::error::Error;
use crate::install::Plugin;
use crate::nodefile::{self, NodeFileWriter};
use crate::settings::{Format, Install};

pub use reconcile::reconcile;
pub use status::status;
pub use uninstall::uninstall;

/// Rejects settings that can never work.
///
/// # Errors
/// If settings contradict each other, or no valid node file can be made of them.
pub fn check(settings: &Install) -> Result<(), Error> {
    settings.check()?;
    Ok(nodefile::check(&settings.identity, &settings.paths)?)
}

/// Installs the plugin and writes the node file, once.
///
/// # Errors
/// If the plugin cannot be installed or the node file cannot be written.
pub fn install(settings: &Install) -> Result<(), Error> {
    check(settings)?;
    let mut plugin = Plugin::new(settings.source.plugin.clone(), &settings.paths.cni_bin_dir)?;
    let written = plugin.ensure()?;
    tracing::info!(path = %plugin.target().display(), written, "plugin is in place");
    let mut node_file_writer = NodeFileWriter::new(settings.identity.clone(), &settings.paths);
    let written = node_file_writer.refresh()?.written;
    tracing::info!(path = %node_file_writer.path().display(), written, "node file is in place");
    Ok(())
}

/// Writes a result to stdout. Logs go to stderr.
fn write(format: Format, result: &impl View) -> Result<(), Error> {
    Ok(view::print_line(&match format {
        Format::Table => result.table(Style::PLAIN),
        Format::Json => view::json(result)?,
        Format::Yaml => view::yaml(result)?,
    })?)
}
