# `make manifests` writes README.md and values.schema.json from this file. A comment that starts with `--` describes a
# value, and one that starts with `@` adds to its schema.

image:
  # -- Registry and path of the images quorate-server and quorate-agent, such as `registry.example/infra`. Empty for
  # images that were imported on each node.
  # @ {pattern: "^([A-Za-z0-9\\[][A-Za-z0-9.:\\]-]*(/[a-z0-9._-]+)*/?)?$"}
  registry: ""
  # -- Tag of both images. Empty for the version of the chart.
  # @ {pattern: "^[A-Za-z0-9._-]*$"}
  tag: ""
  # -- When nodes pull the images.
  # @ {enum: [IfNotPresent, Always, Never]}
  pullPolicy: IfNotPresent
  # -- Secrets for the registry, such as `[{name: my-registry}]`.
  # @ {items: {type: object, required: [name]}}
  pullSecrets: []

# -- Name of this Kubernetes cluster. Clusters that share one Quorate need different names. Changing it later renames
# every node.
# @ {pattern: "^[A-Za-z0-9][A-Za-z0-9._-]*$"}
clusterName: kubernetes

server:
  # -- Number of replicas. With one, new pods wait while it restarts. Changing it needs `quoratectl member add` or
  # `member remove`.
  # @ {enum: [1, 3, 5]}
  replicas: 3
  # -- Never run two replicas on one node. Turn this off only to try Quorate on fewer than three nodes.
  spread: true
  # -- Let a network's `range` create its pool. Turn this off if tenants may write network definitions: a range then works
  # only if a pool has that network.
  # @ {type: [boolean, "null"]}
  rangesCreatePools: true
  # -- Listen on IPv6. Needed if that is the first address family of the pod network.
  ipv6: false
  # -- Run no replicas, and join those of another Quorate, such as `[quorate-0=10.0.0.10:30760, …]`. List all of them,
  # with their own names and IP addresses. See `docs/operate/clusters.md`.
  # @ {uniqueItems: true, items: {type: string}}
  external: []
  # -- Run replicas, jobs and controller on the network of their nodes. They then use ports 7600, 7601 and 7603 there.
  # @ {type: [boolean, "null"]}
  hostNetwork: false
  # -- One address of the service network for each replica. With them, replicas and jobs need no DNS. Kubernetes cannot
  # change the address of an existing Service.
  # @ {uniqueItems: true, items: {type: string, pattern: "^[0-9A-Fa-f]*[.:][0-9A-Fa-f:.]+$"}}
  clusterIPs: []
  expose:
    # -- Give each replica a Service of this type, `quorate-N-external`, for callers outside the cluster.
    # @ {type: [string, "null"], enum: [None, NodePort, LoadBalancer]}
    type: None
    # -- Their `externalTrafficPolicy`. With `Local`, replicas see the callers' addresses, but a node port works only on
    # the node of its replica.
    # @ {type: [string, "null"], enum: [Cluster, Local]}
    trafficPolicy: Cluster
    # -- Networks that may use the load balancers. Empty for all.
    # @ {items: {type: string}}
    sourceRanges: []
    # -- Annotations of all these Services.
    annotations: {}
    # -- Settings of each one, in the order of the replicas, such as `[{nodePort: 30760, annotations: {…}}, …]`.
    # @ {items: {type: object, additionalProperties: false, properties: {nodePort: {type: integer, minimum: 1, maximum: 65535}, annotations: {type: object}}}}
    replicas: []
  storage:
    # -- Where replicas keep their data. `emptyDir` needs no StorageClass, but it needs the controller: a replica loses
    # its data with its pod. Cannot be changed later.
    # @ {type: [string, "null"], enum: [volumeClaim, emptyDir]}
    type: volumeClaim
    # -- StorageClass of the volumes; empty for the default one. Every allocation waits for this disk, and local disks
    # are the fastest. Cannot be changed later.
    className: ""
    # -- Size of each volume. Cannot be changed later.
    # @ {pattern: "^[0-9.]+[MGT]i?$"}
    size: 8Gi
  # -- How long a replica that is asked to stop goes on serving while the majority needs it.
  # @ {minimum: 0, maximum: 3600}
  stopWaitSeconds: 300
  # -- Enough for 5,000 nodes and 150,000 addresses; docs/operate/limits-and-figures.md has other sizes. Do not set a CPU
  # limit: the others would take a throttled leader for dead.
  # @ {additionalProperties: false, properties: {requests: {}, limits: {}}}
  resources:
    requests: { cpu: 250m, memory: 512Mi }
    limits: { memory: 2Gi }
  # -- Labels that a node must have to run replicas, jobs and controller.
  nodeSelector: {}
  # -- Tolerations of replicas, jobs and controller.
  tolerations: []
  # -- Annotations of the replicas' pods.
  podAnnotations: {}
  # -- More flags for quorate-server.
  # @ {items: {type: string}}
  extraArgs: []

nodes:
  # -- The Kubernetes distribution. It decides where nodes keep CNI plugins and the runtime's socket.
  layout: standard
  # -- Folder of the CNI plugins on the nodes, if it is not that of the layout.
  # @ {pattern: "^(/.+)?$"}
  cniBinDir: ""
  # -- The `cniDir` of Multus, if it is not `/var/lib/cni/multus`. Its cached results show the agents which pods have
  # addresses from whereabouts.
  # @ {type: [string, "null"], pattern: "^(/[^,]+)?$"}
  multusCniDir: ""
  # -- The kubelet's `--root-dir`, if it is not that of the layout. Used only with `dra.enabled`.
  # @ {type: [string, "null"], pattern: "^(/.+)?$"}
  kubeletDir: ""

agent:
  # -- Port for probes and metrics, on the loopback address of each node.
  # @ {minimum: 1, maximum: 65535}
  port: 7602
  # -- Resources of each agent.
  # @ {additionalProperties: false, properties: {requests: {}, limits: {}}}
  resources:
    requests: { cpu: 20m, memory: 32Mi }
    limits: { memory: 128Mi }
  # -- Annotations of the agents' pods.
  podAnnotations: {}
  # -- More flags for `quorate-agent run`.
  # @ {items: {type: string}}
  extraArgs: []
  # -- Remove the plugin from each node as soon as no pod there has an address. The step before `helm uninstall`.
  uninstall: false

dra:
  # -- Give addresses to the devices of DRANET. See `docs/operate/dra.md`.
  # @ {type: [boolean, "null"]}
  enabled: false
  # -- An `ipam` section for each profile that claims can name, such as `{rail0: {pools: [[rail0]]}}`. A change needs no restart.
  # @ {propertyNames: {pattern: "^[A-Za-z0-9][A-Za-z0-9._-]*$", maxLength: 253}, additionalProperties: {type: [object, "null"]}}
  profiles: {}

controller:
  # -- Run the controller: healing after lost disks, pools as objects, labels of nodes, deleted nodes. Unset, it runs
  # wherever the chart makes its certificate: not with `tls.method=provided` or `server.external`. See
  # `docs/operate/controller.md`.
  # @ {type: [boolean, "null"]}
  enabled: null
  # -- Number of its pods. Unset, it has two where several replicas are spread over nodes, and one otherwise.
  # @ {type: [integer, "null"], minimum: 1, maximum: 3}
  replicas: null
  # -- Install the CRDs, make Quorate match the Pool and Reservation objects, and show its state in the statuses.
  # @ {type: [boolean, "null"]}
  pools: true
  # -- Copy the labels of nodes that pools use.
  # @ {type: [boolean, "null"]}
  labels: true
  # -- Give pods DNS names on additional networks. The controller may then read all Services and pods, and write all
  # EndpointSlices. See `docs/operate/names.md`.
  # @ {type: [boolean, "null"]}
  names: false
  # -- Take the empty subnets from deleted nodes, after `retireNodes.afterMinutes`. That frees no address.
  # @ {type: [boolean, "null"]}
  releaseSubnets: true
  # -- Release the addresses of a silent node that has the taint `node.kubernetes.io/out-of-service`.
  # @ {type: [boolean, "null"]}
  releaseOutOfService: true
  healing:
    # -- Recover the cluster after a loss of its disks, and replace a replica's volume whose node is gone. That makes the
    # controller as strong as an admin. It keeps the settings for `quoratectl recover` in any case.
    # @ {type: [boolean, "null"]}
    enabled: true
    # -- Go on without a node that is down or deleted, even if its addresses are unknown.
    # @ {type: [boolean, "null"]}
    skipUnknownNodes: true
  retireNodes:
    # -- Release the addresses of deleted nodes. Only for machines that are destroyed with their Node.
    # @ {type: [boolean, "null"]}
    enabled: false
    # -- How long a node must have been deleted, and its agent silent.
    # @ {type: [integer, "null"], minimum: 5, maximum: 44640}
    afterMinutes: 15
    # -- Most nodes with addresses that are retired in an hour.
    # @ {type: [integer, "null"], minimum: 1, maximum: 100}
    perHour: 6
  # -- Enough for 5,000 nodes.
  # @ {additionalProperties: false, properties: {requests: {}, limits: {}}}
  resources:
    requests: { cpu: 20m, memory: 64Mi }
    limits: { memory: 256Mi }
  # -- Annotations of its pods.
  podAnnotations: {}
  # -- More flags for `quoratectl controller`.
  # @ {items: {type: string}}
  extraArgs: []

tls:
  # -- Who makes the certificates: a hook and a CronJob, cert-manager, or you.
  # @ {enum: [job, certManager, provided]}
  method: job
  # -- Lifetime of a certificate. It is renewed when a third is left, which must be before the alert at 30 days.
  # @ {minimum: 100, maximum: 3650}
  days: 365
  # -- When the CronJob looks for certificates to renew.
  # @ {pattern: "^(@.+|[^ ]+( +[^ ]+){4})$"}
  schedule: "17 3 * * *"
  # -- With `certManager`, your own issuer, such as `{kind: ClusterIssuer, name: ipam}`. Whoever can use it can become
  # an admin of Quorate. Empty for a new authority.
  issuerRef: {}
  # -- Identities and keys that the replicas refuse, such as `[admin/alice]`. Unlike `quoratectl certs revoke`, this
  # outlasts a restore.
  # @ {items: {type: string, pattern: "^((admin|viewer|backup|cluster|controller)/[\\w.+@~-]+|node/([\\w.+@~-]+/)?([\\w.+@~-]+|\\*)|sha256:[0-9A-Fa-f]{64})$"}}
  refuse: []

enrolment:
  # -- Give each node its own certificate. Before Kubernetes 1.30, nodes use the shared one all the same.
  # @ {type: [boolean, "null"]}
  enabled: true
  # -- The certificate that all nodes share. With `auto`, it ends once all nodes have their own. `always` makes and
  # keeps it, and `refuse` deletes and refuses it.
  # @ {type: [string, "null"], enum: [auto, always, refuse]}
  sharedCertificate: auto
  # -- Lifetime of a node's certificate. Its agent renews it when a third is left.
  # @ {type: [integer, "null"], minimum: 1, maximum: 366}
  days: 7
  # -- When the CronJob gives the replicas the keys with which Kubernetes signs tokens.
  # @ {type: [string, "null"], pattern: "^(@.+|[^ ]+( +[^ ]+){4})$"}
  schedule: "*/5 * * * *"

backup:
  # -- Make backups, and keep them on this PersistentVolumeClaim of Quorate's namespace. You create the claim.
  # @ {type: [string, "null"]}
  claimName: ""
  s3:
    # -- Make backups, and keep them in this bucket, such as `s3://backups/quorate`.
    # @ {type: [string, "null"], pattern: "^(s3://[^/:@ ]+(/.*)?)?$"}
    url: ""
    # -- Secret with `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`, `AWS_REGION` and, unless the service is Amazon's,
    # `AWS_ENDPOINT_URL`.
    # @ {type: [string, "null"]}
    secretName: ""
    # -- ConfigMap with the file `ca.crt`, if the service has a certificate from a private authority.
    # @ {type: [string, "null"]}
    caConfigMap: ""
  # -- When the CronJob makes a backup.
  # @ {type: [string, "null"], pattern: "^(@.+|[^ ]+( +[^ ]+){4})$"}
  schedule: "23 */6 * * *"
  # -- How many backups stay.
  # @ {type: [integer, "null"], minimum: 1, maximum: 10000}
  keep: 28
  # -- `doctor` and an alert report a newest backup that is older. Change it with `schedule`.
  # @ {type: [integer, "null"], minimum: 1, maximum: 8784}
  maxAgeHours: 13

hooks:
  # -- Refuse an upgrade while a replica is missing.
  checkReplicas: true
  # -- How long the hooks wait for replicas and agents. Keep it below Helm's `--timeout`, so that they can say what is
  # missing.
  # @ {minimum: 10, maximum: 86400}
  waitSeconds: 240
  # -- Namespace of the ConfigMap `quorate-installation`, which remembers that pods may have addresses, and of the
  # Secrets in which the controller keeps the settings. It must outlive Quorate's own namespace.
  # @ {minLength: 1}
  markerNamespace: kube-system

networkPolicy:
  # -- Limit the replicas' traffic to their two ports, each other and DNS.
  enabled: false
  # -- Who may reach the gRPC port besides Quorate's pods, such as `[{ipBlock: {cidr: 10.0.0.0/16}}]`. It must include
  # all nodes, also those of joined clusters. Empty for everybody; a caller needs a certificate or a token in any case.
  clientsFrom: []
  # -- Who may read metrics, in the same form. Empty for everybody.
  metricsFrom: []

podMonitor:
  # -- Let the Prometheus Operator scrape the replicas, which also export the agents' reports, and the controller.
  enabled: false
  # -- Labels by which your Prometheus selects it.
  labels: {}
  # -- Time between two scrapes; the alerts need at least one a minute.
  # @ {pattern: "^([1-5]?[0-9]s|60s|1m)$"}
  interval: 15s

prometheusRule:
  # -- Add the alerts to the Prometheus Operator.
  enabled: false
  # -- Labels by which your Prometheus selects it.
  labels: {}

grafanaDashboard:
  # -- Add the dashboard as a ConfigMap for Grafana's sidecar.
  enabled: false
  # -- Labels by which the sidecar selects it.
  labels: { grafana_dashboard: "1" }
