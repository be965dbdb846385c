//! `ReleaseAddress`: an operator ends one attachment.

use quorate_proto::storage::v1::command::Command;
use quorate_proto::v1;
use quorate_state::Done;
use tonic::Status;

use super::ipam::unexpected;
use super::route::{Call, Edge};
use crate::runtime::Runtime;

impl<RT: Runtime> Edge<RT> {
    pub(super) async fn write_release(
        &self,
        request: v1::ReleaseAddressRequest,
        call: Call<RT>,
    ) -> Result<v1::ReleaseAddressResponse, Status> {
        let (revision, done) = self.write(Command::ReleaseAddress(request), call).await?;
        let Done::Released(addresses) = done else { return Err(unexpected(&done)) };
        let released = addresses.iter().map(ToString::to_string).collect();
        Ok(v1::ReleaseAddressResponse { header: self.header(revision), released })
    }
}
