//! - `doubt container=C`: whether the agents must check the pool of that attachment, and what speaks against its pod.
//! - `pools-checked`: the agents have checked all pools.
//! - `retirements`: the nodes keep the retired machines, which `report … retirements` then brings.

use quorate_state::Command;

use super::Runner;
use super::command::attachment;
use super::words::Words;

impl Runner {
    pub(super) fn of_doubt(&mut self, words: &Words<'_>) -> Result<String, String> {
        match words.verb {
            "pools-checked" => self.apply(Command::PoolsChecked(self.state.cluster().revision)),
            "retirements" => {
                self.retirements = self.state.retirements("c1").ok_or("the cluster recovers")?;
                Ok(format!("{:?}", self.retirements.machines))
            }
            _ => {
                let allocation =
                    self.state.allocation(&attachment(words)).ok_or("no allocation")?;
                let pool = self.state.unchecked(&allocation).map_or("checked", |_| "not checked");
                let rival = self.state.rival_of_new(&allocation).map(|it| format!(", {it:?}"));
                Ok(format!("{pool}{}", rival.unwrap_or_default()))
            }
        }
    }
}
