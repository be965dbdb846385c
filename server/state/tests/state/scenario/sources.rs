//! Clusters that are formed from several sources.
//!
//! - `save NAME [settings]`: keep a copy of the state, or of its settings. `load NAME`: go back to it.
//! - `form ID settings=NAME [addresses=NAME] [unfinished=NAME]`: the first state of a new cluster.

use quorate_state::OtherSources;
use quorate_state::record::Basis;

use super::Runner;
use super::words::Words;

impl Runner {
    pub(super) fn of_sources(&mut self, words: &Words<'_>) -> Result<String, String> {
        let name = words.plain(0)?;
        let saved = |name: &str| self.saved.get(name).ok_or_else(|| format!("no state {name}"));
        match words.verb {
            "save" => {
                let copy = if words.has("settings") {
                    crate::settings_of(&self.state)
                } else {
                    self.state.clone()
                };
                self.saved.insert(name.to_owned(), copy);
            }
            "load" => self.state = saved(name)?.clone(),
            _ => {
                let mut state = saved(&words.text_or("settings", ""))?.clone();
                let others = OtherSources {
                    addresses: words.text("addresses").map(saved).transpose()?,
                    unfinished: Vec::from_iter(words.text("unfinished").map(saved).transpose()?),
                };
                state.restore(name, name, Basis::default(), &others);
                self.state = state;
                crate::recordings::Tape::cut();
            }
        }
        Ok(String::new())
    }
}
