# Three nodes on one machine, without TLS. The ports are published on loopback only.
# See docs/operations/containers.md.
name: kvorum

x-node: &node
  build:
    context: ../..
    dockerfile: deploy/Dockerfile
  command:
    - start
    - --cluster=/etc/kvorum/cluster.json
    - --listen=0.0.0.0:7401
    - --join-token-file=/var/lib/kvorum/join-token
    - --insecure
  configs:
    - source: cluster
      target: /etc/kvorum/cluster.json
  read_only: true
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  mem_limit: 1g
  ulimits:
    nofile: 65536
  restart: unless-stopped
  stop_grace_period: 15s
  healthcheck:
    # The script has no spaces, because podman 4 splits the arguments of a check at them.
    test:
      - CMD
      - node
      - --eval
      - "fetch('http://127.0.0.1:7401/readyz').then((response)=>process.exit(response.ok?0:1))"
    interval: 5s
    timeout: 5s
    start_period: 60s

services:
  n1:
    <<: *node
    environment: { KVORUM_NODE: n1 }
    ports: ['127.0.0.1:7401:7401']
    volumes: ['n1:/var/lib/kvorum']
  n2:
    <<: *node
    environment: { KVORUM_NODE: n2 }
    ports: ['127.0.0.1:7402:7401']
    volumes: ['n2:/var/lib/kvorum']
  n3:
    <<: *node
    environment: { KVORUM_NODE: n3 }
    ports: ['127.0.0.1:7403:7401']
    volumes: ['n3:/var/lib/kvorum']

configs:
  cluster:
    file: ./cluster.json

volumes:
  n1:
  n2:
  n3:
