//! A range that was given back is closed until it is taken over again.

use serde_json::json;

use super::{TAKEOVER, blue, handovers};
use crate::day_to_day::site::{RANGE, Site, definition, pod, pool};

#[tokio::test(flavor = "multi_thread")]
async fn a_range_that_was_given_back_opens_only_after_an_import() {
    let site = Site::with(&[blue("quorate"), pool(&[])]).await;
    site.expect(&format!("{TAKEOVER} --back --patch"), 0, "Step 6");
    let stored = handovers(&site).await;
    assert_eq!((stored.handovers.len(), stored.returned[0].cidr.as_str()), (0, RANGE));
    site.expect(&format!("{TAKEOVER} --back"), 0, "");
    assert_eq!(handovers(&site).await.returned[0].revision, stored.returned[0].revision);

    site.put(pod("old", "10.5.0.1"));
    site.put(blue("quorate"));
    assert_eq!(site.start("early"), None);
    assert_eq!(site.expect(&format!("{TAKEOVER} --dry-run -o json"), 0, "")["done"], false);
    super::interrupt(&site, "takeover shop/blue --yes --wait 1h", "Step 2");
    assert_eq!(site.start("early"), None, "whereabouts may have given addresses of the part");
    site.expect(TAKEOVER, 0, "Step 6");
    assert_eq!(site.start("new"), Some(2));
    assert_eq!(handovers(&site).await.returned, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_way_back_that_is_found_done_is_marked_and_can_be_abandoned() {
    let site = Site::with(&[blue("whereabouts"), pool(&[])]).await;
    site.expect(&format!("{TAKEOVER} --back --dry-run"), 0, "without --dry-run");
    site.expect("takeover shop/blue --back", 0, "with --yes");
    assert_eq!(handovers(&site).await.returned, []);
    site.expect(&format!("{TAKEOVER} --back"), 0, "no longer assigns addresses of 10.5.0.0/24");
    assert_eq!(site.start("early"), None);

    site.put(definition("blue", json!({"range": "10.5.0.0/25"})));
    for line in [TAKEOVER, "import --yes"] {
        site.expect(line, 1, "--abandon 10.5.0.0/24");
    }
    site.expect(&format!("takeover --abandon {RANGE} --yes"), 0, "");
    assert_eq!(site.start("new"), Some(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_replaces_the_returned_ranges_in_its_own() {
    let site = Site::with(&[definition("blue", json!({"range": "10.5.0.0/25"}))]).await;
    site.expect(&format!("{TAKEOVER} --back"), 0, "no longer assigns");
    site.put(blue("quorate"));
    assert_eq!(site.expect(&format!("{TAKEOVER} --dry-run -o json"), 0, "")["done"], false);
    site.expect("import shop/blue --yes", 0, "");
    assert_eq!(site.start("new"), Some(1));
}
