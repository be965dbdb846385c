//! Reads lists page by page. The time limit counts for each page.

use std::time::Duration;

use crate::error::{Error, Result};

/// Number of items in a page.
pub const PAGE_SIZE: u32 = 1_000;

/// Reads all pages. `page` gets the token of a page and its time limit, and returns the items with the token of the next
/// page.
pub async fn all<T, F>(
    budget: Duration,
    mut page: impl FnMut(String, Duration) -> F,
) -> Result<Vec<T>>
where
    F: Future<Output = Result<(Vec<T>, String)>>,
{
    let mut items = Vec::new();
    let mut token = String::new();
    loop {
        let (found, next) = page(token.clone(), budget).await?;
        items.extend(found);
        if !turn(&mut token, next)? {
            return Ok(items);
        }
    }
}

/// Replaces the token of a page by that of the next one. Returns whether there is one.
pub fn turn(token: &mut String, next: String) -> Result<bool> {
    if !next.is_empty() && next == *token {
        return Err(Error::PageLoop);
    }
    *token = next;
    Ok(!token.is_empty())
}
