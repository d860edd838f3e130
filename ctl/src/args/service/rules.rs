//! Affinity, anti-affinity, toleration and scheduling strategy options.

use clap::Args;

/// Placement rules shared by `service create` and `service update`.
#[derive(Debug, Default, Args)]
pub struct RulesArgs {
    /// Co-locate tasks with another service (service==db), or prefer certain nodes
    /// (node.labels.disk==ssd,weight=50)
    ///
    /// TARGET is service==NAME or service.labels.NAME==VALUE, and selects nodes that run a task of a matching
    /// service. Adding within=node.labels.NAME extends the match to all nodes with the same value of that
    /// label. Adding weight=WEIGHT (1 to 100) makes the rule a preference: tasks run elsewhere if no matching
    /// node fits, and higher weights win when rules conflict. With a weight, TARGET can also be a placement
    /// constraint. The option is repeatable. In an update, the given rules replace the existing ones, and ''
    /// removes them.
    #[arg(long, value_name = "TARGET")]
    pub affinity: Vec<String>,
    /// Keep tasks away from another service's tasks, or from certain nodes (same syntax as --affinity)
    ///
    /// Name the service itself to keep its tasks apart from each other. Without a weight, the rule is
    /// symmetric: tasks of the other service are also kept away from this service's tasks.
    #[arg(long, value_name = "TARGET")]
    pub anti_affinity: Vec<String>,
    /// Maximum number of tasks across all nodes that share a label value, such as node.labels.rack=2; ''
    /// removes the limit
    #[arg(long, value_name = "LABEL=COUNT")]
    pub max_replicas_per: Vec<String>,
    /// Tolerate a node taint: KEY[=VALUE][:EFFECT][,seconds=SECONDS], or * for all taints; '' removes all
    /// tolerations
    ///
    /// With KEY:NoExecute and seconds, running tasks stay on a tainted node for that long, and no new tasks
    /// are scheduled on it.
    #[arg(long, value_name = "TOLERATION")]
    pub toleration: Vec<String>,
    /// Scheduling strategy: spread, or binpack (the fullest node that fits); '' uses the cluster's strategy
    #[arg(long)]
    pub strategy: Option<String>,
}
