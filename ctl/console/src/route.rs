//! Answers a request with a screen or a file.

use std::time::Duration;

use http::header::CONTENT_SECURITY_POLICY;
use http::request::Parts;
use http::{HeaderValue, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Bytes;
use quorate_ctl_core::error::Result;
use quorate_ctl_core::session::Session;
use quorate_proto::v1::{self, Consistency};

use crate::guard::{Admitted, Door};
use crate::link::Query;
use crate::page::Page;
use crate::search::{self, Found};
use crate::{address, guard, holder, live, manual, nodes, overview, pool};

/// If no leader answers within this time, a screen shows what a single replica knows.
const LEADER_TIME: Duration = Duration::from_millis(1_500);
const TEXT: &str = "text/plain; charset=utf-8";

type Body = Full<Bytes>;

pub(crate) async fn answer(session: &Session, door: &Door, request: Parts) -> Response<Body> {
    let file = |kind, text: &str| respond(StatusCode::OK, kind, text.to_owned());
    let query = Query::parse(request.uri.query().unwrap_or_default());
    let path = match guard::admit(&request, door) {
        Err((status, why)) => return respond(status, TEXT, format!("{why}\n")),
        Ok(Admitted::Root) => return redirect(&door.root),
        Ok(Admitted::Path(path)) => path,
    };
    match path {
        "console.css" => file("text/css; charset=utf-8", include_str!("console.css")),
        "console.js" => file("text/javascript; charset=utf-8", include_str!("console.js")),
        "icon.svg" => file("image/svg+xml", include_str!("icon.svg")),
        path if path.contains('/') => {
            respond(StatusCode::NOT_FOUND, TEXT, "No such page.\n".to_owned())
        }
        "picture" => match manual::picture(&query) {
            Some((kind, content)) => {
                let mut response = respond(StatusCode::OK, kind, content);
                response.headers_mut().insert(
                    CONTENT_SECURITY_POLICY,
                    HeaderValue::from_static(guard::PICTURE_POLICY),
                );
                response
            }
            None => html(Page::not_found()),
        },
        "manual" => html(Page { refresh_s: None, ..manual::page(&query) }),
        "" => html(overview::page(session, &query).await),
        path => {
            screen(session, path, &query).await.unwrap_or_else(|error| html(Page::of_error(&error)))
        }
    }
}

async fn screen(session: &Session, path: &str, query: &Query) -> Result<Response<Body>> {
    let session = &with_or_without_leader(session).await;
    let page = match path {
        "pool" => pool::page(session, query).await?,
        "address" => address::page(session, query).await?,
        "pod" => holder::pod(session, query).await?,
        "node" => holder::node(session, query).await?,
        "nodes" => nodes::page(session, query).await?,
        "live" => live::page(session, query).await?,
        "search" => match search::find(session, query).await? {
            Found::Several(page) => page,
            Found::One(link) => return Ok(redirect(&link)),
        },
        _ => Page::not_found(),
    };
    Ok(html(Page { is_stale: session.is_stale(), ..page }))
}

async fn with_or_without_leader(session: &Session) -> Session {
    let mut session = session.clone();
    let budget = if session.has_timeout() { session.budget() } else { LEADER_TIME };
    if !session.is_stale()
        && session.client.list_members(v1::ListMembersRequest {}, budget).await.is_err()
    {
        session.consistency = Consistency::Stale.into();
    }
    session
}

fn redirect(to: &str) -> Response<Body> {
    let mut response = respond(StatusCode::SEE_OTHER, TEXT, String::new());
    response.headers_mut().extend(to.parse().map(|to: HeaderValue| (http::header::LOCATION, to)));
    response
}

fn html(page: Page) -> Response<Body> {
    respond(page.status, "text/html; charset=utf-8", page.render().into_string())
}

fn respond(status: StatusCode, kind: &'static str, body: impl Into<Body>) -> Response<Body> {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    for (name, value) in guard::HEADERS.into_iter().chain([("content-type", kind)]) {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}
