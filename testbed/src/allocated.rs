//! The addresses that are allocated, by a linearizable read.

use std::time::Duration;

use anyhow::Result;
use quorate_client::Client;
use quorate_proto::v1::{AddressInfo, Attachment, ListAddressesRequest};

const CALL: Duration = Duration::from_secs(10);

/// All allocated addresses of the default space.
///
/// # Errors
/// The cluster does not answer.
pub async fn addresses(client: &Client) -> Result<Vec<AddressInfo>> {
    matching(client, ListAddressesRequest::default()).await
}

/// All allocated addresses of the default space, each with the attachment that has it.
///
/// # Errors
/// The cluster does not answer.
pub async fn owners(client: &Client) -> Result<Vec<(String, Attachment)>> {
    let with_owner = |info: AddressInfo| {
        (info.address, info.allocation.unwrap_or_default().attachment.unwrap_or_default())
    };
    Ok(addresses(client).await?.into_iter().map(with_owner).collect())
}

/// All addresses that a request selects, from all its pages.
///
/// # Errors
/// The cluster does not answer.
pub async fn matching(
    client: &Client,
    mut request: ListAddressesRequest,
) -> Result<Vec<AddressInfo>> {
    let mut all = Vec::new();
    loop {
        let page = client.list_addresses(request.clone(), CALL).await?;
        all.extend(page.addresses);
        if page.next_page_token.is_empty() {
            return Ok(all);
        }
        request.page_token = page.next_page_token;
    }
}
