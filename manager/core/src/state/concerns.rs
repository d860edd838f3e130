//! Which objects a change is about, and which fields of theirs.

use super::{
    Change, ObjectId, State,
    records::certificates::CertificateId,
    spec_diff::{changed_fields, changed_fields_of_cluster, changed_fields_of_node},
};

impl Change {
    /// The objects that it changes; two where one is brought together with another.
    pub fn concerns(&self) -> [Option<ObjectId>; 2] {
        let one = match self {
            Change::PutCluster(_) | Change::SetEncryption(_) => ObjectId::Cluster,
            Change::PutNode(node) => ObjectId::Node(node.id),
            Change::SetNodeStatus { node, .. }
            | Change::SetNodeTunnel { node, .. }
            | Change::DeleteNode(node) => ObjectId::Node(*node),
            Change::PutService(service) => ObjectId::Service(service.id),
            Change::UpdateService(update) => ObjectId::Service(update.service),
            Change::PutRollout { service, .. }
            | Change::SetRolloutStatus { service, .. }
            | Change::SetRolloutSlot { service, .. }
            | Change::SetRestarts { service, .. }
            | Change::DeleteService(service)
            | Change::SetVips { service, .. }
            | Change::SetAutoscaling { service, .. }
            | Change::SetImageWatch { service, .. }
            | Change::SetMeasuredMemory { service, .. }
            | Change::LeaveData { service, .. }
            | Change::SetCron { service, .. }
            | Change::SetJobRun { service, .. } => ObjectId::Service(*service),
            Change::CreateTask(new) => ObjectId::Service(new.service),
            Change::CreatePreflight { task, .. } => ObjectId::Service(task.service),
            Change::SetPending { task, .. }
            | Change::AssignTask { task, .. }
            | Change::SetDesired { task, .. }
            | Change::PreemptTask { task, .. }
            | Change::ReportStatus { task, .. }
            | Change::DeleteTask(task) => ObjectId::Task(*task),
            Change::PutNetwork(network) => ObjectId::Network(network.id),
            Change::DeleteNetwork(network)
            | Change::SetNodeLease { network, .. }
            | Change::AttachContainer { network, .. }
            | Change::DetachContainer { network, .. } => ObjectId::Network(*network),
            Change::ConnectTask { task, address, .. } => {
                return [Some(ObjectId::Task(*task)), Some(ObjectId::Network(address.network))];
            }
            Change::DisconnectTask { task, network, .. } => {
                return [Some(ObjectId::Task(*task)), Some(ObjectId::Network(*network))];
            }
            Change::PutPayload(payload) => ObjectId::Payload(payload.id),
            Change::AddEdition { payload, .. }
            | Change::SetPayloadLabels { payload, .. }
            | Change::DropEditions { payload, .. }
            | Change::DeletePayload(payload) => ObjectId::Payload(*payload),
            Change::PutStack(stack) => ObjectId::Stack(stack.id),
            Change::DeleteStack(stack)
            | Change::AddRelease { stack, .. }
            | Change::SetReleaseProgress { stack, .. } => ObjectId::Stack(*stack),
            Change::PutCertificate(record) => ObjectId::Certificate(CertificateId::of(&record.host)),
            Change::DeleteCertificate(host) => ObjectId::Certificate(CertificateId::of(host)),
            // Managers create these when they need them. No request supplies their content.
            Change::PutAcmeAccount(_) | Change::CreateInternalCa(_) => return [None, None],
            // Access to a volume is by its owner, which the RPC checks.
            Change::ChangeVolumes(_) | Change::ChangeBackups(_) | Change::SetProjectPaths { .. } => {
                return [None, None];
            }
            // Access to alerts is by stack: see `alerts::silence`.
            Change::ChangeAlerts { .. } => return [None, None],
            // Access to a source is by its stack's name: see `sources::open`.
            Change::SetSource { .. } => return [None, None],
            // Access to the catalog is by repository: see `images::access`.
            Change::Audit(_) | Change::ChangeCatalog { .. } => return [None, None],
        };
        [Some(one), None]
    }

    /// The fields that it changes of what people wrote, by the words that they have for them; none of an object that is new.
    pub fn fields(&self, before: &State) -> Vec<String> {
        let fields = match self {
            Change::PutCluster(new) => before.cluster().map(|known| {
                let (was, is) = (&known.dns.zones, &new.dns.zones);
                let added = is.keys().filter(|name| !was.contains_key(*name));
                let zones = was.keys().filter(|name| was.get(*name) != is.get(*name)).chain(added);
                let mut fields = changed_fields_of_cluster(&known.spec, &new.spec);
                fields.extend(zones.map(|name| format!("DNS zone {name}")));
                fields
            }),
            Change::PutNode(new) => {
                before.node(new.id).map(|known| changed_fields_of_node(&known.spec, &new.spec))
            }
            Change::PutService(new) => {
                before.service(new.id).map(|known| changed_fields(&known.spec, &new.spec))
            }
            Change::AddEdition { .. } => Some(vec!["content".to_owned()]),
            Change::SetPayloadLabels { .. } => Some(vec!["labels".to_owned()]),
            _ => None,
        };
        fields.unwrap_or_default()
    }
}

impl State {
    /// An object in words that people know, such as `service web`; `None` if it is not there.
    pub fn words(&self, object: ObjectId) -> Option<String> {
        Some(match object {
            ObjectId::Cluster => "the cluster's settings".to_owned(),
            ObjectId::Node(id) => {
                let named = self.node(id)?.description.as_ref().map(|said| said.hostname.clone());
                format!("node {}", named.filter(|name| !name.is_empty()).unwrap_or_else(|| id.to_string()))
            }
            ObjectId::Service(id) | ObjectId::ServiceSpec(id) | ObjectId::Spare(id) => {
                format!("service {}", self.service(id)?.spec.name)
            }
            ObjectId::Task(id) => {
                let task = self.task(id)?;
                format!("task {}.{}", task.spec.name, task.slot)
            }
            ObjectId::Network(id) => format!("network {}", self.network(id)?.spec.name),
            ObjectId::Payload(id) => {
                let payload = self.payload(id)?;
                format!("{} {}", payload.spec.kind, payload.spec.name)
            }
            ObjectId::Stack(id) => format!("stack {}", self.stack(id)?.spec.name),
            ObjectId::Certificate(id) => format!("certificate {}", self.certificate_by_id(id)?.host),
        })
    }
}
