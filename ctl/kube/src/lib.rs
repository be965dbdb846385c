//! Quorate's objects in a Kubernetes cluster.
//!
//! In reading order: `kubeconfig` finds the API server, and `proxy` the way to it; `login` logs in, also with
//! `old_certificates`; this file finds the objects, `forward` reaches the replicas,
//! `secrets` reads and writes certificates, `marker` remembers whether Quorate was installed before, `error` has the
//! error messages. [`registration`] reads the keys of its tokens. [`hook`] has the jobs of the Helm chart, and
//! [`controller`] its controller. [`settings`] keeps a backup in Secrets, and [`installation`] finds what a recovery needs.
//! [`renewal`] renews the certificates in the Secrets for `quoratectl certs renew`.

pub mod controller;
mod error;
mod forward;
pub mod hook;
pub mod installation;
mod kubeconfig;
mod login;
mod marker;
mod old_certificates;
mod proxy;
pub mod registration;
pub mod renewal;
mod secrets;
pub mod settings;

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::api::{ListParams, ObjectMeta, PostParams};
use kube::{Api, Config, Resource};
use quorate_ctl_core::error::Error;
use quorate_ctl_core::options::Options;
use quorate_ctl_core::session::Session;
use serde::Serialize;
use serde::de::DeserializeOwned;

use login::Login;

pub(crate) use error::KubernetesError;
pub use marker::History;
pub(crate) use marker::{MARKER_NAMESPACE, Marker};
pub(crate) use secrets::SecretFiles;

/// For a program that has neither endpoints nor a kubeconfig.
const NO_ENDPOINT: &str = "no replicas to connect to: give --endpoints, or set QUORATE_ENDPOINTS. For Quorate in Kubernetes, \
                           give --kubeconfig or set KUBECONFIG";

/// Finds the replicas and reads the certificates: from the command line, or else in Kubernetes. Does not connect to a
/// replica yet.
pub async fn connect(options: &Options) -> quorate_ctl_core::error::Result<Session> {
    if !options.endpoints.is_empty() {
        return Session::open(options);
    }
    // `--insecure` means a cluster on this machine.
    if !options.insecure
        && let Some(kubernetes) = Box::pin(Kubernetes::find(options)).await?
    {
        return Box::pin(kubernetes.session(options)).await;
    }
    Err(Error::Usage(NO_ENDPOINT))
}

/// Name of the StatefulSet, and of the namespace that the manual uses.
const NAME: &str = "quorate";
/// Time limit of a request to the API server, without `--timeout`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(15);
/// Number of objects in a page of a list.
const PAGE_SIZE: u32 = 100;

type Result<T, E = KubernetesError> = std::result::Result<T, E>;

/// A kind of object that can be read and written.
pub trait Object:
    Resource<DynamicType = ()> + Clone + Debug + Serialize + DeserializeOwned
{
}

impl<K: Resource<DynamicType = ()> + Clone + Debug + Serialize + DeserializeOwned> Object for K {}

/// A client of the API server, for one namespace.
#[derive(Clone)]
pub(crate) struct Kubernetes {
    login: Arc<Login>,
    pub(crate) namespace: String,
    timeout: Duration,
}

impl Kubernetes {
    /// The namespace with Quorate's replicas in the cluster of the kubeconfig. `None` if there is no kubeconfig.
    pub(crate) async fn find(options: &Options) -> Result<Option<Kubernetes>> {
        let Some(config) = kubeconfig::load(options)? else { return Ok(None) };
        let own = Kubernetes::new(options, config)?;
        if options.kube_namespace.is_some() {
            return Ok(Some(own));
        }
        let mut namespaces = vec![own.namespace.clone(), NAME.to_owned()];
        // Most people may not read the marker.
        match Marker::read(&own, MARKER_NAMESPACE).await {
            Ok(marker) => namespaces.extend(marker.installed_in()),
            Err(error) if error.is_forbidden() => {}
            Err(error) => return Err(error),
        }
        namespaces.dedup();
        let mut forbidden = None;
        for namespace in &namespaces {
            let there = own.in_namespace(namespace);
            match there.get::<StatefulSet>(NAME).await {
                Ok(Some(_)) => return Ok(Some(there)),
                Ok(None) => {}
                Err(error) if error.is_forbidden() => forbidden = Some(error),
                Err(error) => return Err(error),
            }
        }
        Err(forbidden.unwrap_or(KubernetesError::NotInstalled(namespaces.join(" or "))))
    }

    /// The namespace of the pod that this program runs in, or that of the kubeconfig if there is one.
    pub(crate) fn of_this_pod(options: &Options) -> Result<Kubernetes> {
        Kubernetes::new(options, Kubernetes::config_of_this_pod(options)?)
    }

    /// The same for a caller that repeats failed requests itself. While the library repeats them, a throttled watch looks
    /// healthy.
    pub(crate) fn without_retries(options: &Options) -> Result<Kubernetes> {
        let mut config = Kubernetes::config_of_this_pod(options)?;
        config.default_retry = false;
        Kubernetes::new(options, config)
    }

    fn config_of_this_pod(options: &Options) -> Result<Config> {
        match kubeconfig::load(options)? {
            Some(config) => Ok(config),
            None => Ok(Config::incluster().map_err(|error| KubernetesError::config(&error))?),
        }
    }

    fn new(options: &Options, config: Config) -> Result<Kubernetes> {
        let namespace = options.kube_namespace.clone().unwrap_or(config.default_namespace.clone());
        let login = Arc::new(Login::new(config)?);
        Ok(Kubernetes { login, namespace, timeout: options.timeout.unwrap_or(DEFAULT_TIMEOUT) })
    }

    /// Takes from Kubernetes what the command line does not give: the replicas, the certificate, or both.
    pub(crate) async fn session(
        &self,
        options: &Options,
    ) -> quorate_ctl_core::error::Result<Session> {
        let endpoints = if options.endpoints.is_empty() {
            self.forward_replicas().await?
        } else {
            options.endpoints.clone()
        };
        let tls = match options.tls() {
            Err(Error::NoSecurity) => {
                Some(quorate_tls::Client::new(&self.admin_certificate().await?)?)
            }
            given => given?,
        };
        Session::new(options, endpoints, tls)
    }

    fn in_namespace(&self, namespace: &str) -> Kubernetes {
        Kubernetes { namespace: namespace.to_owned(), ..self.clone() }
    }

    /// The objects of one kind in the namespace.
    pub(crate) fn api<K: Object<Scope = NamespaceResourceScope>>(&self) -> Api<K> {
        Api::namespaced(self.login.client(), &self.namespace)
    }

    /// The objects of a kind that has no namespace.
    pub(crate) fn cluster_api<K: Object>(&self) -> Api<K> {
        Api::all(self.login.client())
    }

    /// An object of the namespace, if it exists.
    pub(crate) async fn get<K>(&self, name: &str) -> Result<Option<K>>
    where
        K: Object<Scope = NamespaceResourceScope>,
    {
        let what = format!("read {} {}/{name}", K::kind(&()), self.namespace);
        self.request(what, self.api().get_opt(name)).await
    }

    /// Creates an object, or replaces the one that was read. Fails if another program has written it meanwhile.
    async fn put<K: Object<Scope = NamespaceResourceScope>>(&self, object: &K) -> Result<K> {
        let name = object.meta().name.as_deref().unwrap_or_default();
        let what = format!("write {} {}/{name}", K::kind(&()), self.namespace);
        let (api, options) = (self.api(), PostParams::default());
        match object.meta().resource_version {
            None => self.request(what, api.create(&options, object)).await,
            Some(_) => self.request(what, api.replace(name, &options, object)).await,
        }
    }

    /// What `pick` takes from each object. Only one page of them is in memory at a time.
    pub(crate) async fn list<K: Object, T>(
        &self,
        api: Api<K>,
        pick: impl Fn(K) -> Option<T>,
    ) -> Result<Vec<T>> {
        self.list_as(&K::plural(&()), api, pick).await
    }

    /// The same for a kind that has no type of its own.
    pub(crate) async fn list_as<K: Clone + Debug + DeserializeOwned, T>(
        &self,
        plural: &str,
        api: Api<K>,
        pick: impl Fn(K) -> Option<T>,
    ) -> Result<Vec<T>> {
        self.list_where(plural, api, ListParams::default(), pick).await
    }

    /// The same for the objects that a selector finds.
    pub(crate) async fn list_where<K: Clone + Debug + DeserializeOwned, T>(
        &self,
        plural: &str,
        api: Api<K>,
        selector: ListParams,
        pick: impl Fn(K) -> Option<T>,
    ) -> Result<Vec<T>> {
        let (mut picked, mut options) = (Vec::new(), selector.limit(PAGE_SIZE));
        loop {
            let page = self.request(format!("list {plural}"), api.list(&options)).await?;
            picked.extend(page.items.into_iter().filter_map(&pick));
            options.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if options.continue_token.is_none() {
                return Ok(picked);
            }
        }
    }

    /// Waits for an answer within the time limit. `what` completes the sentence "cannot …".
    fn request<T>(
        &self,
        what: String,
        answer: impl Future<Output = kube::Result<T>>,
    ) -> impl Future<Output = Result<T>> {
        let (answer, limit) = (Box::pin(answer), self.timeout);
        async move {
            match tokio::time::timeout(limit, answer).await {
                Ok(answer) => answer.map_err(|error| KubernetesError::request(what, error)),
                Err(_elapsed) => Err(KubernetesError::Unreachable {
                    what,
                    why: format!("no answer within {limit:?}"),
                }),
            }
        }
    }
}

/// Name and labels of a new object.
fn metadata(name: &str) -> ObjectMeta {
    let labels = [("app.kubernetes.io/name".to_owned(), NAME.to_owned())];
    ObjectMeta { name: Some(name.to_owned()), labels: Some(labels.into()), ..ObjectMeta::default() }
}
