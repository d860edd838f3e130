//! The path of each field that validation can reject, and its label in gRPC messages.

use super::Field;

macro_rules! fields {
    ($($message:ident { $($name:ident: $path:literal, $label:literal;)* })*) => {
        $($(
            #[doc = concat!("`", $path, "` of `", stringify!($message), "`.")]
            pub const $name: Field = Field::new($path, $label);
        )*)*

        /// All fields, by their protobuf message.
        pub const ALL: &[(&str, &[Field])] = &[$((stringify!($message), &[$($name),*])),*];
    };
}

fields! {
    ServiceSpec {
        NAME: "name", "--name";
        LABEL: "labels", "--label";
        MODE: "mode", "--mode";
        REPLICAS: "replicated.replicas", "--replicas";
        PUBLISH: "ports", "--publish";
        ENDPOINT_MODE: "endpoint_mode", "--endpoint-mode";
        ROUTE: "routes.list", "--route";
        PRIORITY: "priority", "--priority";
        MIN_AVAILABLE: "min_available", "--min-available";
        AUTOSCALE: "autoscale", "--autoscale";
        AUTOSCALE_SCHEDULE: "autoscale.schedules", "--autoscale-schedule";
        FOLLOW_IMAGE: "image_updates", "--follow-image";
        JOB_DEADLINE: "job.deadline_ms", "--job-deadline";
        JOB_TTL: "job.ttl_ms", "--job-ttl";
        SCHEDULE: "schedule.cron", "--schedule";
        TIME_ZONE: "schedule.time_zone", "--time-zone";
        START_DEADLINE: "schedule.start_deadline_ms", "--start-deadline";
        CATCH_UP: "schedule.catch_up", "--catch-up";
        RUN_HISTORY: "schedule.history", "--run-history";
        UPDATE: "update", "--update-*";
        ROLLBACK: "rollback", "--rollback-*";
        UPDATE_DELAY: "update.delay_ms", "--update-delay";
        UPDATE_FAILURE_ACTION: "update.failure_action", "--update-failure-action";
        UPDATE_MONITOR: "update.monitor_ms", "--update-monitor";
        UPDATE_MAX_FAILURE_RATIO: "update.max_failure_ratio", "--update-max-failure-ratio";
        UPDATE_ORDER: "update.order", "--update-order";
        UPDATE_PROGRESS_DEADLINE: "update.progress_deadline_ms", "--update-progress-deadline";
        UPDATE_CANARY: "update.canary", "--update-canary";
        UPDATE_CANARY_WEIGHT: "update.canary_weight", "--update-canary-weight";
        UPDATE_CANARY_STEPS: "update.canary_steps", "--update-canary-steps";
        UPDATE_CANARY_INTERVAL: "update.canary_interval_ms", "--update-canary-interval";
        UPDATE_MAX_ERROR_RISE: "update.max_error_rise", "--update-max-error-rise";
        ROLLBACK_DELAY: "rollback.delay_ms", "--rollback-delay";
        ROLLBACK_FAILURE_ACTION: "rollback.failure_action", "--rollback-failure-action";
        ROLLBACK_MONITOR: "rollback.monitor_ms", "--rollback-monitor";
        ROLLBACK_MAX_FAILURE_RATIO: "rollback.max_failure_ratio", "--rollback-max-failure-ratio";
        ROLLBACK_ORDER: "rollback.order", "--rollback-order";
        ROLLBACK_PROGRESS_DEADLINE: "rollback.progress_deadline_ms", "--rollback-progress-deadline";
        ROLLBACK_CANARY: "rollback.canary", "--rollback-canary";
        ROLLBACK_CANARY_WEIGHT: "rollback.canary_weight", "--rollback-canary-weight";
        ROLLBACK_MAX_ERROR_RISE: "rollback.max_error_rise", "--rollback-max-error-rise";
        IMAGE: "task.container.image", "IMAGE";
        ENTRYPOINT: "task.container.entrypoint", "--entrypoint";
        ARG: "task.container.args", "ARG";
        ENV: "task.container.env", "--env";
        CONTAINER_LABEL: "task.container.labels", "--container-label";
        WORKDIR: "task.container.workdir", "--workdir";
        USER: "task.container.user", "--user";
        GROUP: "task.container.groups", "--group";
        HOSTNAME: "task.container.hostname", "--hostname";
        MOUNT: "task.container.mounts", "--mount";
        CAP_ADD: "task.container.cap_add", "--cap-add";
        CAP_DROP: "task.container.cap_drop", "--cap-drop";
        STOP_SIGNAL: "task.container.stop_signal", "--stop-signal";
        STOP_GRACE_PERIOD: "task.container.stop_grace_period_ms", "--stop-grace-period";
        HOST: "task.container.hosts", "--host";
        DNS: "task.container.dns.servers", "--dns";
        DNS_SEARCH: "task.container.dns.searches", "--dns-search";
        DNS_OPTION: "task.container.dns.options", "--dns-option";
        ULIMIT: "task.container.ulimits", "--ulimit";
        SYSCTL: "task.container.sysctls", "--sysctl";
        OOM_SCORE_ADJ: "task.container.oom_score_adj", "--oom-score-adj";
        HEALTH_CMD: "task.container.health", "--health-cmd";
        STARTUP_PROBE: "task.container.startup", "--startup-probe";
        READINESS_PROBE: "task.container.readiness", "--readiness-probe";
        SECRET: "task.container.secrets", "--secret";
        CONFIG: "task.container.configs", "--config";
        KERNEL: "task.container.kernel", "KernelOptions";
        POST_START: "task.container.post_start", "PostStart";
        PRE_STOP: "task.container.pre_stop", "PreStop";
        INIT: "task.container.init", "--init";
        PRIVILEGED: "task.container.confinement.privileged", "--privileged";
        DEVICE: "task.container.confinement.devices", "--device";
        DEVICE_CGROUP_RULE: "task.container.confinement.device_cgroup_rules", "--device-cgroup-rule";
        PID: "task.container.confinement.pid", "--pid";
        IPC: "task.container.confinement.ipc", "--ipc";
        UTS: "task.container.confinement.uts", "--uts";
        CGROUPNS: "task.container.confinement.cgroupns", "--cgroupns";
        USERNS: "task.container.confinement.userns", "--userns";
        SHM_SIZE: "task.container.confinement.shm_size_bytes", "--shm-size";
        SECURITY_OPT: "task.container.confinement.security_opts", "--security-opt";
        CGROUP_PARENT: "task.container.confinement.cgroup_parent", "--cgroup-parent";
        MAC_ADDRESS: "task.container.confinement.mac_address", "--mac-address";
        RUNTIME: "task.container.confinement.runtime", "--runtime";
        LIMIT_CPU: "task.limits.nano_cpus", "--limit-cpu";
        LIMIT_MEMORY: "task.limits.memory_bytes", "--limit-memory";
        LIMIT_PIDS: "task.limits.pids", "--limit-pids";
        MEMORY_SWAP: "task.limits.memory_swap_bytes", "--memory-swap";
        MEMORY_SWAPPINESS: "task.limits.memory_swappiness", "--memory-swappiness";
        RESERVE_CPU: "task.reservations.nano_cpus", "--reserve-cpu";
        RESERVE_MEMORY: "task.reservations.memory_bytes", "--reserve-memory";
        RESERVE_PIDS: "task.reservations.pids", "--reserve-pids";
        GENERIC_RESOURCE: "task.generic", "--generic-resource";
        NAMED_DEVICE: "task.devices", "--device";
        SHARED_DEVICE: "task.shared_devices", "SharedDevices";
        FOLLOWS: "task.follows", "Follows";
        BLKIO_WEIGHT: "task.io.weight", "--blkio-weight";
        IO_RATE: "task.io.rates", "--device-read-bps";
        RESTART_CONDITION: "task.restart.condition", "--restart-condition";
        RESTART_DELAY: "task.restart.delay_ms", "--restart-delay";
        RESTART_WINDOW: "task.restart.window_ms", "--restart-window";
        CONSTRAINT: "task.constraints", "--constraint";
        PLACEMENT_PREF: "task.preferences", "--placement-pref";
        PLATFORM: "task.platforms", "--platform";
        REPLICAS_MAX_PER_NODE: "task.max_replicas_per_node", "--replicas-max-per-node";
        AFFINITY: "task.affinities", "--affinity";
        ANTI_AFFINITY: "task.anti_affinities", "--anti-affinity";
        MAX_REPLICAS_PER: "task.max_replicas_per", "--max-replicas-per";
        TOLERATION: "task.tolerations", "--toleration";
        STRATEGY: "task.strategy", "--strategy";
        NETWORK: "task.attachments", "--network";
        NETWORK_MODE: "task.network", "--network";
        LOG_DRIVER: "task.log.driver", "--log-driver";
        LOG_OPT: "task.log.options", "--log-opt";
    }
    CreateContainerRequest {
        RM: "remove_when_ended", "--rm";
        RESTART: "options.restart", "--restart";
        LINK: "options.links", "--link";
        VOLUMES_FROM: "options.volumes_from", "--volumes-from";
        VOLUME_DRIVER: "options.volume_driver", "--volume-driver";
        DOMAINNAME: "options.domainname", "--domainname";
        EXPOSE: "options.exposed_ports", "--expose";
        PUBLISH_ALL: "options.publish_all", "--publish-all";
        CPU_SHARES: "options.cgroup.cpu_shares", "--cpu-shares";
        CPU_PERIOD: "options.cgroup.cpu_period_us", "--cpu-period";
        CPU_QUOTA: "options.cgroup.cpu_quota_us", "--cpu-quota";
        CPUSET_CPUS: "options.cgroup.cpuset_cpus", "--cpuset-cpus";
        CPUSET_MEMS: "options.cgroup.cpuset_mems", "--cpuset-mems";
        OOM_KILL_DISABLE: "options.cgroup.oom_kill_disable", "--oom-kill-disable";
        BLKIO_WEIGHT_DEVICE: "options.cgroup.device_weights", "--blkio-weight-device";
    }
    EndpointOptions {
        IP: "ipv4_address", "--ip";
        IP6: "ipv6_address", "--ip6";
    }
    NetworkSpec {
        DRIVER: "driver", "--driver";
        SUBNET: "pools.subnet", "--subnet";
        GATEWAY: "pools.gateway", "--gateway";
        IP_RANGE: "pools.range", "--ip-range";
        IPV6: "ipv6", "--ipv6";
        ATTACHABLE: "attachable", "--attachable";
        INTERNAL: "internal", "--internal";
        INGRESS: "ingress", "--ingress";
        OPT: "options", "--opt";
        OPT_MTU: "mtu", "--opt mtu";
        OPT_ENCRYPTED: "encrypted", "--opt encrypted";
    }
    PayloadSpec {
        TEMPLATE_DRIVER: "template_driver", "--template-driver";
    }
    NodeSpec {
        ROLE: "role", "--role";
        AVAILABILITY: "availability", "--availability";
        DRAIN_DEADLINE: "drain_deadline_ms", "--drain-deadline";
        TAINT_ADD: "taints.list", "--taint-add";
    }
    ClusterSpec {
        DISPATCHER_HEARTBEAT: "heartbeat_period_ms", "--dispatcher-heartbeat";
        CERT_EXPIRY: "cert_expiry_ms", "--cert-expiry";
        SNAPSHOT_INTERVAL: "snapshot_interval", "--snapshot-interval";
        DEFAULT_ADDR_POOL: "default_addr_pools", "--default-addr-pool";
        DEFAULT_ADDR_POOL_MASK_LENGTH: "default_addr_pool_mask_length", "--default-addr-pool-mask-length";
        EXTERNAL_CA: "external_cas.list", "--external-ca";
        ALLOW: "allowed", "--allow";
        AUDIT_SIZE: "audit_bytes", "--audit-size";
        BACKUP_INTERVAL: "backup_interval_ms", "--backup-interval";
        BACKUPS_KEPT: "backups_kept", "--backups-kept";
        REBOOT_WINDOW: "reboot_window", "--reboot-window";
        REPLACE_MANAGERS_AFTER: "replace_managers_after_ms", "--replace-managers-after";
        BUILD_CONSTRAINT: "build_constraints.list", "--build-constraint";
        DEFAULT_STRATEGY: "strategy", "--strategy";
        REBALANCE: "rebalance.mode", "--rebalance";
        REBALANCE_MOVES: "rebalance.moves", "--rebalance-moves";
        REBALANCE_MIN_UPTIME: "rebalance.min_uptime_ms", "--rebalance-min-uptime";
        REBALANCE_COOLDOWN: "rebalance.cooldown_ms", "--rebalance-cooldown";
        REBALANCE_SERVICE_COOLDOWN: "rebalance.service_cooldown_ms", "--rebalance-service-cooldown";
        DATA_PATH_PORT: "data_path.port", "--data-path-port";
        DATA_PATH_MTU: "data_path.mtu", "--data-path-mtu";
        WIREGUARD_PORT: "data_path.wireguard_port", "--wireguard-port";
        EDGE_CONSTRAINT: "edge.constraints", "--edge-constraint";
        SHARED_HOST: "edge.shared_hosts", "--shared-host";
        PROXY_PROTOCOL: "edge.proxy_protocol", "--proxy-protocol";
        TRUSTED_PROXY: "edge.trusted_proxies", "--trusted-proxy";
        ACME_DIRECTORY: "edge.acme.directory", "--acme-directory";
        ACME_EMAIL: "edge.acme.email", "--acme-email";
        ACME_CA: "edge.acme.ca_pem", "--acme-ca";
        ACME_ACCEPT_TERMS: "edge.acme.accepted_directory", "--acme-accept-terms";
        ACME_EAB_ID: "edge.acme.eab_id", "--acme-eab-id";
        ACME_EAB_SECRET: "edge.acme.eab_from", "--acme-eab-secret";
    }
}
