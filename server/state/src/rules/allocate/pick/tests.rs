use super::*;
use crate::model::command::At;
use crate::model::command::{Command, InlineRange, PoolChoice, Slot};
use crate::model::types::Stamp;
use crate::rules::allocate::fit::resolve;

const TAKEN: u64 = 100_000;

fn request(container: u64, slots: usize, exclude: &[&str]) -> Allocate {
    let range = InlineRange {
        exclude: exclude.iter().map(|net| net.parse().unwrap()).collect(),
        ..InlineRange::of("fd00::/64".parse().unwrap())
    };
    let slot = Slot { choices: vec![PoolChoice::Inline(range)], ..Slot::default() };
    let mut request = Allocate {
        stamp: Stamp { epoch: 1, boot_ns: 1 },
        space: "default".into(),
        slots: vec![slot; slots],
        ..Allocate::default()
    };
    request.attachment.container_id = container.to_string();
    request
}

/// The lowest free address for a request, and the number of intervals that the search skipped.
fn lowest(state: &State, request: &Allocate) -> (IpAddr, usize) {
    let slots = resolve(state, request, state.clock()).unwrap();
    let choice = &slots[0][0];
    let search = Search::new(state, request, &slots, state.clock());
    let found = search.next_free(choice, choice.span.first, choice.span.last);
    (choice.span.family.address(found.number.unwrap()), found.jumps)
}

#[test]
fn the_search_skips_taken_intervals_instead_of_testing_each_address() {
    let mut state = State::new();
    // Requested by address: a slow search then fails the assertions below instead of hanging
    // here.
    for container in 0..TAKEN / 16 {
        let mut request = request(container, 16, &[]);
        let first = (0xfd00u128 << 112) + u128::from(container) * 16 + 1;
        request.requested = (first..first + 16).map(|n| Family::V6.address(n)).collect();
        let command = Command::Allocate(Box::new(request));
        state.apply(&command, At::default()).0.unwrap();
    }
    let next: IpAddr = "fd00::1:86a1".parse().unwrap();
    assert_eq!(lowest(&state, &request(0, 1, &[])), (next, 1));
    // Exclusions inside the taken interval, next to it, and far away.
    let exclude = ["fd00::10/124", "fd00::1:86a1/128", "fd00::1:86a2/127", "fd00:0:0:0:1::/80"];
    let next: IpAddr = "fd00::1:86a4".parse().unwrap();
    assert_eq!(lowest(&state, &request(0, 1, &exclude)), (next, 2));
    // Half of all addresses: the search skips them in one step.
    let next: IpAddr = "fd00:0:0:0:8000::".parse().unwrap();
    assert_eq!(lowest(&state, &request(0, 1, &["fd00::/65"])), (next, 2));
}
