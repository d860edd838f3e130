//! Redaction of credentials in responses. Only admins see the passwords of volumes. Viewers see neither the values of variables nor
//! the password hashes of routes. Operators do, because they send them back in updates.

use proto::{
    hidden_values,
    model::{User, UserRole, mount_passwords::shown_value},
    wire::{self, ServiceSpec},
};

/// A response that may contain credentials.
pub(in crate::api) trait RedactPasswords {
    /// The specs of services in it.
    fn specs(&mut self) -> Vec<&mut ServiceSpec> {
        Vec::new()
    }

    /// Returns the routes in it.
    fn routes(&mut self) -> Vec<&mut wire::Route> {
        let lists = self.specs().into_iter().filter_map(|spec| spec.routes.as_mut());
        lists.flat_map(|routes| &mut routes.list).collect()
    }

    /// Removes the content of a config that has the value of a variable.
    fn hide_content(&mut self) {}
}

/// Returns a response as the caller may read it; `None` is root or a manager.
pub(in crate::api) fn shown<T: RedactPasswords>(mut answer: T, caller: Option<&User>) -> T {
    if caller.is_some_and(|person| person.level < UserRole::Admin) {
        answer.specs().into_iter().for_each(hide_passwords);
    }
    if caller.is_some_and(|person| person.level < UserRole::Operator) {
        answer.routes().into_iter().for_each(hide_hashes);
        answer.specs().into_iter().for_each(hide_values);
        answer.hide_content();
    }
    answer
}

/// Commands are always hidden, because other clients than Shoal's do not list their substitutions.
fn hide_values(spec: &mut ServiceSpec) {
    let fields = format!("{} {}", hidden_values::COMMANDS, hidden_values::substituted(spec));
    hidden_values::hide(spec, &fields);
}

fn hide_hashes(route: &mut wire::Route) {
    // They often authenticate the proxy to the task.
    route
        .request_headers
        .values_mut()
        .filter(|it| !it.is_empty())
        .for_each(|value| hidden_values::HIDDEN.clone_into(value));
    for line in route.basic_auth.iter_mut().flat_map(|auth| &mut auth.users) {
        *line = format!("{}:***", line.split_once(':').map_or("", |(user, _)| user));
    }
}

fn hide_passwords(spec: &mut ServiceSpec) {
    let container = spec.task.as_mut().and_then(|task| task.container.as_mut());
    let mounts = container.into_iter().flat_map(|container| &mut container.mounts);
    for volume in mounts.filter_map(|mount| mount.volume.as_mut()) {
        for (name, value) in &mut volume.driver_options {
            *value = shown_value(name, value);
        }
    }
}

/// Messages with parts that are answers too, or specs.
macro_rules! of_parts {
    ($($message:ident { $($part:ident),* })*) => {$(
        impl RedactPasswords for wire::$message {
            fn specs(&mut self) -> Vec<&mut ServiceSpec> {
                let mut specs = Vec::new();
                $(specs.extend(self.$part.iter_mut().flat_map(RedactPasswords::specs));)*
                specs
            }
        }
    )*};
}

impl RedactPasswords for ServiceSpec {
    fn specs(&mut self) -> Vec<&mut ServiceSpec> {
        vec![self]
    }
}

impl RedactPasswords for wire::Payload {
    fn hide_content(&mut self) {
        let is_substituted =
            self.spec.as_ref().is_some_and(|it| it.labels.contains_key(hidden_values::SUBSTITUTED_LABEL));
        if let Some(content) = self.content.as_mut().filter(|_| is_substituted) {
            content.data = hidden_values::HIDDEN.into();
        }
    }
}

impl RedactPasswords for wire::ListPayloadsResponse {
    fn hide_content(&mut self) {
        self.payloads.iter_mut().for_each(RedactPasswords::hide_content);
    }
}

impl RedactPasswords for wire::ListRoutesResponse {
    fn routes(&mut self) -> Vec<&mut wire::Route> {
        self.routes.iter_mut().filter_map(|listed| listed.route.as_mut()).collect()
    }
}

of_parts! {
    ApplyStackResponse { stack, changes, services }
    ListReleasesResponse { releases }
    ListServicesResponse { services }
    ListStacksResponse { stacks }
    ListTasksResponse { tasks }
    Release { spec }
    Service { spec, previous_spec }
    ServiceHistoryResponse { revisions }
    ServiceRevision { spec }
    ServiceView { service, tasks }
    Stack { spec }
    StackChange { before, after }
    StackService { spec }
    StackSpec { services }
    Task { spec }
}

/// Messages without specs.
macro_rules! of_others {
    ($($message:ident)*) => {$(impl RedactPasswords for wire::$message {})*};
}

of_others! {
    CheckNetworksResponse
    Cluster
    ExplainServiceResponse
    JoinTokensResponse
    ListMovesResponse
    ListNetworksResponse
    ListNodesResponse
    ListRegistryLoginsResponse
    Network
    Node
    RebalanceResponse
    RebootNodesResponse
    RemoveNetworkResponse
    RemoveNodeResponse
    RemovePayloadResponse
    RemoveRegistryLoginResponse
    RemoveServiceResponse
    RemoveStackResponse
    SharedLogin
    UpdatePayloadResponse
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::{
        routes,
        testing::{TestHarness, route, service},
    };
    use proto::{
        model::{BasicAuth, MountKind, PersonId, Route, Timestamp, TokenDigest, VolumeDevice, VolumeOptions},
        testing::HTPASSWD_LINE,
    };

    fn person(level: UserRole) -> User {
        User {
            id: PersonId::from_bits(1),
            name: "eve".parse().unwrap(),
            level,
            stacks: Default::default(),
            stack_prefixes: Default::default(),
            token: TokenDigest([7; 32]),
            expiry: None,
            created_at: Timestamp(0),
        }
    }

    #[test]
    fn viewers_do_not_see_the_password_hashes_of_routes() {
        let basic_auth = Some(BasicAuth { users: vec![HTPASSWD_LINE.to_owned()], secret: None });
        let mut harness = TestHarness::new();
        let web = harness.create(service("web").routed(Route { basic_auth, ..route("shop.test", 80) }));
        for (level, expected) in [(UserRole::Viewer, "admin:***"), (UserRole::Operator, HTPASSWD_LINE)] {
            let caller = person(level);
            let mut inspected = shown(wire::Service::from(&*harness.service(web)), Some(&caller));
            let mut listed = shown(routes::list(&harness.state, None, harness.now), Some(&caller));
            for found in [inspected.routes(), listed.routes()] {
                assert_eq!(found[0].basic_auth.as_ref().unwrap().users, [expected]);
            }
        }
    }

    #[test]
    fn of_people_only_admins_are_told_the_password_of_a_share() {
        let options = "username=me,password=hunter2".to_owned();
        let device = VolumeDevice { kind: "cifs".into(), source: "//nas/a".into(), options };
        let options = VolumeOptions { device: Some(device), ..VolumeOptions::default() };
        let mut harness = TestHarness::new();
        let web =
            harness.create(service("web").mount(MountKind::Volume { name: Some("nas".into()), options }));
        harness.update_image(web, "other:1");
        let told = |caller: Option<&User>| {
            let services = vec![wire::Service::from(&*harness.service(web))];
            let answer = shown(wire::ListServicesResponse { services }, caller);
            let service = &answer.services[0];
            [&service.spec, &service.previous_spec].map(|spec| {
                let container = spec.clone().unwrap().task.unwrap().container.unwrap();
                container.mounts[0].volume.as_ref().unwrap().driver_options["o"].clone()
            })
        };
        assert_eq!(told(Some(&person(UserRole::Operator))), ["username=me,password=***"; 2]);
        for caller in [None, Some(&person(UserRole::Admin))] {
            assert_eq!(told(caller), ["username=me,password=hunter2"; 2]);
        }
    }
}
