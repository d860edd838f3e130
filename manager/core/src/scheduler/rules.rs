//! Rules: what a service asks of its tasks' nodes that depends on where other tasks are, and which nodes it prefers.
//!
//! A rule without a weight is never broken by placing a task; those with one only if no node is left that breaks less (`choice`).
//! For each rule the tasks are counted that it is about, by the value of the property that says what is together. So whether
//! it holds on a node is one look-up, however many nodes and tasks there are. Where a rule is about the service's own tasks, the
//! count goes on while they are placed.

use crate::queries::placement;
use proto::model::{
    Affinity, AffinityTo, Constraint, MaxReplicasPer, Name, Node, NodeId, ServiceId, constraint::NodeKey,
};
use std::{
    borrow::Cow,
    cell::{Cell, RefCell},
    collections::BTreeMap,
};

/// The rules for tasks that are alike.
#[derive(Default)]
pub(super) struct Rules<'a> {
    rules: Vec<Rule<'a>>,
    /// Whether the fullest node is chosen.
    pub packs: bool,
    /// Whether a task has made nodes better than they were for the next ones, or all but a few worse.
    has_turned: Cell<bool>,
}

/// What has to be known of a node for a rule that is not about single nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Trait<'a> {
    /// The value of a property.
    Value(&'a NodeKey),
    /// Whether this holds on it.
    Holds(&'a Constraint),
}

impl Trait<'_> {
    /// What it is on a node.
    pub fn of<'n>(&self, node: &'n Node) -> Cow<'n, str> {
        match self {
            Trait::Value(key) => placement::value_of(node, key),
            Trait::Holds(constraint) => {
                Cow::Borrowed(if placement::holds(node, constraint) { "yes" } else { "no" })
            }
        }
    }
}

pub(super) struct Rule<'a> {
    pub says: Says<'a>,
    /// Whether it is about tasks of the service itself.
    pub is_of_itself: bool,
    /// The services whose tasks are counted.
    pub services: Vec<ServiceId>,
    pub tasks: RefCell<Tally>,
}

/// What a rule says.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Says<'a> {
    /// Be near these.
    Near(&'a Affinity),
    /// Be far from these.
    Far(&'a Affinity),
    /// Another service's tasks are to be far from these ones.
    Shunned(Option<&'a Name>, &'a Affinity),
    /// Be so many at most.
    AtMost(&'a MaxReplicasPer),
}

/// How many of the tasks are where.
pub(super) enum Tally {
    /// On each node.
    ByNode(BTreeMap<NodeId, u32>),
    /// On the nodes that have each value of a property.
    ByValue(BTreeMap<String, u32>),
}

impl Tally {
    pub fn by(key: &NodeKey) -> Self {
        if *key == NodeKey::Id { Tally::ByNode(BTreeMap::new()) } else { Tally::ByValue(BTreeMap::new()) }
    }

    fn is_empty(&self) -> bool {
        match self {
            Tally::ByNode(counts) => counts.is_empty(),
            Tally::ByValue(counts) => counts.is_empty(),
        }
    }

    fn at(&self, node: &Node, key: &NodeKey) -> u32 {
        let count = match self {
            Tally::ByNode(counts) => counts.get(&node.id),
            Tally::ByValue(counts) => counts.get(&*placement::value_of(node, key)),
        };
        count.copied().unwrap_or(0)
    }

    fn add(&mut self, node: &Node, key: &NodeKey, tasks: u32) {
        let count = match self {
            Tally::ByNode(counts) => counts.entry(node.id).or_default(),
            Tally::ByValue(counts) => counts.entry(placement::value_of(node, key).into_owned()).or_default(),
        };
        *count += tasks;
    }

    fn remove(&mut self, node: &Node, key: &NodeKey) {
        match self {
            Tally::ByNode(counts) => lower(counts, &node.id),
            Tally::ByValue(counts) => lower::<_, str>(counts, &placement::value_of(node, key)),
        }
    }
}

/// Counts one less. Where nobody is left nothing is kept: a tally without tasks is an empty one.
fn lower<K: std::borrow::Borrow<Q> + Ord, Q: Ord + ?Sized>(counts: &mut BTreeMap<K, u32>, at: &Q) {
    if let Some(count) = counts.get_mut(at) {
        *count -= 1;
        if *count == 0 {
            counts.remove(at);
        }
    }
}

impl<'a> Says<'a> {
    /// What nodes have to have in common for their tasks to be together.
    pub fn within(self) -> &'a NodeKey {
        match self {
            Says::Near(affinity) | Says::Far(affinity) | Says::Shunned(_, affinity) => &affinity.within,
            Says::AtMost(bound) => &bound.key,
        }
    }

    /// Whether it may say something else of each node.
    pub fn is_by_node(self) -> bool {
        matches!(self.needs(), Trait::Value(NodeKey::Id))
    }

    /// What has to be known of a node for it.
    fn needs(self) -> Trait<'a> {
        match self {
            Says::Near(Affinity { to: AffinityTo::Nodes(nodes), .. })
            | Says::Far(Affinity { to: AffinityTo::Nodes(nodes), .. }) => Trait::Holds(nodes),
            _ => Trait::Value(self.within()),
        }
    }

    /// What breaking it weighs; `None` if it can't be broken.
    pub fn weight(self) -> Option<u32> {
        match self {
            Says::Near(affinity) | Says::Far(affinity) => affinity.weight,
            Says::Shunned(..) | Says::AtMost(_) => None,
        }
    }

    /// The rule as it reads after the number of nodes that would break it.
    pub fn broken_on(self, is_one: bool) -> String {
        let (has, lacks) = if is_one { ("has", "lacks") } else { ("have", "lack") };
        match self {
            Says::Near(affinity) => match affinity.to {
                AffinityTo::Tasks(_) => format!("{lacks} a task of {}", tasks(affinity)),
                AffinityTo::Nodes(_) => format!("{lacks} {}", affinity.to),
            },
            Says::Far(affinity) => match affinity.to {
                AffinityTo::Tasks(_) => {
                    format!("{has} a task of {}, excluded by anti-affinity", tasks(affinity))
                }
                AffinityTo::Nodes(_) => format!("{has} {}, excluded by anti-affinity", affinity.to),
            },
            Says::Shunned(None, _) => {
                format!("{has} a task of another stack, whose --anti-affinity excludes this service")
            }
            Says::Shunned(Some(name), _) => {
                format!("{has} a task of service {name}, whose --anti-affinity excludes this service")
            }
            Says::AtMost(bound) => {
                format!("{has} the maximum replicas per {}, {}", bound.key, bound.most)
            }
        }
    }
}

/// The tasks that an affinity is about, and where.
fn tasks(affinity: &Affinity) -> String {
    match &affinity.within {
        NodeKey::Id => affinity.to.to_string(),
        within => format!("{} within the same {within}", affinity.to),
    }
}

impl Rule<'_> {
    fn is_broken_on(&self, node: &Node) -> bool {
        let key = self.says.within();
        let is_nowhere = || *key != NodeKey::Id && placement::value_of(node, key).is_empty();
        match self.says {
            Says::Near(Affinity { to: AffinityTo::Nodes(wanted), .. }) => !placement::holds(node, wanted),
            Says::Far(Affinity { to: AffinityTo::Nodes(unwanted), .. }) => placement::holds(node, unwanted),
            // A node that does not say where it is has nobody near by.
            Says::Near(_) if is_nowhere() => true,
            Says::Far(_) | Says::Shunned(..) if is_nowhere() => false,
            _ => self.is_broken_beside(self.tasks.borrow().at(node, key)),
        }
    }

    /// Whether a rule about tasks is broken where there are so many of them.
    fn is_broken_beside(&self, tasks: u32) -> bool {
        match self.says {
            // The first of tasks that are to be together goes anywhere.
            Says::Near(_) => tasks == 0 && !(self.is_of_itself && self.tasks.borrow().is_empty()),
            Says::Far(_) | Says::Shunned(..) => tasks > 0,
            Says::AtMost(bound) => tasks >= bound.most.get(),
        }
    }

    /// Counts so many tasks on a node.
    pub fn count(&self, node: &Node, tasks: u32) {
        self.tasks.borrow_mut().add(node, self.says.within(), tasks);
    }
}

impl<'a> Rules<'a> {
    pub fn new(rules: Vec<Rule<'a>>, packs: bool) -> Self {
        Self { rules, packs, has_turned: Cell::new(false) }
    }

    /// What has to be known of nodes to tell which kinds there are.
    pub fn traits(&self) -> Vec<Trait<'a>> {
        let mut traits: Vec<Trait<'a>> = self.rules.iter().map(|rule| rule.says.needs()).collect();
        traits.retain(|one| !matches!(one, Trait::Value(NodeKey::Id)));
        traits.sort_unstable();
        traits.dedup();
        traits
    }

    /// Where a rule asks for tasks on the same node: the nodes that have them. It is one that can't be broken, or weighs more than this,
    /// which is told as well.
    pub fn confining(&self, cost_max: u32) -> Option<(Vec<NodeId>, Option<u32>)> {
        self.rules.iter().find_map(|rule| {
            let (weight, tasks) = (rule.says.weight(), rule.tasks.borrow());
            let may_be_broken = weight.is_some_and(|weight| weight <= cost_max);
            let Tally::ByNode(tasks) = &*tasks else { return None };
            // The first of tasks that are to be together goes anywhere.
            let is_met_anywhere = rule.is_of_itself && tasks.is_empty();
            let confines = matches!(rule.says, Says::Near(_)) && rule.says.is_by_node();
            (confines && !may_be_broken && !is_met_anywhere)
                .then(|| (tasks.keys().copied().collect(), weight))
        })
    }

    /// The rules that can't be broken, and would be by another task on the node.
    pub fn forbidding(&self, node: &Node) -> impl Iterator<Item = Says<'a>> {
        let hard = self.rules.iter().filter(|rule| rule.says.weight().is_none());
        hard.filter(move |rule| rule.is_broken_on(node)).map(|rule| rule.says)
    }

    /// The others, with what each weighs.
    pub fn discouraging(&self, node: &Node) -> impl Iterator<Item = (Says<'a>, u32)> {
        let soft = self.rules.iter().filter_map(|rule| Some((rule, rule.says.weight()?)));
        soft.filter(move |(rule, _)| rule.is_broken_on(node)).map(|(rule, weight)| (rule.says, weight))
    }

    /// The rules about single nodes that another task would break on one.
    pub fn broken_by_node(&self, node: NodeId) -> impl Iterator<Item = Says<'a>> {
        let is_broken = move |rule: &&Rule<'a>| match &*rule.tasks.borrow() {
            Tally::ByNode(counts) if rule.says.is_by_node() => {
                rule.is_broken_beside(counts.get(&node).copied().unwrap_or(0))
            }
            _ => false,
        };
        self.rules.iter().filter(is_broken).map(|rule| rule.says)
    }

    /// The others that it would break, which say the same of all nodes of a kind.
    pub fn broken_by_kind(&self, node: &Node) -> impl Iterator<Item = Says<'a>> {
        let is_broken = move |rule: &&Rule<'a>| !rule.says.is_by_node() && rule.is_broken_on(node);
        self.rules.iter().filter(is_broken).map(|rule| rule.says)
    }

    /// Whether placing a task of the service changes what the rules say of other nodes.
    pub fn are_of_itself(&self) -> bool {
        self.rules.iter().any(|rule| rule.is_of_itself)
    }

    /// Counts a task of the service itself that was placed on a node.
    pub fn note(&self, node: &Node) {
        for rule in self.rules.iter().filter(|rule| rule.is_of_itself) {
            let has_turned = matches!(rule.says, Says::Near(_))
                && (rule.is_broken_on(node) || rule.tasks.borrow().is_empty());
            rule.count(node, 1);
            self.has_turned.set(self.has_turned.get() || has_turned);
        }
    }

    /// Whether a rule keeps tasks of the service itself apart.
    pub fn parts_its_own(&self, says: Says<'_>) -> bool {
        let is_it = |rule: &Rule<'_>| rule.is_of_itself && rule.says == says;
        !matches!(says, Says::Near(_)) && self.rules.iter().any(is_it)
    }

    /// Whether tasks of a service have to stay where they are, as these are to be near them.
    pub fn keep(&self, service: ServiceId) -> bool {
        self.about(service).any(|rule| matches!(rule.says, Says::Near(_)) && rule.says.weight().is_none())
    }

    /// Counts a task of a service as gone that is on a node.
    pub fn let_go(&self, service: ServiceId, node: &Node) {
        self.about(service).for_each(|rule| rule.tasks.borrow_mut().remove(node, rule.says.within()));
    }

    /// Counts it in again.
    pub fn hold(&self, service: ServiceId, node: &Node) {
        self.about(service).for_each(|rule| rule.count(node, 1));
    }

    fn about(&self, service: ServiceId) -> impl Iterator<Item = &Rule<'a>> {
        self.rules.iter().filter(move |rule| rule.services.contains(&service))
    }

    /// Whether other nodes are good now than when this was last asked.
    pub fn take_turned(&self) -> bool {
        self.has_turned.take()
    }
}
