//! The files of a run: `store/RUN/`.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::event::Event;

/// The folder of a run.
#[derive(Clone, Debug)]
pub struct Store {
    folder: PathBuf,
}

impl Store {
    /// Creates the folder.
    ///
    /// # Errors
    /// The file system refuses.
    pub fn create(folder: PathBuf) -> Result<Store> {
        std::fs::create_dir_all(&folder).with_context(|| folder.display().to_string())?;
        Ok(Store { folder: folder.canonicalize()? })
    }

    /// Opens the folder of an earlier run.
    ///
    /// # Errors
    /// It contains no history.
    pub fn open(folder: &Path) -> Result<Store> {
        let store = Store { folder: folder.to_owned() };
        anyhow::ensure!(
            store.path("history.jsonl").is_file(),
            "{} is not the folder of a run: it contains no history.jsonl",
            folder.display()
        );
        Ok(store)
    }

    /// The folder.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// The path of a file in it.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// Writes a text file.
    ///
    /// # Errors
    /// The file system refuses.
    pub fn write(&self, name: &str, text: &str) -> Result<()> {
        std::fs::write(self.path(name), text).with_context(|| name.to_owned())
    }

    /// Writes a value as indented JSON.
    ///
    /// # Errors
    /// The file system refuses.
    pub fn write_json(&self, name: &str, value: &impl Serialize) -> Result<()> {
        self.write(name, &(serde_json::to_string_pretty(value)? + "\n"))
    }

    /// Reads a file that [`Store::write_json`] wrote.
    ///
    /// # Errors
    /// It does not exist, or has other contents.
    pub fn read_json<T: DeserializeOwned>(&self, name: &str) -> Result<T> {
        let text = std::fs::read(self.path(name)).with_context(|| name.to_owned())?;
        serde_json::from_slice(&text).with_context(|| name.to_owned())
    }

    /// Writes `history.jsonl`, with a line for each event.
    ///
    /// # Errors
    /// The file system refuses.
    pub fn write_history(&self, events: &[Event]) -> Result<()> {
        std::fs::File::create(self.path("history.jsonl"))?;
        self.add_to_history(events)
    }

    /// Appends events to `history.jsonl` during a run, so that they are there if it is killed.
    ///
    /// # Errors
    /// The file system refuses.
    pub fn add_to_history(&self, events: &[Event]) -> Result<()> {
        let mut lines = Vec::new();
        for event in events {
            serde_json::to_writer(&mut lines, event)?;
            lines.push(b'\n');
        }
        let path = self.path("history.jsonl");
        let mut file = std::fs::File::options().create(true).append(true).open(path)?;
        Ok(file.write_all(&lines)?)
    }

    /// Reads `history.jsonl`.
    ///
    /// # Errors
    /// A line is not an event.
    pub fn read_history(&self) -> Result<Vec<Event>> {
        let file = BufReader::new(std::fs::File::open(self.path("history.jsonl"))?);
        let mut events = Vec::new();
        for (number, line) in (1..).zip(file.lines()) {
            let event = serde_json::from_str(&line?)
                .with_context(|| format!("history.jsonl, line {number}"))?;
            events.push(event);
        }
        Ok(events)
    }
}
