# The number of members: 3, 5 or 7. To change it later, see docs/operations/kubernetes.md.
replicas: 3
# Upgrade although the cluster tolerates no failure, cannot be reached, or has members beyond `replicas`.
skipUpgradeCheck: false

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
  # More names and addresses in the node certificates that cert-manager issues: the name of an ingress, or localhost
  # and 127.0.0.1 for a forwarded port.
  extraDnsNames: []
  extraIpAddresses: []
  # The trusted CAs, instead of ca.crt in each secret: a ConfigMap or a Secret, such as one from trust-manager.
  # While it holds both the old and the new CA, the issuer can change its key without splitting the cluster.
  caBundle:
    configMap: ''
    secret: ''
    key: ca.crt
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
  # A node needs 6 times its live data plus 2 GiB (docs/operations/capacity.md). The file system takes up to a tenth
  # of the volume, so 20Gi holds about 2.7 GiB of keys and values.
  size: 20Gi
  # Default: the cluster's default storage class.
  storageClass: ''

# Creates the cluster from a backup, once. See docs/operations/kubernetes.md.
restore:
  # The entry of extraVolumes or extraVolumeClaimTemplates that holds the backup. Every pod mounts it.
  volume: ''
  # The path of the backup in that volume or, with --time or --revision in extraArgs, of a directory of backups.
  file: ''
  # For an encrypted backup: a secret whose key `identity` holds the age private key.
  identitySecret: ''
  # Accept a salvaged backup, which is incomplete.
  acceptDataLoss: false
  # More options of `kvorum backup restore`, such as --time=2026-01-31T14:06:00Z or --short-revisions.
  extraArgs: []
  # Change this to restore the same file into a release of the same name again.
  id: ''

# A CronJob that uploads encrypted backups with rclone. See docs/operations/offsite.md.
offsite:
  enabled: false
  # For a longer schedule, set settings.history.keepMs to more than the time between two runs.
  schedule: '0 * * * *'
  # A job that takes longer fails.
  deadlineSeconds: 3000
  # The directory, as remote:path with a remote of rclone.conf.
  remote: ''
  # The number of this cluster's copies to keep there.
  keep: 48
  # The age public keys to encrypt to. Default: settings.backup.recipients.
  recipients: []
  # A secret with the key `rclone.conf`. It is mounted at /etc/kvorum/rclone, with any other keys that it has.
  rcloneSecret: ''
  # The image from which rclone and the public CAs are copied. As in rclone's own image, it must have `cp`, a static
  # /usr/local/bin/rclone and /etc/ssl/certs/ca-certificates.crt.
  rcloneImage: rclone/rclone:1.73.3
  # The secret with the job's user certificate. Default: <name>-client-tls.
  tlsSecret: ''
  # With access control but no certificate: a secret whose key `token` holds an access token.
  tokenSecret: ''
  # For stores that authenticate a pod by its service account.
  serviceAccountName: ''
  # Options of `kvorum backup save`, such as --rate-limit=20MB.
  extraArgs: []
  # Further variables, such as RCLONE_BWLIMIT. The job does not get the members' extraEnv.
  extraEnv: []
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
    limits:
      memory: 512Mi

# Starts the cluster closed. The file is applied once, when the cluster is founded or restored.
initialAccess:
  # A secret whose key `access.yaml` holds the users, roles and token hashes. With TLS, list the user of the client
  # secret too: joins and the upgrade check connect as that user.
  secretName: ''

# The priorities for leadership by pod number, 0 to 1000. [1, 2] prefers pod 1, then pod 0.
leaderPriorities: []

# A NetworkPolicy that admits only the chart's own pods and these clients to the API.
networkPolicy:
  enabled: false
  # Entries of an ingress rule's `from`, such as { podSelector: { matchLabels: { app: orders } } }. Prometheus is a client too.
  clients: []

# A PodMonitor for the Prometheus Operator.
podMonitor:
  enabled: false
  # The labels by which your Prometheus selects monitors.
  labels: {}
  interval: 15s
  # The secret with the scraper's user certificate. Default: <name>-client-tls.
  tlsSecret: ''
  # With access control but no certificate: a secret whose key `token` holds an access token.
  tokenSecret: ''

# These suit a light load. For 100 clients or more, take the cores and the memory from the table at the top of
# docs/operations/capacity.md.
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
# How the members are spread over zones (docs/operations/placement.md): "preferred", "required" or "none".
zoneSpread: preferred
# Replaces the constraint that zoneSpread creates.
topologySpreadConstraints: []
priorityClassName: ''
podAnnotations: {}
podLabels: {}
# Where the platform assigns uids, as OpenShift does, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  # Otherwise each mount would make the data files accessible to the group.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
