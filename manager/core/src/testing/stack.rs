//! Stacks.

use super::{ServiceBuilder, network_spec};
use proto::model::{
    Content, Id, NetworkId, NetworkSpec, PayloadKind, PayloadName, PayloadSpec, PayloadUse, StackCondition,
    StackDependency, StackService, StackSpec, payload::PAYLOAD_MODE, stack::STACK_LABEL,
};

/// A stack without services.
pub fn stack(name: &str) -> StackBuilder {
    let name = name.parse().expect("a valid name");
    let spec = StackSpec {
        name,
        services: Vec::new(),
        networks: Vec::new(),
        payloads: Vec::new(),
        variables: Default::default(),
    };
    StackBuilder(spec, Vec::new())
}

/// Makes a stack, and what its secrets hold.
#[derive(Debug, Clone)]
pub struct StackBuilder(StackSpec, Vec<Content>);

impl StackBuilder {
    /// Adds a service.
    pub fn service(mut self, service: ServiceBuilder) -> Self {
        let mut spec = service.build();
        spec.labels.insert(STACK_LABEL.into(), self.0.name.to_string());
        let (keep_scale, depends_on, keep_suspended) = (false, Vec::new(), true);
        self.0.services.push(StackService { spec, keep_scale, depends_on, keep_suspended });
        self
    }

    /// Asks for no number of tasks of the last service.
    pub fn of_any_scale(mut self) -> Self {
        self.last().keep_scale = true;
        self
    }

    /// Sets the client data of the last service.
    pub fn client_data(mut self, data: &str) -> Self {
        data.clone_into(&mut self.last().spec.client_data);
        self
    }

    /// Lets the last service wait for another one.
    pub fn after(mut self, service: &str, condition: StackCondition) -> Self {
        let service = service.parse().expect("a valid name");
        self.last().depends_on.push(StackDependency { service, condition });
        self
    }

    /// Adds a network.
    pub fn network(self, name: &str) -> Self {
        self.network_of(network_spec(name))
    }

    /// Adds a network of this kind.
    pub fn network_of(mut self, mut network: NetworkSpec) -> Self {
        network.labels.insert(STACK_LABEL.into(), self.0.name.to_string());
        self.0.networks.push(network);
        self
    }

    /// Connects the last service to a network.
    pub fn attached(mut self, network: NetworkId) -> Self {
        let attachment = proto::model::NetworkAttachment::new(network);
        self.last().spec.task.attachments.push(attachment);
        self
    }

    /// Adds a secret with this content.
    pub fn secret(mut self, name: &str, content: &str) -> Self {
        let labels = [(STACK_LABEL.to_owned(), self.0.name.to_string())].into();
        let name = name.parse().expect("a valid name");
        self.0.payloads.push(PayloadSpec { kind: PayloadKind::Secret, name, labels, templated: false });
        self.1.push(Content::checked(content.into()));
        self
    }

    /// Lets the last service find a secret, which the bench looks up when the stack is deployed.
    pub fn using(mut self, name: &str) -> Self {
        let name: PayloadName = name.parse().expect("a valid name");
        let (payload, target) = (Id::from_bits(0), name.to_string());
        let used = PayloadUse { payload, name, edition: 1, target, uid: 0, gid: 0, mode: PAYLOAD_MODE };
        self.last().spec.task.container.secrets.push(used);
        self
    }

    fn last(&mut self) -> &mut StackService {
        self.0.services.last_mut().expect("a service was added before")
    }

    /// The spec.
    pub fn build(self) -> StackSpec {
        self.0
    }

    /// What its secrets hold.
    pub fn contents(&self) -> Vec<Content> {
        self.1.clone()
    }
}
