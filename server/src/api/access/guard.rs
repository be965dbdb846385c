//! A tower layer that checks every call before its message is read.

use std::task::{Context, Poll};

use futures::future::{Either, Ready, ready};
use tonic::Status;
use tower::{Layer, Service};

use super::rpc::Rpc;
use super::{Access, CALLER, Caller, Roles, check_call};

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

impl Roles {
    /// Refuses the call, or attaches the original caller to it.
    fn admit<B>(&self, request: &mut http::Request<B>) -> Result<(), Status> {
        // A service that is missing in the table is not served, so that none is open by mistake.
        let Some(rpc) = Rpc::of_path(request.uri().path()) else {
            return Err(Status::unimplemented("this replica has no such method"));
        };
        let connection = request.extensions().get::<Caller>();
        let vouched = check_call(rpc, connection, request.headers())
            .map_err(|denied| self.refuse(&denied, Some(rpc), connection.and_then(|it| it.1)))?;
        request.extensions_mut().insert(rpc);
        if let Some(caller) = vouched {
            request.headers_mut().remove(CALLER);
            request.extensions_mut().insert(caller);
        }
        Ok(())
    }
}
