# Most values have a spelling that the daemon normalizes.
- hosts: localhost
  gather_facts: false
  tasks:
    - community.docker.docker_network:
        name: front
        state: "{{ state }}"
        driver_options: {com.docker.network.driver.mtu: 1400}
        ipam_config: [{subnet: 10.77.0.0/24}]
    - community.docker.docker_volume:
        name: data
        state: "{{ state }}"
        labels: {tier: db}
    - community.docker.docker_container:
        name: app
        state: "{{ 'started' if state == 'present' else state }}"
        image: test:1
        command: [sleep, "1000000"]
        stop_signal: "9"
        runtime: runc
        capabilities: [net_admin]
        env: {B: "2", A: "1"}
        memory: 64M
        log_driver: json-file
        log_options: {max-size: 5m}
        healthcheck: {test: "true", interval: 1m}
        networks: [{name: front, aliases: [www]}]
        published_ports: ["127.0.0.1:8080:80"]
        restart_policy: unless-stopped
        ulimits: ["nofile:512:1024"]
        volumes: ["/tmp:/host:ro"]
    - community.docker.docker_swarm_service:
        name: web
        state: "{{ state }}"
        image: test:1
        replicas: 0
        stop_signal: "9"
        cap_add: [NET_ADMIN]
        env: {B: "2", A: "1"}
        hosts: {db: 10.0.0.5}
        logging: {driver: json-file, options: {max-size: 5m}}
        mounts: [{type: bind, source: /tmp, target: /host, propagation: rprivate}]
        placement: {constraints: ["node.role == manager"]}
        publish: [{published_port: 8081, target_port: 80}]
        update_config: {parallelism: 2, order: start-first}
