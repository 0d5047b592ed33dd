# The values of the Quorate chart. docs/operations/kubernetes.md explains the procedures.

image:
  # Build the image and push it to your own registry.
  repository: quorate
  # Defaults to the chart's appVersion.
  tag: ''
  # Use Always if you push new images under one tag.
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

# The number of pods. Remove the members with the highest numbers before you lower it.
replicas: 3
# The number of members that bootstrap the cluster: 3, 5, or 1 for development. It can never change.
initialMembers: 3

# The secret that authenticates nodes to each other. By default, it is generated once and kept.
# Tools that render the chart without access to the cluster, such as Argo CD, need existingSecret.
peerSecret:
  # A Secret with the key peer-secret.
  existingSecret: ''
  # The secret itself, instead of a generated one.
  value: ''

# Neither value can change after the installation.
storage:
  # The size of each pod's volume.
  size: 10Gi
  # Defaults to the cluster's default class.
  className: ''

# The limit allows 768Mi each for main and three stores.
resources:
  requests:
    cpu: 250m
    memory: 768Mi
  limits:
    memory: 3Gi

# The client ports of the stores, as shown by quorate store list.
storePorts: [7800, 7900, 8000]

# The Service that clients connect to.
service:
  type: ClusterIP
  annotations: {}

tls:
  # Enables HTTPS. A Secret with tls.crt, tls.key and ca.crt, as cert-manager writes it. The certificate must cover
  # *.NAME-nodes.NAMESPACE.svc and the names by which clients call the Service.
  existingSecret: ''
  # Use accept, which also serves plain HTTP, while you migrate a running cluster.
  mode: require
  # Requires client certificates from the CA in ca.crt. The CLI in the pods presents tls.crt.
  clientCertificates: false

# Gives full access to anyone who can reach the pods, unless accounts are enforced. The chart does not render
# without this value, accounts.enabled or required client certificates.
openAccess: false

accounts:
  # Creates an admin and enforces accounts, unless the cluster has accounts already. In a running cluster, clients
  # without a token are then rejected. By default, the admin token is generated once and kept.
  enabled: false
  # A Secret with the key admin-token.
  existingSecret: ''

# Lets pods, CI jobs and people log in with a JWT. After each change, run quorate doctor.
jwt:
  # The content of --jwt-issuers-file. The chart provides the files token and ca.crt for the API server's keys.
  issuers: []
  # The key sets and CAs that the issuers name, by file name.
  files: {}

# Scheduled backups go to a bucket or to a volume. Give each release its own destination.
backup:
  # s3://BUCKET/PREFIX
  bucket: ''
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. For a role, use serviceAccount instead.
  credentialsSecret: ''
  # A PersistentVolumeClaim that all pods can write to.
  existingClaim: ''
  # Encrypts backups. A Secret with the key backup-key.
  keySecret: ''

# The identity of the pods, such as for a role that may write backups. By default, they use the namespace's account.
serviceAccount:
  # Creates the account.
  create: false
  # The account to create or to use. With create, it defaults to the name of the StatefulSet.
  name: ''
  # With create. For a role on EKS, set eks.amazonaws.com/role-arn.
  annotations: {}

# Further settings of quorate serve, such as { cache-size: 256MiB, backup-region: eu-central-1 }.
# The pods listen on IPv6 and IPv4. For IPv4 only, set listen to 0.0.0.0:7700 and peer-listen to 0.0.0.0:7701.
settings: {}

# How long a terminating pod keeps serving while it is removed from the Service.
shutdownDelaySeconds: 5
# The path of the readiness probe. By default, pods with full disks stay in the Service, and serve reads and
# keep-alives. With /readyz?stores, they leave it.
readinessPath: /health?exclude=NOSPACE&stores

networkPolicy:
  # Closes the peer ports to other pods, and the client ports to all but these clients.
  enabled: false
  # NetworkPolicy peers, which must include Prometheus. The default allows the release's namespace.
  clients:
    - podSelector: {}

# Resources for the Prometheus Operator.
prometheus:
  # Creates a PodMonitor that scrapes main and all stores on every pod.
  podMonitor: false
  # The alerts cover every Quorate cluster that Prometheus scrapes, so enable them in one release only.
  rules: false
  # The labels by which Prometheus selects these resources.
  labels: {}
  # Required with accounts. A Secret whose key token has the metrics permission in main.
  tokenSecret: ''

# Restricts the pods to Kubernetes nodes with these labels.
nodeSelector: {}
# The taints that the pods tolerate.
tolerations: []
# Affinity rules of the pods, in addition to spread.
affinity: {}
# A high priority protects the pods from preemption.
priorityClassName: ''
spread:
  # The pods are spread over these topologies.
  topologyKeys: [kubernetes.io/hostname, topology.kubernetes.io/zone]
  # DoNotSchedule makes an even spread a requirement. Pods then run only on machines with all labels in topologyKeys.
  whenUnsatisfiable: ScheduleAnyway
  # With DoNotSchedule, no zone gets a second pod until this many zones have machines. Use 3 to survive a zone's loss.
  minZones: 1
zones:
  # Takes each node's zone from its pod's label topology.kubernetes.io/zone, which Kubernetes sets from version 1.35.
  # A zone in settings or extraEnv takes precedence.
  enabled: false

# Added to every pod.
podAnnotations: {}
# Added to every pod, including that of the check before an upgrade.
podLabels: {}
# The default runs as the image's unprivileged user.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
# Further environment variables of the container, each with name and value or valueFrom.
extraEnv: []
# Further containers of each pod.
extraContainers: []
# Further volumes of each pod.
extraVolumes: []
# Where the container mounts extraVolumes.
extraVolumeMounts: []
