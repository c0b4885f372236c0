# The number of members: 3, 5 or 7. To change it later, see docs/operations/kubernetes.md.
replicas: 3

image:
  # The image that you built from deploy/Dockerfile and pushed.
  repository: kvorum
  # Default: the chart's appVersion.
  tag: ''
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The name of the StatefulSet, and the prefix of all other names. Default: <release>-kvorum, or the name of the
# release if it contains "kvorum". It must not change after the installation.
fullnameOverride: ''
# The cluster name in certificates. Default: the name of the StatefulSet.
clusterName: ''
clusterDomain: cluster.local
# Listen on IPv6 as well as IPv4. Needed where pods have IPv6 addresses.
ipv6: false

ports:
  # Peers, clients, HTTP, the etcd API and /metrics.
  api: 7401
  # /livez and /readyz, without TLS.
  health: 7411

tls:
  # Mutual TLS. Each pod needs the secret <pod>-tls, and all share <name>-client-tls, which holds a user's
  # certificate. Each secret has ca.crt, tls.crt and tls.key.
  enabled: true
  # With a name, the chart has cert-manager issue those secrets. The issuer must provide ca.crt.
  issuerRef:
    name: ''
    kind: Issuer
    group: cert-manager.io
  # The user in the client certificate that cert-manager issues.
  user: admin
  # "none" admits clients without a certificate.
  clients: required
  # The deny list: identities and fingerprints. A change needs no restart.
  denied: []
# Must be true if TLS or client certificates are off. Anyone who can reach a pod then has full access, unless
# access control is on.
insecure: false

persistence:
  size: 20Gi
  # Default: the cluster's default storage class.
  storageClass: ''

resources:
  requests:
    cpu: 500m
    memory: 1Gi
  limits:
    memory: 1Gi

# Further fields of the cluster file (docs/reference/settings.md), such as raft: { heartbeatIntervalMs: 50 }.
settings: {}
logLevel: info
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
# Further volumes of each pod, such as one for backups. Mount them with extraVolumeMounts.
extraVolumeClaimTemplates: []

# "required" never puts two members on one machine. "preferred" suits a test cluster with fewer machines.
antiAffinity: required
# Replaces the affinity that antiAffinity creates.
affinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ''
podAnnotations: {}
podLabels: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  # Otherwise each mount would make the data files accessible to the group.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
