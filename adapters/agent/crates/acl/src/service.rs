//! The entry point. The client's agent checks a request first, and the agent that serves the store checks it again.

use std::path::PathBuf;
use std::sync::Arc;

use http::{Method, StatusCode};
use tidings_agent_access::{Caller, Gate, Hash, Identity, Level, Need, Scope, announces_api};
use tidings_agent_config::AccessConfig;
use tidings_agent_runtime::task::{BoxFuture, boxed};
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_store::api::audited;
use tidings_agent_store::copies::asks_for_copy;
use tidings_agent_store::request::{ACL, TOKEN_CHANGES, TOKENS};
use tidings_agent_store::service::{Served, StoreService};
use tidings_agent_store::{ApiError, ReadTarget, StoreBackend, StoreError, WaitOptions, acl_keys};
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{Response, written};
use tokio::sync::{Mutex, Semaphore};

use crate::agent_tokens::Overrides;
use crate::bootstrap::require_no_manager;
use crate::call::{Call, Shared, retried};
use crate::draft::Error;
use crate::login::Limiter;
use crate::model::{AuthMethod, BindingRule, Kind, Object, Policy, Role, StoreStatus};
use crate::reads::Reader;
use crate::resolve::resolve_in_own_copy;
use crate::route::{Route, STORE};
use crate::writes::Mode;
use crate::{cleanup, follow, input};

pub struct Acls {
    shared: Shared,
    overrides: Mutex<Overrides>,
    limiter: Limiter,
    /// Limits the lists that are being built.
    lists: Semaphore,
}

impl Acls {
    pub fn new(
        store: Arc<StoreService>,
        config: &AccessConfig,
        overrides: Overrides,
        data_dir: Option<PathBuf>,
    ) -> Acls {
        let initial_management_token = config.initial_management_token.clone().into();
        let shared = Shared {
            store,
            data_dir,
            initial_management_token,
            turn: Mutex::default(),
            binding_turn: Mutex::default(),
            keys: Default::default(),
        };
        Acls { shared, overrides: overrides.into(), limiter: Limiter::default(), lists: Semaphore::new(2) }
    }

    fn gate(&self) -> &Gate {
        &self.shared.store.context().gate
    }

    /// Keeps the cache current and the store clean, until it is aborted.
    pub fn run(self: Arc<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            tokio::join!(boxed(follow::run(&self.shared)), boxed(cleanup::run(&self.shared)));
        })
    }

    pub async fn reload(&self, config: &AccessConfig, next: Overrides) {
        lock(&self.shared.initial_management_token).clone_from(&config.initial_management_token);
        let mut overrides = self.overrides.lock().await;
        overrides.replace(next);
        overrides.fetch_and_install(self.gate()).await;
    }

    /// The caller has checked `agent:write`.
    pub async fn set_agent_token(&self, request: &Request) -> Result<Response, Response> {
        let mut overrides = self.overrides.lock().await;
        overrides.set(&request.argument, &request.body).await?;
        overrides.fetch_and_install(self.gate()).await;
        drop(overrides);
        self.catch_up().await;
        Ok(Response::done())
    }

    /// Waits until the cache reflects all completed writes, unless the store is unavailable.
    pub fn catch_up(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.gate().has_api() {
                self.gate().cache().fetch(Hash::ANONYMOUS).await;
            }
        })
    }

    /// Whether the store serves a client's request. Otherwise this agent's files do.
    pub async fn serves(&self, request: &Request) -> bool {
        let gate = self.gate();
        match request.path.strip_prefix(ACL) {
            None | Some("replication") => false,
            _ if !gate.has_api() => {
                request.path == STORE && request.method == Method::DELETE && gate.tokens().is_some()
            }
            Some("token/self") => {
                matches!(request.credentials.identity, Identity::Proof(_))
                    && gate.authenticate(request.credentials).await.accessor_id().is_some()
            }
            Some(_) => true,
        }
    }

    /// Whether other agents may forward this request.
    pub fn accepts(request: &Request) -> bool {
        request.path.starts_with(ACL) || Acls::is_for_members(request)
    }

    pub fn is_for_members(request: &Request) -> bool {
        [TOKENS, TOKEN_CHANGES].contains(&&*request.path)
    }

    async fn caller(&self, route: Route<'_>, request: &Request) -> Caller {
        if route.ignores_token() {
            Caller::default()
        } else {
            self.gate().authenticate(request.credentials).await
        }
    }

    /// Checks that a client may make a request. Returns whether it does so without a token.
    fn authorize(&self, route: Route<'_>, caller: &Caller) -> Result<bool, Response> {
        let files = self.gate().tokens().unwrap_or_default();
        match route {
            Route::Import if !caller.is_authenticated() && !files.has_manager() => return Ok(true),
            Route::Import => caller.require_acl(Level::Write)?,
            Route::Bootstrap => require_no_manager(&files)?,
            Route::Login | Route::Status => {}
            _ => {
                caller.check(Need::InHandler, "")?;
                route.level().map_or(Ok(()), |level| caller.require_acl(level))?;
            }
        }
        Ok(route.ignores_token())
    }

    /// Serves a client of this agent.
    pub fn serve<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, Result<Response, ApiError>> {
        Box::pin(async move {
            let route = Route::of(request)?;
            let caller = self.caller(route, request).await;
            match self.authorize(route, &caller) {
                Ok(true) => self.limiter.admit(request)?,
                Ok(false) => {}
                Err(refusal) => {
                    return audited(self.shared.store.context().name(), &caller, request, Ok(refusal));
                }
            }
            let served = self.shared.store.run(request, |backend| self.execute(backend, request)).await;
            let (Served::Here(response) | Served::Forwarded(response)) =
                served.map_err(|error| self.explain(error))?;
            if response.status == StatusCode::OK && request.method != Method::GET && route != Route::Login {
                match (route, caller.accessor_id()) {
                    (Route::Delete(Kind::Token, id), _) | (Route::Logout, Some(id)) => {
                        self.gate().cache().revoke(&id.to_ascii_lowercase())
                    }
                    _ => {}
                }
                self.catch_up().await;
            }
            Ok(response)
        })
    }

    /// Hosts up to version 0.4.0 reject ACL requests in a way that looks like an outage.
    fn explain(&self, error: ApiError) -> ApiError {
        let store = &self.shared.store;
        if let ApiError::Store(StoreError::NotTaken(_)) = error
            && let Some(host) = store.peers().leader
            && announces_api(&store.context().catalog.node().registry(), &host) == Some(false)
        {
            let message = format!(
                "the store host {host:?} lacks the ACL API; run it with Tidings 0.5.0 or later and api = true in 'access'"
            );
            return Response::error(StatusCode::NOT_IMPLEMENTED, message).into();
        }
        error
    }

    /// Serves a request on the agent that serves the store.
    pub fn execute<'a>(
        &'a self,
        backend: &'a StoreBackend,
        request: &'a Request,
    ) -> BoxFuture<'a, Result<Response, ApiError>> {
        Box::pin(async move {
            if Acls::is_for_members(request) {
                return self.serve_member(backend, request).await;
            }
            let (route, agent) = (Route::of(request)?, self.shared.store.context());
            if !self.gate().has_api() && route != Route::Purge {
                let message = format!(
                    "the ACL API is off on the store host {:?}; set api = true in its 'access' block",
                    agent.name()
                );
                return Ok(Response::error(StatusCode::NOT_IMPLEMENTED, message));
            }
            if !route.ignores_token() {
                backend.load_token(self.gate(), request.credentials.identity, Scope::Full).await;
            }
            let caller = std::sync::Mutex::new(self.caller(route, request).await);
            let attempt = || async {
                let call = Call::new(&self.shared, backend, self.caller(route, request).await);
                *lock(&caller) = call.caller.clone();
                self.authorize(route, &call.caller)?;
                let response = boxed(handle(&call, route, request)).await?;
                if request.method == Method::GET {
                    call.confirm_caller().await?;
                }
                Ok::<_, Error>(response)
            };
            let result = async {
                let needs_no_token = self.authorize(route, &lock(&caller))?;
                if needs_no_token {
                    request.forwarded_by.as_ref().map_or(Ok(()), |_| self.limiter.admit(request))?;
                } else if let Some(wait) = wait_of(request)? {
                    backend.read(ReadTarget::Key(acl_keys::STATE.into()), Some(wait), false).await?;
                }
                let _permit = if let Route::List(_) = route { self.lists.acquire().await.ok() } else { None };
                retried(|| boxed(attempt())).await
            };
            let result = result.await;
            if let (Route::Login | Route::Bootstrap, Err(error @ ApiError::Response(_))) = (route, &result) {
                self.gate().record_failure(&request.path, request.credentials, &error.to_string());
            }
            audited(agent.name(), &lock(&caller), request, result)
        })
    }

    async fn serve_member(&self, backend: &StoreBackend, request: &Request) -> Result<Response, ApiError> {
        if request.path == TOKEN_CHANGES {
            if let Some(wait) = wait_of(request)? {
                backend.wait(&ReadTarget::Key(acl_keys::REVISION.into()), wait).await;
            }
            return Ok(Response::done());
        }
        let query =
            serde_json::from_slice(&request.body).map_err(|error| Response::bad(error.to_string()))?;
        if asks_for_copy(request) {
            return Ok(Response::written(written(
                &retried(|| boxed(resolve_in_own_copy(&self.shared, &query))).await?,
            )));
        }
        let call = Call::new(&self.shared, backend, Caller::default());
        Ok(Response::written(written(&retried(|| boxed(call.resolve(&query))).await?)))
    }
}

fn wait_of(request: &Request) -> Result<Option<WaitOptions>, Response> {
    request.params.consistency().map_err(Response::bad)?;
    let waiting = request.params.waiting().map_err(Response::bad)?.filter(|_| request.method == Method::GET);
    Ok(waiting.as_ref().and_then(WaitOptions::of))
}

async fn put(call: &Call<'_>, mode: Mode<'_>, object: Object) -> Result<Response, Error> {
    match object {
        Object::Token(it) => call.put_token(call.draft().await?, mode, it).await,
        Object::Policy(it) => call.put_policy(mode, it).await,
        Object::Role(it) => call.put_role(mode, it).await,
        Object::AuthMethod(it) => call.put_auth_method(mode, it).await,
        Object::BindingRule(it) => call.put_binding_rule(mode, it).await,
    }
}

async fn import(call: &Call<'_>, body: &[u8]) -> Result<Response, Error> {
    let object = serde_json::from_slice(body)
        .map_err(|_| Response::bad("Bad request: the body is not an ACL object"))?;
    match (call.caller.require_acl(Level::Write), object) {
        (Ok(()), object) => put(call, Mode::Import, object).await,
        // The operator's own token takes the place of the bootstrap token.
        (Err(_), Object::Token(token)) if call.allows_bootstrap().await? => {
            call.put_token(call.bootstrap_draft().await?, Mode::Import, token).await
        }
        (Err(denied), _) => Err(denied.into()),
    }
}

async fn handle(
    call: &Call<'_>,
    route: Route<'_>,
    request @ Request { body, params, .. }: &Request,
) -> Result<Response, Error> {
    let done = || Response::json(true.into());
    match route {
        Route::List(kind) => boxed(Reader::open(call).await?.list(kind, params)).await,
        Route::Read(kind, id) => boxed(Reader::open(call).await?.read(kind, id)).await,
        Route::ReadByName(kind, name) => Reader::open(call).await?.read_by_name(kind, name).await,
        Route::ReadSelf => Reader::open(call).await?.read_self(params.has("rules")).await,
        Route::Create(kind) => boxed(put(call, Mode::Create, input::object(kind, body)?)).await,
        Route::Update(kind, id) => boxed(put(call, Mode::Update(id), input::object(kind, body)?)).await,
        // Unlike Consul's routes, this one lets a client tell a bad object from an outage.
        Route::Import => match boxed(import(call, body)).await {
            Err(Error::Invalid(why)) => Ok(Response::bad(why)),
            result => result,
        },
        Route::Clone(id) => boxed(call.clone_token(id, input::token(body)?.description)).await,
        Route::Delete(Kind::Token, id) => call.delete_token(id).await.map(|()| done()),
        Route::Delete(Kind::Policy, id) => call.delete::<Policy>(id).await.map(|_| done()),
        Route::Delete(Kind::Role, id) => call.delete::<Role>(id).await.map(|_| done()),
        Route::Delete(Kind::AuthMethod, id) => call.delete::<AuthMethod>(id).await.map(|_| done()),
        Route::Delete(Kind::BindingRule, id) => call.delete::<BindingRule>(id).await.map(|_| done()),
        Route::Bootstrap => boxed(call.bootstrap(input::only_text(body, &["BootstrapSecret"])?)).await,
        Route::Login => boxed(call.login(input::login(body)?, request)).await,
        Route::Logout => call.logout().await.map(|()| done()),
        Route::Status => Ok(Response::written(written(&StoreStatus {
            allows_bootstrap: call.allows_bootstrap().await?,
            allows_by_default: call.files.options().allows_by_default,
            datacenter: call.agent.datacenter.clone(),
        }))),
        Route::Purge => call.purge().await.map(|()| done()),
    }
}
