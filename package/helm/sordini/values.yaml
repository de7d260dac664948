# See docs/kubernetes.md.

image:
  # Required: where you have pushed the image that the Containerfile builds.
  repository: ""
  # The default is the chart's appVersion. Quote it: YAML reads 1.10 as the number 1.1.
  tag: ""
  # Such as sha256:0123...; it pins the image whatever the tag points to.
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The number of nodes. Their IDs are the pod ordinals, from 0. With 0, the cluster is stopped.
# If it is lowered otherwise, the Jobs decommission the last nodes, and delete their volumes.
replicas: 3
# How many of them form the cluster; the others join it. It cannot change after the installation,
# except from 1, which is a single broker and counts as 3 once there are more replicas.
founders: 3
# Without Jobs: the IDs of the nodes that you have decommissioned, so that `replicas` may drop them.
decommissioned: []

# Broker configuration keys. The chart sets the node ID, listeners, voters and data directory.
config:
  group.initial.rebalance.delay.ms: 3000
# A Secret whose entries become environment variables, for KAFKA_... keys that hold passwords.
configSecret: ""

tls:
  # A Secret with tls.crt, tls.key and ca.crt. It enables TLS for clients and mTLS between nodes.
  secret: ""
  # An entry of that Secret with both key and certificate, such as cert-manager's tls-combined.pem.
  # It replaces tls.crt and tls.key.
  keystore: ""

sasl:
  # Such as SCRAM-SHA-512. Define the first user in adminSecret, or in configSecret.
  mechanisms: []
  # A Secret with the `password` of the super user `admin`, without quotes or backslashes. It
  # replaces the client listener's JAAS entries in configSecret.
  adminSecret: ""
# A Secret with a super user's client.properties, for the Jobs, the schema registry and commands in
# the pods. By default they log in as `admin`, or with the nodes' certificate if one is required.
clientSecret: ""

# Each upgrade creates and updates these. Removing an entry deletes nothing.
# NAME: {partitions: 6, replicas: 3, configs: {retention.ms: 86400000}}
topics: {}
# SCRAM users. NAME: {secret: SECRET, key: password}
users: {}
# - {principal: "User:alice", operations: [read], kind: topic, name: orders}
# Optional fields: `prefix: true`, `deny: true` and `host`. The kind `cluster` needs no name.
acls: []
# - {entity: {user: alice}, quotas: {producer_byte_rate: 1048576}}
quotas: []

# A listener for clients outside Kubernetes, with the same TLS and SASL as the internal one. There
# is a Service for bootstrapping, and one for each pod.
external:
  # NodePort or LoadBalancer.
  type: ""
  # The advertised host, such as kafka-{id}.example.com, where {id} is the node ID. The default is
  # the load balancer's address, or the machine's primary one.
  host: ""
  # With NodePort, advertise the machine's ExternalIP, ExternalDNS, ... This needs a ClusterRole.
  addressType: ""
  # The node port for bootstrapping; node N gets this + 1 + N. With 0, Kubernetes picks them.
  nodePort: 0
  # A Secret with another tls.crt and tls.key for this listener, such as a public CA's.
  tlsSecret: ""
  # Of the Services. In a value, {id} is the node ID, or `bootstrap`.
  annotations: {}
  # More fields of their spec, such as loadBalancerSourceRanges or externalTrafficPolicy.
  serviceSpec: {}

# The machines' label that becomes broker.rack, such as topology.kubernetes.io/zone. It also spreads
# the pods, and enables fetching from followers. This needs a ClusterRole.
rackLabel: ""

# For the Prometheus Operator.
monitoring:
  # It needs the `metrics-token`, and Prometheus in allowedClients if that is set.
  serviceMonitor: false
  # The alerts cover all clusters that a Prometheus scrapes, so enable them for one.
  rules: false
  # The labels by which Prometheus selects both.
  labels: {}

http:
  # HTTPS, with the certificate of tls.secret.
  tls: false
  # A Secret with a `token` for the whole HTTP port, and optionally a `metrics-token` for
  # Prometheus. Generated if empty.
  tokenSecret: ""

# NetworkPolicy peers that may reach the client and HTTP ports. Empty admits everybody.
# It does not restrict the external listener, which every pod can reach too.
allowedClients: []

# How long a terminating pod waits until it can stop without making a partition unavailable.
safeStopSeconds: 300

storage:
  # It can grow if the class allows volume expansion.
  size: 20Gi
  # The default is the cluster's default class.
  className: ""

tieredStorage:
  # s3://BUCKET/PREFIX, az://CONTAINER/PREFIX or gs://BUCKET/PREFIX. It enables tiered storage;
  # see docs/object-store.md.
  url: ""
  # Only for S3.
  region: ""
  # Only for Azure: the storage account.
  account: ""
  # Of a compatible or private server. With http://, records travel unencrypted.
  endpoint: ""
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, AZURE_STORAGE_KEY,
  # AZURE_STORAGE_SAS_TOKEN or GOOGLE_SERVICE_ACCOUNT_KEY. A role or workload identity needs none.
  credentialsSecret: ""
  # A Secret with the ca.crt of the endpoint, if no public CA has signed its certificate.
  caSecret: ""

# An existing ServiceAccount, such as one with a role for the bucket.
serviceAccountName: ""

resources:
  requests: {cpu: 500m, memory: 1Gi}

# `required` puts every node on another machine; `preferred` also schedules on a small cluster.
antiAffinity: required
# A podAntiAffinity here replaces that.
affinity: {}
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ""
clusterDomain: cluster.local

commonLabels: {}
podLabels: {}
podAnnotations: {}
serviceAnnotations: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# These override single fields of the defaults: user and groups 1000, at the restricted level.
podSecurityContext: {}
containerSecurityContext: {}
# Leaves the user and groups to the platform, as OpenShift requires.
platformAssignsUser: false

# The Jobs that check and complete each upgrade. They need a Role, and access to the API server.
jobs:
  # With `auto`, `helm install` enables them, an upgrade keeps what the release has, and
  # `helm template` omits them. Topics, users, ACLs and quotas enable them too.
  enabled: auto
  # The default is a small request, with the nodes' limits.
  resources: {}
  # They override those that turn off the sidecars of Istio, Kuma, Linkerd and Consul. A mesh that
  # requires mTLS must inject a native sidecar, which ends with the Job.
  podLabels: {}
  podAnnotations: {}

# Refuse unknown values, instead of warning.
strictValues: false
