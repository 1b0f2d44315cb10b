# The image that scripts/package prepares, in a registry that the cluster can reach.
image: apus
imagePullSecrets: []

# Every pod is a broker.
replicas: 3
# The first pods are also controllers: 1, 3 or 5. It cannot change after the installation.
controllers: 3

# Further lines of server.properties. They override the chart's, but super.users and config.providers add to them.
settings: {}

auth:
  # Clients log in with SCRAM, nodes with PLAIN, and ACLs are enforced.
  enabled: true
  # A Secret with the keys admin-password and node-password. If empty, the chart generates one.
  secret: ""

tls:
  # Whether all ports but the metrics' use TLS. If it is not set, they do with auth or with a Secret, but a release that
  # was installed with auth and without TLS stays as it is.
  enabled: null
  # A Secret with the keys tls-combined.pem (the certificate and its private key) and ca.crt. If empty, the chart generates one.
  secret: ""

# The nodes' service account, by which a cloud can give them a role for their bucket.
serviceAccount:
  # Whether the chart creates it. Otherwise it must exist.
  create: false
  # If empty, it is the release's name when the chart creates it, and otherwise the namespace's default.
  name: ""
  # Of the one that the chart creates, such as eks.amazonaws.com/role-arn.
  annotations: {}

# Tiered storage. The bucket itself is remote.storage.url in settings.
bucket:
  # A Secret whose keys become variables of the nodes, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  secret: ""
  # Further variables by name, such as AWS_REGION or AWS_USE_FIPS_ENDPOINT.
  variables: {}

# gatewayd: a schema registry on port 8081, and records over HTTP on 8082.
gateway:
  # 0 leaves it out.
  replicas: 0
  # With auth: its own user, and a Secret with that user's password under the key password. If empty, it is admin.
  user: ""
  secret: ""
  # Whether it also serves SQL on port 8088, and runs the persistent queries.
  sql: false
  # Whether it also serves Kafka Connect's routes on port 8083, and runs the connectors.
  connect: false
  # With connect: a Secret whose entry key encrypts the connectors' secrets, as connect.encryption.key. If empty, the chart generates one.
  keySecret: ""
  # Further settings, by name.
  settings: {}
  resources:
    requests:
      cpu: 100m
      memory: 128Mi
    limits:
      memory: 512Mi

storage:
  size: 20Gi
  # If empty, the cluster's default.
  className: ""

# Whether a pod waits rather than put too many nodes on one machine. That takes three machines, unless controllers is 1.
separateMachines: true
# The node label that pods are spread over, and the pod label that becomes broker.rack.
zoneLabel: topology.kubernetes.io/zone
clusterDomain: cluster.local

resources:
  requests:
    cpu: 250m
    memory: 1Gi
  limits:
    memory: 1Gi
podAnnotations: {}
nodeSelector: {}
tolerations: []
