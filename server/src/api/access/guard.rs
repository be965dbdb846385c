//! A tower layer that checks every call before its message is read.

use std::task::{Context, Poll};
use std::time::Instant;

use futures::future::{Either, Ready, ready};
use http::HeaderMap;
use quorate_proto::reason::Reason;
use tonic::{Code, Status};
use tower::{Layer, Service};

use super::rpc::Rpc;
use super::{Access, CALLER, Caller, Denied, FORWARDED_BY, Roles, check_call};
use crate::api::status;

impl<S> Layer<S> for Access {
    type Service = Guarded<S>;

    fn layer(&self, inner: S) -> Guarded<S> {
        Guarded { inner, access: self.clone() }
    }
}

/// A service behind the authorization check.
#[derive(Clone, Debug)]
pub struct Guarded<S> {
    inner: S,
    access: Access,
}

impl<S, B, R> Service<http::Request<B>> for Guarded<S>
where
    S: Service<http::Request<B>, Response = http::Response<R>>,
    R: Default,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = Either<S::Future, Ready<Result<S::Response, S::Error>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: http::Request<B>) -> Self::Future {
        let refusal = match &self.access {
            Access::Open => None,
            Access::Roles(roles) => roles.admit(&mut request).err(),
        };
        match refusal {
            None => Either::Left(self.inner.call(request)),
            Some(status) => Either::Right(ready(Ok(status.into_http()))),
        }
    }
}

impl Access {
    /// Checks a call that has come in a stream of that caller, and attaches the original caller to it.
    pub(in crate::api) fn admit_streamed<Q>(
        &self,
        rpc: Rpc,
        stream: Caller,
        request: &mut tonic::Request<Q>,
    ) -> Result<(), Status> {
        let caller = match self {
            Access::Open => stream,
            Access::Roles(roles) => roles.check(rpc, stream, request.metadata_mut().as_mut())?,
        };
        request.extensions_mut().insert(rpc);
        request.extensions_mut().insert(caller);
        Ok(())
    }
}

impl Roles {
    /// Refuses the call, or attaches the original caller to it.
    fn admit<B>(&self, request: &mut http::Request<B>) -> Result<(), Status> {
        // A service that is missing in the table is not served, so that none is open by mistake.
        let Some(rpc) = Rpc::of_path(request.uri().path()) else {
            return Err(Status::unimplemented("this replica has no such method"));
        };
        let connection = request.extensions_mut().remove().unwrap_or_default();
        let caller = self.check(rpc, connection, request.headers_mut())?;
        request.extensions_mut().insert(rpc);
        request.extensions_mut().insert(caller);
        Ok(())
    }

    /// Returns the original caller, if it may make the call.
    fn check(
        &self,
        rpc: Rpc,
        connection: Caller,
        headers: &mut HeaderMap,
    ) -> Result<Caller, Status> {
        let Caller { credential, address } = connection;
        let refuse = |denied| self.refuse(&denied, Some(rpc), address);
        let credential = check_call(rpc, credential, headers, &self.controllers).map_err(refuse)?;
        if let Some(caller) = &credential {
            let invalid = |why| refuse(Denied::Invalid { caller: caller.identity.clone(), why });
            self.validity.check_revocation(caller).map_err(invalid)?;
            // The leader checks this for all other calls of nodes.
            if let Rpc::Health(_) = rpc {
                self.validity.check_lifetime(caller).map_err(invalid)?;
            }
        }
        let is_limited = rpc == Rpc::Enrol && !headers.contains_key(FORWARDED_BY);
        if is_limited && !self.attempts.lock().admit(address, Instant::now()) {
            let message = "too many nodes are enrolling at this moment; try again later";
            return Err(status::refused(Code::ResourceExhausted, Reason::Overloaded, &message));
        }
        headers.remove(CALLER);
        Ok(Caller { credential, address })
    }
}
