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
replicas: 3
# How many of them form the cluster; the others join it. Never change this after the installation.
founders: 3

# Broker configuration keys. The chart sets the node ID, listeners, voters and data directory.
config:
  group.initial.rebalance.delay.ms: 3000
# A Secret whose entries become environment variables, for KAFKA_... keys that hold passwords.
configSecret: ""

tls:
  # A Secret with tls.crt, tls.key and ca.crt. It enables TLS for clients and mTLS between nodes.
  secret: ""
  # An entry of that Secret with both key and certificate, such as cert-manager's tls-combined.pem.
  # Unlike tls.crt and tls.key, it is reloaded without a restart.
  keystore: ""

sasl:
  # Such as SCRAM-SHA-512. Define the first user in configSecret.
  mechanisms: []
# A Secret with a client.properties, with which the pods connect to each other's client ports.
# Required if clients must authenticate.
clientSecret: ""

http:
  # A Secret with a `token` for the whole HTTP port, and optionally a `metrics-token` for
  # Prometheus. Generated if empty.
  tokenSecret: ""

# NetworkPolicy peers that may reach the client and HTTP ports. Empty admits everybody.
allowedClients: []

# How long a terminating pod waits until it can stop without making a partition unavailable.
safeStopSeconds: 300

storage:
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
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
podAnnotations: {}
clusterDomain: cluster.local
