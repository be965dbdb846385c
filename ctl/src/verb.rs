//! What a verb is.

use quorate_ctl_core::error::{Error, Result};
use quorate_ctl_core::options::Options;
use quorate_ctl_core::output::Format;

/// The arguments of a verb, and what it does with them.
pub(crate) trait Verb: Sized {
    /// Whether it writes a `List`, so that `-o csv` and `-o name` work.
    const IS_LIST: bool = false;
    /// Whether it works without a leader, so that `--stale` does.
    const CAN_BE_STALE: bool = false;

    /// Refuses common options that it cannot honour, before anything is changed.
    fn check(&self, options: &Options) -> Result<()> {
        check::<Self>(options)
    }

    async fn run(self, options: &Options) -> Result<()>;
}

/// What [`Verb::check`] does by default.
pub(crate) fn check<V: Verb>(options: &Options) -> Result<()> {
    if matches!(options.output().format, Format::Csv | Format::Name) && !V::IS_LIST {
        return Err(Error::Usage(
            "-o csv and -o name are for lists: use -o json with this command",
        ));
    }
    if options.stale && !V::CAN_BE_STALE {
        return Err(Error::Usage("--stale does not work with this command, which needs a leader"));
    }
    Ok(())
}

/// A list of verbs, in the order of the help. It is a [`Verb`] itself, which runs the one that was chosen.
macro_rules! verbs {
    ($(#[$doc:meta])* enum $name:ident {
        $($(#[command($nested:ident)])? $verb:ident($type:ty),)*
    }) => {
        $(#[$doc])*
        #[derive(Debug, clap::Subcommand)]
        pub(crate) enum $name {
            $($(#[command($nested)])? $verb($type),)*
        }

        impl $crate::verb::Verb for $name {
            fn check(&self, options: &quorate_ctl_core::options::Options) -> quorate_ctl_core::error::Result<()> {
                match self {
                    $(Self::$verb(verb) => $crate::verb::Verb::check(verb, options),)*
                }
            }

            async fn run(self, options: &quorate_ctl_core::options::Options) -> quorate_ctl_core::error::Result<()> {
                match self {
                    $(Self::$verb(verb) => Box::pin($crate::verb::Verb::run(verb, options)).await,)*
                }
            }
        }
    };
}
pub(crate) use verbs;
