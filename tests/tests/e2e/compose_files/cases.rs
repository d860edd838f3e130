//! The files, and what happens to each.

/// A file of the reader's tests, and what happens to it here. The stack has its name.
pub struct Case {
    pub name: &'static str,
    /// Its services, and how many tasks each has.
    pub runs: &'static str,
    /// Ports at which it answers on every node.
    pub answers: &'static [u16],
    /// A file over it with what has to differ on this machine.
    pub here: &'static str,
    /// A further file over it that changes something.
    pub over: &'static str,
    /// What the deployment says that it changes.
    pub changes: &'static [&'static str],
    /// The services whose tasks are replaced.
    pub replaced: &'static [&'static str],
}

/// Files that are deployed at the same time, one group after the other.
pub const ROUNDS: [&[Case]; 2] = [
    &[
        Case {
            name: "django",
            runs: "beat 1/1, db 1/1, migrate 0/1, redis 1/1, web 1/1, worker 2/2",
            answers: &[18000],
            here: "",
            over: "services: {worker: {environment: {DEBUG: 1}}}",
            changes: &["Updating service django_worker"],
            replaced: &["worker"],
        },
        Case {
            name: "queue",
            runs: "consumer 3/3, producer 1/1, rabbitmq 1/1",
            answers: &[],
            here: "",
            over: "services: {producer: {command: [produce, --rate, '20']}}",
            changes: &["Updating service queue_producer"],
            replaced: &["producer"],
        },
        Case {
            name: "site",
            runs: "proxy 1/1, site 2/2",
            answers: &[18080],
            here: "",
            over: "configs: {caddyfile: {file: ./site/index.html}}",
            changes: &["Updating config site_caddyfile", "Updating service site_proxy"],
            replaced: &["proxy"],
        },
        // Its variable is changed too.
        Case {
            name: "vault",
            runs: "api 1/1, db 1/1",
            answers: &[18300],
            here: "",
            over: "services: {api: {labels: {changed: 'yes'}}}",
            changes: &["Updating secret vault_api_token", "Updating service vault_api"],
            replaced: &["api"],
        },
        Case {
            name: "suite",
            runs: "collector 1/1, gateway 1/1, orders 2/2",
            answers: &[18100],
            here: "",
            over: "services: {gateway: {ports: ['18102:8080']}, orders: {user: '1001'}}",
            changes: &["Updating service suite_gateway", "Updating service suite_orders"],
            replaced: &["orders"],
        },
        Case {
            name: "swarm",
            runs: "agent 2/2, front 3/3, resolver 1/1",
            answers: &[18200],
            here: "",
            over: "services: {front: {deploy: {replicas: 2, labels: {com.example.tier: '2'}}}}",
            changes: &["Updating service swarm_front"],
            replaced: &[],
        },
        Case {
            name: "nextcloud",
            runs: "app 1/1, cron 1/1, db 1/1, redis 1/1",
            answers: &[],
            here: "",
            over: "services: {app: {environment: {PHP_MEMORY_LIMIT: 1G}}}",
            changes: &["Updating service nextcloud_app"],
            replaced: &["app"],
        },
        Case {
            name: "rails",
            runs: "db 1/1, redis 1/1, sidekiq 1/1, web 1/1",
            answers: &[],
            // Its check looks for the title that the program gives itself.
            here: "services: {sidekiq: {command: bundle exec sidekiq 6.5}}",
            over: "services: {redis: {command: [redis-server, --appendonly, 'yes']}}",
            changes: &["Updating service rails_redis"],
            replaced: &["redis"],
        },
    ],
    &[
        Case {
            name: "voting-app",
            runs: "db 1/1, redis 1/1, result 1/1, vote 2/2, worker 1/1",
            answers: &[8080, 8081],
            here: "",
            over: "services: {vote: {environment: {OPTION_A: tea, OPTION_B: coffee}}}",
            changes: &["Updating service voting-app_vote"],
            replaced: &["vote"],
        },
        Case {
            name: "wordpress",
            runs: "db 1/1, wordpress 1/1",
            answers: &[18400],
            here: "services: {wordpress: {ports: !override ['18400:80']}}",
            over: "services: {db: {image: 'mysql:8.4'}}",
            changes: &["Updating service wordpress_db"],
            replaced: &["db"],
        },
        Case {
            name: "elk",
            runs: "elasticsearch 1/1, kibana 1/1, logstash 1/1",
            answers: &[],
            // More than there is here takes CAP_SYS_RESOURCE, which a machine for tests may lack.
            here: "services: {elasticsearch: {ulimits: !override {memlock: 65536}}}",
            over: "configs: {logstash_pipeline: {content: 'input { stdin { } }'}}",
            changes: &["Updating config elk_logstash_pipeline", "Updating service elk_logstash"],
            replaced: &["logstash"],
        },
        Case {
            name: "stream",
            runs: "kafka 1/1, ui 1/1, zookeeper 1/1",
            answers: &[8180],
            here: "services: {kafka: {ulimits: !override {nofile: 1024}}}",
            over: "services: {ui: {scale: 2}}",
            changes: &["Updating service stream_ui"],
            replaced: &[],
        },
        Case {
            name: "monitoring",
            runs: "cadvisor 2/2, grafana 1/1, node-exporter 2/2, prometheus 1/1",
            answers: &[3000, 8082],
            here: "",
            over: "services: {prometheus: {deploy: {labels: {traefik.enable: 'false'}}}, grafana: {cpus: 0.5}}",
            changes: &["Updating service monitoring_grafana", "Updating service monitoring_prometheus"],
            replaced: &["grafana"],
        },
        Case {
            name: "include",
            runs: "database 1/1, exporter 1/1, web 1/1",
            answers: &[80],
            here: "",
            over: "services: {exporter: !reset null}",
            changes: &["Removing service include_exporter"],
            replaced: &[],
        },
    ],
];
