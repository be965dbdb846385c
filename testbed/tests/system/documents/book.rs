//! The manual as a whole: its contents, and what its pages may say. `make book` also checks the links of the site.

use super::architecture::{files, prose};

/// The pages of the manual, by their paths below `docs/`.
fn pages() -> Vec<(String, String)> {
    let page = |(path, text): (std::path::PathBuf, String)| {
        Some((path.to_str()?.strip_prefix("../docs/")?.to_owned(), text))
    };
    files(&[".md"]).into_iter().filter_map(page).collect()
}

#[test]
fn the_contents_list_every_page() {
    let contents = std::fs::read_to_string("../docs/SUMMARY.md").unwrap();
    for (page, _) in pages().iter().filter(|(page, _)| page != "SUMMARY.md") {
        assert!(contents.contains(&format!("]({page})")), "add {page} to docs/SUMMARY.md");
    }
}

#[test]
fn only_the_page_about_upgrades_tells_operators_of_earlier_versions() {
    let is_exempt = |page: &str| {
        ["develop/", "reference/", "operate/upgrade.md"].iter().any(|it| page.starts_with(it))
    };
    for (page, text) in pages().iter().filter(|(page, _)| !is_exempt(page)) {
        let text = prose(text).join(" ");
        for old in [
            " 0.1.0",
            " 0.2.0",
            " 0.3.0",
            "cluster version 1",
            "cluster version 2",
            "cluster version 3",
        ] {
            // `cniVersion` has such numbers too.
            let is_ours = |(at, _): (usize, &str)| !text[..at].ends_with("`cniVersion`");
            assert!(
                !text.match_indices(old).any(is_ours),
                "move what {page} says about{old} to upgrade.md"
            );
        }
    }
}
