//! `quoratectl pool …`

mod create;
mod delete;
mod disable;
mod drain;
mod enable;
mod fields;
pub(crate) mod holders;
mod list;
mod map;
mod r#move;
mod placement;
mod show;
pub(crate) mod stored;
pub(crate) mod subnets;
mod trend;
pub(crate) mod update;
pub(crate) mod view;
pub(crate) mod warnings;

use crate::verb::verbs;

verbs! {
    /// List, create and change pools of addresses
    enum Pool {
        List(list::List),
        Show(show::Show),
        Subnets(subnets::Subnets),
        Map(map::Map),
        Trend(trend::Trend),
        Create(create::Create),
        Update(update::Update),
        Disable(disable::Disable),
        Enable(enable::Enable),
        Drain(drain::Drain),
        Move(r#move::Move),
        Delete(delete::Delete),
    }
}
