//! The two listings of a pass: of the container runtimes, and of the kubelet if the node has claims.

use std::path::Path;
use std::time::Duration;

use quorate_shim::clock::sleep;

use super::pods;
use super::rules::Listings;
use super::rules::claims::PodListing;
use super::runtimes::{Listing, Runtimes};

/// Answers of the container runtimes and the kubelet in one pass.
pub(super) struct Answers {
    pub(super) listings: Listings,
    /// The second listing, if both are complete.
    pub(super) listing: Option<Listing>,
    /// Why there are no complete listings, and what to do.
    pub(super) problem: Option<String>,
    /// The same listings by pod. Empty if the kubelet was not asked.
    pub(super) pods: [PodListing; 2],
    /// Why the kubelet did not answer, and what to do.
    pub(super) kubelet_problem: Option<String>,
}

impl Answers {
    /// Lists the pod sandboxes twice, with a pause in between, and the pods of `kubelet` after each listing.
    pub(super) async fn collect(
        runtimes: &mut Runtimes,
        kubelet: Option<&Path>,
        apart: Duration,
    ) -> Answers {
        let mut answers = Answers::without(Listings::None, None);
        let mut ids: [_; 2] = Default::default();
        for (turn, ids) in ids.iter_mut().enumerate() {
            if turn > 0 {
                sleep(apart).await;
            }
            let listing = match runtimes.list().await {
                Ok(Some(listing)) => listing,
                Ok(None) => {
                    let problem = "no container runtime was found at the usual sockets. Set its socket with \
                                   --runtime-socket";
                    return Answers::without(Listings::None, Some(problem.to_owned()));
                }
                Err(error) => {
                    let problem = format!(
                        "{error}. Check that the container runtime is running, and that --runtime-socket is right \
                         if it is set"
                    );
                    return Answers::without(Listings::Incomplete, Some(problem));
                }
            };
            if let Some(socket) = kubelet {
                answers.pods[turn].sandboxes = listing.sandboxes();
                match pods::of_kubelet(socket).await {
                    Ok(pods) => answers.pods[turn].of_kubelet = Some(pods),
                    Err(problem) => answers.kubelet_problem = Some(problem),
                }
            }
            *ids = listing.all.keys().cloned().collect();
            answers.listing = Some(listing);
        }
        let [first, second] = ids;
        Answers { listings: Listings::Two(first, second), ..answers }
    }

    fn without(listings: Listings, problem: Option<String>) -> Answers {
        let pods = Default::default();
        Answers { listings, listing: None, problem, pods, kubelet_problem: None }
    }
}
