# The number of nodes. A cluster needs three to tolerate a failure. Before you lower the number, remove the last
# nodes with RING LEAVE, as docs/containers.md describes.
replicaCount: 3
# Helm refuses to remove pods that are still ready, because they still hold data. This option disables the check.
forceScaleDown: false

# The name of the StatefulSet and the Service. By default it is derived from the release name.
fullnameOverride: ""
clusterDomain: cluster.local

image:
  # No image is published. Build conf/Dockerfile, and push it to your own registry.
  repository: registry.invalid/kindred
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

auth:
  # A Secret with the keys `password` and `cluster-secret`. By default the chart generates one, once. Under
  # `helm template`, as Argo CD runs it, a Job does so inside the cluster.
  existingSecret: ""

tls:
  # A Secret with the keys tls.crt, tls.key and ca.crt. If it is set, clients and nodes must use TLS. The certificate
  # must be valid for both server and client authentication.
  existingSecret: ""
  # Whether clients must present a certificate.
  authClients: false
  # Whether the nodes accept only TLS from each other (required), or also nodes without it (optional). With auto, it is
  # optional while Helm finds pods without TLS, and otherwise required. `helm template` finds no pods, so set optional
  # yourself while it turns TLS on. See docs/containers.md.
  peers: auto

# Additional lines for kindred.conf. A change restarts the nodes one at a time.
config: ""

# A node derives its memory budget from the memory limit, and its number of workers from the CPU limit.
resources:
  requests:
    cpu: 1
    memory: 2Gi
  limits:
    cpu: 2
    memory: 2Gi

# Each node's data volume. Kubernetes does not allow these values to change after the installation.
persistence:
  size: 20Gi
  storageClass: ""

backup:
  # Without existingClaim, this option adds a volume to each node and cannot change after the installation.
  enabled: true
  # Use 0 to take backups only with RING BACKUP.
  intervalSeconds: 86400
  keep: 7
  # A ReadWriteMany claim that all nodes share. By default each node keeps its part of a backup on its own volume.
  existingClaim: ""
  size: 40Gi
  storageClass: ""

service:
  type: ClusterIP
  port: 6379
  annotations: {}

networkPolicy:
  # The policy admits only Kindred's own pods to the peer port.
  enabled: true
  # The NetworkPolicy peers that may reach the client and admin ports. An empty list admits everyone.
  allowFrom: []

serviceMonitor:
  # This option needs the Prometheus Operator.
  enabled: false
  # A Secret with the keys `username` and `password`, for a user who may run INFO. With tls.authClients, it also needs
  # a client certificate in tls.crt and tls.key.
  existingSecret: ""
  # With TLS, the name that Prometheus expects in the nodes' certificate. The default is the full name of the Service.
  serverName: ""
  intervalSeconds: 15
  # The labels by which your Prometheus selects ServiceMonitors.
  labels: {}

# With OnDelete, a change reaches a pod only when you delete the pod.
updateStrategy: RollingUpdate
# How long a node may take to open its data before Kubernetes restarts it.
startupTimeoutSeconds: 3600

shutdown:
  # How long a terminating pod waits for the Service to stop sending it new connections.
  delaySeconds: 3
  # How long it then waits until the cluster can spare it.
  drainTimeoutSeconds: 60
  # How long it may then take to finish its requests and flush its data.
  stopTimeoutSeconds: 120

podDisruptionBudget:
  enabled: true

# Whether the pods must (required) or should (preferred) run on different machines. Two pods on one machine can
# fail together, so use `preferred` only for trials. `affinity` replaces this rule.
antiAffinity: required
affinity: {}
# By default the scheduler prefers to spread the pods over zones.
topologySpreadConstraints: []
# The pod label that names a node's zone. Kubernetes 1.35 and later copy this one from the pod's machine. If the value
# is empty or a pod lacks the label, the chart sets no zone.
zoneLabel: topology.kubernetes.io/zone
nodeSelector: {}
tolerations: []
priorityClassName: ""
serviceAccountName: ""
podAnnotations: {}
podLabels: {}

# These settings meet the `restricted` Pod Security Standard.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# Arguments may refer to $(POD_NAME), $(POD_IP) and the variables in extraEnv.
extraArgs: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
# Additional containers, such as one that runs the upload script of docs/backup.md on the volume `backups`.
sidecars: []
