# Written by ctl/kube/src/controller/definitions.rs. Do not edit.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
    helm.sh/resource-policy: keep
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: quorate
  name: reservations.ipam.quorate.io
spec:
  group: ipam.quorate.io
  names:
    categories:
    - quorate
    kind: Reservation
    plural: reservations
    singular: reservation
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.range
      name: Range
      type: string
    - jsonPath: .spec.identity
      name: For
      type: string
    - jsonPath: .spec.note
      name: Note
      priority: 1
      type: string
    - jsonPath: .status.declares.space
      name: Space
      priority: 1
      type: string
    - jsonPath: .status.summary
      name: Status
      type: string
    - jsonPath: .status.checkedAt
      name: Checked
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.message
      name: Message
      priority: 1
      type: string
    name: v1
    schema:
      openAPIV3Schema:
        description: Addresses that Quorate reserves for one pod, or keeps from all pods.
        properties:
          metadata:
            properties:
              name:
                maxLength: 200
                type: string
            type: object
          spec:
            description: Addresses that are reserved for one pod, or kept from all pods.
            properties:
              address:
                description: Another name for `first`.
                maxLength: 4096
                type: string
              first:
                description: An address, a range such as 10.20.0.32-10.20.0.39, or a network.
                maxLength: 4096
                type: string
              identity:
                description: "The pod that may get the addresses, as NAMESPACE/NAME or CLUSTER/NAMESPACE/NAME. Default: no pod."
                maxLength: 4096
                type: string
              last:
                description: "The last address. Default: the end of what `first` names."
                maxLength: 4096
                type: string
              note:
                description: Why they are reserved, for people.
                maxLength: 4096
                type: string
              space:
                description: "Address space. Default: `default`."
                maxLength: 4096
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
            x-kubernetes-validations:
            - message: set either first or address
              rule: has(self.first) != has(self.address)
            - fieldPath: .address
              message: is not an address
              rule: "!has(self.address) || !self.address.matches('^((0|[1-9][0-9]*)([.](0|[1-9][0-9]*)){3}|[0-9a-fA-F]*:[0-9a-fA-F:]*)$') || isIP(self.address)"
            - fieldPath: .first
              message: is not an address
              rule: "!has(self.first) || !self.first.matches('^((0|[1-9][0-9]*)([.](0|[1-9][0-9]*)){3}|[0-9a-fA-F]*:[0-9a-fA-F:]*)$') || isIP(self.first)"
            - fieldPath: .last
              message: is not an address
              rule: "!has(self.last) || !self.last.matches('^((0|[1-9][0-9]*)([.](0|[1-9][0-9]*)){3}|[0-9a-fA-F]*:[0-9a-fA-F:]*)$') || isIP(self.last)"
            - message: "has an unknown key: the keys are address, first, identity, last, note, space"
              rule: "size(dyn(self)) <= (has(self.address) ? 1 : 0) + (has(self.first) ? 1 : 0) + (has(self.identity) ? 1 : 0) + (has(self.last) ? 1 : 0) + (has(self.note) ? 1 : 0) + (has(self.space) ? 1 : 0)"
          status:
            default:
              observedGeneration: -1
            description: What the controller has found in Quorate. Ready is true if Quorate has exactly what the spec says. A pool also has the conditions Assigning, Full, OutOfSubnets and Moving.
            properties:
              checkedAt:
                description: When the controller has last written this status. It repeats that even if nothing changes.
                type: string
              conditions:
                description: What is true of it. Ready comes first.
                items:
                  properties:
                    lastTransitionTime:
                      description: When the status last changed.
                      type: string
                    message:
                      description: Why, and what to do.
                      type: string
                    observedGeneration:
                      description: The generation of the object that this is about.
                      type: integer
                    reason:
                      description: Why, in one word.
                      type: string
                    status:
                      description: True, False, or Unknown while the controller cannot tell.
                      type: string
                    type:
                      description: What it is about.
                      type: string
                  required:
                  - type
                  - status
                  - reason
                  - message
                  - observedGeneration
                  - lastTransitionTime
                  type: object
                type: array
              declares:
                description: What this object stands for in Quorate, and what is deleted with it. It is missing until a spec has been accepted.
                properties:
                  name:
                    description: The name of a pool, or the first address of a reservation.
                    type: string
                  space:
                    description: Its address space.
                    type: string
                required:
                - space
                - name
                type: object
              message:
                description: What the first of these reasons means, and what to do.
                type: string
              observedGeneration:
                description: The generation of the object that the condition Ready is about.
                type: integer
              range:
                description: The addresses, as Quorate has them.
                type: string
              summary:
                description: Ready, or the reasons why it needs a look.
                type: string
            type: object
        required:
        - spec
        type: object
        x-kubernetes-preserve-unknown-fields: true
        x-kubernetes-validations:
        - message: "spec.space cannot be changed once it is applied: create another object"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.declares) || (has(self.spec.space) ? self.spec.space : 'default') == (has(oldSelf.spec.space) ? oldSelf.spec.space : 'default')"
        - message: "spec.first cannot be changed once it is applied: create another object"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.declares) || (has(self.spec.first) ? self.spec.first : has(self.spec.address) ? self.spec.address : '') == (has(oldSelf.spec.first) ? oldSelf.spec.first : has(oldSelf.spec.address) ? oldSelf.spec.address : '')"
        - message: "has an unknown key: settings belong under spec"
          rule: "size(dyn(self)) <= 4 + (has(self.status) ? 1 : 0)"
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
    helm.sh/resource-policy: keep
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: quorate
  name: pools.ipam.quorate.io
spec:
  group: ipam.quorate.io
  names:
    categories:
    - quorate
    kind: Pool
    plural: pools
    singular: pool
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.range
      name: Range
      type: string
    - jsonPath: .status.usage.used
      name: Used
      type: integer
    - jsonPath: .status.usage.free
      name: Free
      type: string
    - jsonPath: .status.usage.subnets
      name: Subnets
      priority: 1
      type: string
    - jsonPath: .spec.group
      name: Group
      priority: 1
      type: string
    - jsonPath: .status.declares.space
      name: Space
      priority: 1
      type: string
    - jsonPath: .status.summary
      name: Status
      type: string
    - jsonPath: .status.checkedAt
      name: Checked
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.message
      name: Message
      priority: 1
      type: string
    name: v1
    schema:
      openAPIV3Schema:
        description: A range of addresses that Quorate assigns to pods. Deleting the object deletes the pool, once no pod uses it.
        properties:
          metadata:
            properties:
              name:
                maxLength: 200
                type: string
            type: object
          spec:
            description: The settings of a pool. One that is left out gets its default, except `disabled`.
            properties:
              allocateGateway:
                description: Let pods get the address of the gateway or of a next hop.
                type: boolean
              cidr:
                description: The network, such as 10.20.0.0/16. It can be widened. Any other change needs movedFrom.
                maxLength: 4096
                type: string
                x-kubernetes-validations:
                - message: write a network, such as 10.20.0.0/16
                  rule: self.matches('[.:].*[/ ].*[0-9]')
              coolDown:
                description: "How long a released address is not assigned again, such as 5m. Default: 30s."
                x-kubernetes-int-or-string: true
                x-kubernetes-validations:
                - message: write a number with a unit, such as 30s or 5m
                  rule: "type(self) == int ? self == 0 : self.matches('^ *0 *$|[0-9] *[A-Za-z]')"
              coolDownMs:
                description: The same in milliseconds. It counts only without coolDown.
                minimum: 0
                type: integer
              disabled:
                description: Assign no new addresses. If it is left out, the pool stays as `quoratectl pool drain` or `pool enable` has left it.
                type: boolean
              dns:
                description: The DNS settings of the pods.
                properties:
                  domain:
                    description: The local domain.
                    maxLength: 4096
                    type: string
                  nameservers:
                    description: The addresses of the name servers.
                    items:
                      maxLength: 4096
                      type: string
                    maxItems: 256
                    type: array
                  options:
                    description: Options of the resolver.
                    items:
                      maxLength: 4096
                      type: string
                    maxItems: 256
                    type: array
                  search:
                    description: The domains in which short names are looked up.
                    items:
                      maxLength: 4096
                      type: string
                    maxItems: 256
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-validations:
                - message: "has an unknown key: the keys are domain, nameservers, options, search"
                  rule: "size(dyn(self)) <= (has(self.domain) ? 1 : 0) + (has(self.nameservers) ? 1 : 0) + (has(self.options) ? 1 : 0) + (has(self.search) ? 1 : 0)"
              exclude:
                description: Addresses, networks and ranges such as 10.20.0.8-10.20.0.15 that the pool does not assign.
                items:
                  maxLength: 4096
                  type: string
                maxItems: 256
                type: array
              first:
                description: "The first address that may be assigned. Default: the first usable one."
                maxLength: 4096
                type: string
              formerName:
                description: "For the old network of a pool that has moved: the name of that pool. The move sets it."
                maxLength: 4096
                type: string
              gateway:
                description: The gateway of the pods.
                maxLength: 4096
                type: string
              group:
                description: A name by which networks ask for several pools at once. If it is that of a pool with perNode, this is a subnet of it.
                maxLength: 4096
                type: string
              last:
                description: "The last address that may be assigned. Default: the last usable one."
                maxLength: 4096
                type: string
              movedFrom:
                description: If the pool still has this network, move it to cidr. Its pods keep their addresses, in a disabled pool NAME-old.
                maxLength: 4096
                type: string
                x-kubernetes-validations:
                - message: write a network, such as 10.20.0.0/16
                  rule: self.matches('[.:].*[/ ].*[0-9]')
              name:
                description: "The name by which networks ask for the pool. Default: the name of the object, or the CIDR for a pool with a group and one node."
                maxLength: 4096
                type: string
              namespaceSelector:
                description: Only for pods in namespaces with these labels. The controller copies them.
                nullable: true
                properties:
                  matchExpressions:
                    description: A namespace must meet all of these.
                    items:
                      properties:
                        key:
                          description: The key of a label.
                          maxLength: 4096
                          type: string
                        operator:
                          description: Exists if any value will do, or In for one of the values.
                          enum:
                          - In
                          - Exists
                          type: string
                        values:
                          description: The values for In.
                          items:
                            maxLength: 4096
                            type: string
                          maxItems: 256
                          type: array
                      required:
                      - key
                      - operator
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-validations:
                      - message: "has an unknown key: the keys are key, operator, values"
                        rule: "size(dyn(self)) <= (has(self.key) ? 1 : 0) + (has(self.operator) ? 1 : 0) + (has(self.values) ? 1 : 0)"
                    maxItems: 256
                    type: array
                  matchLabels:
                    additionalProperties:
                      maxLength: 63
                      nullable: true
                      type: string
                    description: A namespace must have all these labels.
                    maxProperties: 32
                    nullable: true
                    type: object
                    x-kubernetes-validations:
                    - message: "a label has no value: write one, or \"\" for an empty one"
                      rule: self.all(key, type(self[key]) == string)
                type: object
                x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-validations:
                - message: "has an unknown key: the keys are matchExpressions, matchLabels"
                  rule: "size(dyn(self)) <= (has(self.matchExpressions) ? 1 : 0) + (has(self.matchLabels) ? 1 : 0)"
              namespaces:
                description: Only for pods in these namespaces, each as NAMESPACE or CLUSTER/NAMESPACE.
                items:
                  maxLength: 4096
                  type: string
                maxItems: 256
                nullable: true
                type: array
              nodeLabels:
                additionalProperties:
                  maxLength: 63
                  nullable: true
                  type: string
                description: Only for pods on nodes that have all these labels.
                maxProperties: 32
                nullable: true
                type: object
                x-kubernetes-validations:
                - message: "a label has no value: write one, or \"\" for an empty one"
                  rule: self.all(key, type(self[key]) == string)
              nodeSelector:
                description: Only for pods on nodes whose labels exist, or have one of several values.
                nullable: true
                properties:
                  matchExpressions:
                    description: A node must meet all of these.
                    items:
                      properties:
                        key:
                          description: The key of a label.
                          maxLength: 4096
                          type: string
                        operator:
                          description: Exists if any value will do, or In for one of the values.
                          enum:
                          - In
                          - Exists
                          type: string
                        values:
                          description: The values for In.
                          items:
                            maxLength: 4096
                            type: string
                          maxItems: 256
                          type: array
                      required:
                      - key
                      - operator
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-validations:
                      - message: "has an unknown key: the keys are key, operator, values"
                        rule: "size(dyn(self)) <= (has(self.key) ? 1 : 0) + (has(self.operator) ? 1 : 0) + (has(self.values) ? 1 : 0)"
                    maxItems: 256
                    type: array
                  matchLabels:
                    additionalProperties:
                      maxLength: 63
                      nullable: true
                      type: string
                    description: The same as nodeLabels.
                    maxProperties: 32
                    type: object
                    x-kubernetes-validations:
                    - message: "a label has no value: write one, or \"\" for an empty one"
                      rule: self.all(key, type(self[key]) == string)
                  nodeSelectorTerms:
                    description: The form of a node affinity. It must have exactly one term.
                    items:
                      properties:
                        matchExpressions:
                          description: A node must meet all of these.
                          items:
                            properties:
                              key:
                                description: The key of a label.
                                maxLength: 4096
                                type: string
                              operator:
                                description: Exists if any value will do, or In for one of the values.
                                enum:
                                - In
                                - Exists
                                type: string
                              values:
                                description: The values for In.
                                items:
                                  maxLength: 4096
                                  type: string
                                maxItems: 256
                                type: array
                            required:
                            - key
                            - operator
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-validations:
                            - message: "has an unknown key: the keys are key, operator, values"
                              rule: "size(dyn(self)) <= (has(self.key) ? 1 : 0) + (has(self.operator) ? 1 : 0) + (has(self.values) ? 1 : 0)"
                          maxItems: 256
                          type: array
                      required:
                      - matchExpressions
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-validations:
                      - message: "has an unknown key: the keys are matchExpressions"
                        rule: "size(dyn(self)) <= (has(self.matchExpressions) ? 1 : 0)"
                    maxItems: 256
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-validations:
                - message: "has an unknown key: the keys are matchExpressions, matchLabels, nodeSelectorTerms"
                  rule: "size(dyn(self)) <= (has(self.matchExpressions) ? 1 : 0) + (has(self.matchLabels) ? 1 : 0) + (has(self.nodeSelectorTerms) ? 1 : 0)"
              nodes:
                description: Only for pods on these nodes, each as NODE or CLUSTER/NODE. A subnet needs CLUSTER/NODE.
                items:
                  maxLength: 4096
                  type: string
                maxItems: 256
                nullable: true
                type: array
              order:
                description: "Which free address is assigned next: the lowest, which is the default, or the one after the last."
                enum:
                - lowest
                - sequential
                type: string
              perNode:
                description: Give each node a subnet of this pool.
                nullable: true
                properties:
                  assign:
                    description: Give a node a free subnet with its first pod, which is the default. If false, each subnet must be declared.
                    type: boolean
                  exclude:
                    description: Positions that no subnet assigns, such as 2 or 2-5.
                    items:
                      x-kubernetes-int-or-string: true
                    maxItems: 256
                    type: array
                  gatewayIndex:
                    description: The position of the gateway in each subnet. The first address has 0.
                    minimum: 0
                    type: integer
                  prefix:
                    description: The prefix length of each subnet, such as 28.
                    maximum: 128
                    minimum: 1
                    type: integer
                required:
                - prefix
                type: object
                x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-validations:
                - message: "has an unknown key: the keys are assign, exclude, gatewayIndex, prefix"
                  rule: "size(dyn(self)) <= (has(self.assign) ? 1 : 0) + (has(self.exclude) ? 1 : 0) + (has(self.gatewayIndex) ? 1 : 0) + (has(self.prefix) ? 1 : 0)"
              priority:
                description: "The pools of a group with a higher priority are tried first. Default: 0."
                maximum: 2147483647
                minimum: -2147483648
                type: integer
              routes:
                description: The routes of the pods.
                items:
                  properties:
                    advmss:
                      description: The maximum segment size that TCP announces there.
                      minimum: 0
                      type: integer
                    dst:
                      description: The destination, such as 0.0.0.0/0.
                      maxLength: 4096
                      type: string
                    gw:
                      description: "The next hop. Default: the gateway of the pool."
                      maxLength: 4096
                      type: string
                    mtu:
                      description: The MTU on the way to the destination.
                      minimum: 0
                      type: integer
                    priority:
                      description: The metric of the route. The lowest one wins.
                      minimum: 0
                      type: integer
                    scope:
                      description: "The scope: 0 for global, 253 for link, 254 for host."
                      minimum: 0
                      type: integer
                    table:
                      description: The number of the routing table.
                      minimum: 0
                      type: integer
                  required:
                  - dst
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-validations:
                  - message: "has an unknown key: the keys are advmss, dst, gw, mtu, priority, scope, table"
                    rule: "size(dyn(self)) <= (has(self.advmss) ? 1 : 0) + (has(self.dst) ? 1 : 0) + (has(self.gw) ? 1 : 0) + (has(self.mtu) ? 1 : 0) + (has(self.priority) ? 1 : 0) + (has(self.scope) ? 1 : 0) + (has(self.table) ? 1 : 0)"
                maxItems: 256
                type: array
              space:
                description: "Address space. Separate networks with the same numbers need separate spaces. Default: `default`."
                maxLength: 4096
                type: string
              wholePrefix:
                description: Assign the network and broadcast addresses too.
                type: boolean
            required:
            - cidr
            type: object
            x-kubernetes-preserve-unknown-fields: true
            x-kubernetes-validations:
            - fieldPath: .cidr
              message: "is not a network: write its first address and its prefix length, as in 10.20.0.0/16"
              rule: "!has(self.cidr) || !self.cidr.matches('^((0|[1-9][0-9]*)([.](0|[1-9][0-9]*)){3}|[0-9a-fA-F]*:[0-9a-fA-F:]*)/(0|[1-9][0-9]*)$') || isCIDR(self.cidr) && cidr(self.cidr) == cidr(self.cidr).masked()"
            - fieldPath: .movedFrom
              message: "is not a network: write its first address and its prefix length, as in 10.20.0.0/16"
              rule: "!has(self.movedFrom) || !self.movedFrom.matches('^((0|[1-9][0-9]*)([.](0|[1-9][0-9]*)){3}|[0-9a-fA-F]*:[0-9a-fA-F:]*)/(0|[1-9][0-9]*)$') || isCIDR(self.movedFrom) && cidr(self.movedFrom) == cidr(self.movedFrom).masked()"
            - fieldPath: .gateway
              message: is not an address
              rule: "!has(self.gateway) || !self.gateway.matches('^((0|[1-9][0-9]*)([.](0|[1-9][0-9]*)){3}|[0-9a-fA-F]*:[0-9a-fA-F:]*)$') || isIP(self.gateway)"
            - fieldPath: .first
              message: is not an address
              rule: "!has(self.first) || !self.first.matches('^((0|[1-9][0-9]*)([.](0|[1-9][0-9]*)){3}|[0-9a-fA-F]*:[0-9a-fA-F:]*)$') || isIP(self.first)"
            - fieldPath: .last
              message: is not an address
              rule: "!has(self.last) || !self.last.matches('^((0|[1-9][0-9]*)([.](0|[1-9][0-9]*)){3}|[0-9a-fA-F]*:[0-9a-fA-F:]*)$') || isIP(self.last)"
            - fieldPath: .gateway
              message: is outside spec.cidr
              rule: "!has(self.gateway) || !isIP(self.gateway) || !isCIDR(self.cidr) || cidr(self.cidr).containsIP(self.gateway) || cidr(self.cidr).ip().family() == 6 && cidr('fe80::/10').containsIP(self.gateway)"
            - fieldPath: .first
              message: is outside spec.cidr
              rule: "!has(self.first) || !isIP(self.first) || !isCIDR(self.cidr) || cidr(self.cidr).containsIP(self.first)"
            - fieldPath: .last
              message: is outside spec.cidr
              rule: "!has(self.last) || !isIP(self.last) || !isCIDR(self.cidr) || cidr(self.cidr).containsIP(self.last)"
            - fieldPath: .perNode
              message: has subnets that are larger than spec.cidr
              rule: "!has(self.perNode) || !isCIDR(self.cidr) || self.perNode.prefix >= cidr(self.cidr).prefixLength()"
            - message: "has an unknown key: the keys are allocateGateway, cidr, coolDown, coolDownMs, disabled, dns, exclude, first, formerName, gateway, group, last, movedFrom, name, namespaceSelector, namespaces, nodeLabels, nodeSelector, nodes, order, perNode, priority, routes, space, wholePrefix"
              rule: "size(dyn(self)) <= (has(self.allocateGateway) ? 1 : 0) + (has(self.cidr) ? 1 : 0) + (has(self.coolDown) ? 1 : 0) + (has(self.coolDownMs) ? 1 : 0) + (has(self.disabled) ? 1 : 0) + (has(self.dns) ? 1 : 0) + (has(self.exclude) ? 1 : 0) + (has(self.first) ? 1 : 0) + (has(self.formerName) ? 1 : 0) + (has(self.gateway) ? 1 : 0) + (has(self.group) ? 1 : 0) + (has(self.last) ? 1 : 0) + (has(self.movedFrom) ? 1 : 0) + (has(self.name) ? 1 : 0) + (has(self.namespaceSelector) ? 1 : 0) + (has(self.namespaces) ? 1 : 0) + (has(self.nodeLabels) ? 1 : 0) + (has(self.nodeSelector) ? 1 : 0) + (has(self.nodes) ? 1 : 0) + (has(self.order) ? 1 : 0) + (has(self.perNode) ? 1 : 0) + (has(self.priority) ? 1 : 0) + (has(self.routes) ? 1 : 0) + (has(self.space) ? 1 : 0) + (has(self.wholePrefix) ? 1 : 0)"
          status:
            default:
              observedGeneration: -1
            description: What the controller has found in Quorate. Ready is true if Quorate has exactly what the spec says. A pool also has the conditions Assigning, Full, OutOfSubnets and Moving.
            properties:
              changedBy:
                description: Who has changed the pool last.
                type: string
              checkedAt:
                description: When the controller has last written this status. It repeats that even if nothing changes.
                type: string
              conditions:
                description: What is true of it. Ready comes first.
                items:
                  properties:
                    lastTransitionTime:
                      description: When the status last changed.
                      type: string
                    message:
                      description: Why, and what to do.
                      type: string
                    observedGeneration:
                      description: The generation of the object that this is about.
                      type: integer
                    reason:
                      description: Why, in one word.
                      type: string
                    status:
                      description: True, False, or Unknown while the controller cannot tell.
                      type: string
                    type:
                      description: What it is about.
                      type: string
                  required:
                  - type
                  - status
                  - reason
                  - message
                  - observedGeneration
                  - lastTransitionTime
                  type: object
                type: array
              declares:
                description: What this object stands for in Quorate, and what is deleted with it. It is missing until a spec has been accepted.
                properties:
                  name:
                    description: The name of a pool, or the first address of a reservation.
                    type: string
                  space:
                    description: Its address space.
                    type: string
                required:
                - space
                - name
                type: object
              disabled:
                description: Whether the pool assigns no new addresses.
                type: boolean
              message:
                description: What the first of these reasons means, and what to do.
                type: string
              observedGeneration:
                description: The generation of the object that the condition Ready is about.
                type: integer
              podsToRestart:
                description: The first 100 pods that still have an address of the network from which the pool has moved.
                items:
                  type: string
                type: array
              range:
                description: The addresses, as Quorate has them.
                type: string
              summary:
                description: Ready, or the reasons why it needs a look.
                type: string
              usage:
                description: How full the pool is. It is up to 30 seconds old, and missing while Quorate does not know.
                properties:
                  capacity:
                    description: Number of addresses that the pool may assign.
                    type: string
                  free:
                    description: Number of those that are not used, reserved or cooling down.
                    type: string
                  subnets:
                    description: "For a pool with perNode: how many subnets it has assigned, and how many it has room for."
                    type: string
                  used:
                    description: Number of those that pods have. During a move, those of the old network count too.
                    minimum: 0
                    type: integer
                required:
                - capacity
                - used
                - free
                type: object
            type: object
        required:
        - spec
        type: object
        x-kubernetes-preserve-unknown-fields: true
        x-kubernetes-validations:
        - message: "spec.space cannot be changed once it is applied: create another object"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.declares) || (has(self.spec.space) ? self.spec.space : 'default') == (has(oldSelf.spec.space) ? oldSelf.spec.space : 'default')"
        - message: "spec.name cannot be changed once it is applied: create another object"
          rule: "!has(oldSelf.status) || !has(oldSelf.status.declares) || (has(self.spec.name) ? self.spec.name : self.metadata.name) == (has(oldSelf.spec.name) ? oldSelf.spec.name : oldSelf.metadata.name)"
        - message: "has an unknown key: settings belong under spec"
          rule: "size(dyn(self)) <= 4 + (has(self.status) ? 1 : 0)"
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
    helm.sh/resource-policy: keep
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: quorate
  name: undeclaredranges.ipam.quorate.io
spec:
  group: ipam.quorate.io
  names:
    categories:
    - quorate
    kind: UndeclaredRange
    plural: undeclaredranges
    singular: undeclaredrange
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.range
      name: Range
      type: string
    - jsonPath: .status.origin
      name: Origin
      type: string
    - jsonPath: .status.usage.used
      name: Used
      type: integer
    - jsonPath: .status.usage.free
      name: Free
      type: string
    - jsonPath: .status.declares.space
      name: Space
      priority: 1
      type: string
    - jsonPath: .status.summary
      name: Status
      type: string
    - jsonPath: .status.checkedAt
      name: Checked
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.message
      name: Message
      priority: 1
      type: string
    name: v1
    schema:
      openAPIV3Schema:
        description: A pool or reservation that has no object, such as the pool of a network's range. Only the controller writes this kind.
        properties:
          status:
            default:
              observedGeneration: -1
            description: What the controller has found in Quorate. Ready is true if Quorate has exactly what the spec says. A pool also has the conditions Assigning, Full, OutOfSubnets and Moving.
            properties:
              changedBy:
                description: Who has changed the pool last.
                type: string
              checkedAt:
                description: When the controller has last written this status. It repeats that even if nothing changes.
                type: string
              conditions:
                description: What is true of it. Ready comes first.
                items:
                  properties:
                    lastTransitionTime:
                      description: When the status last changed.
                      type: string
                    message:
                      description: Why, and what to do.
                      type: string
                    observedGeneration:
                      description: The generation of the object that this is about.
                      type: integer
                    reason:
                      description: Why, in one word.
                      type: string
                    status:
                      description: True, False, or Unknown while the controller cannot tell.
                      type: string
                    type:
                      description: What it is about.
                      type: string
                  required:
                  - type
                  - status
                  - reason
                  - message
                  - observedGeneration
                  - lastTransitionTime
                  type: object
                type: array
              declares:
                description: What this object stands for in Quorate, and what is deleted with it. It is missing until a spec has been accepted.
                properties:
                  name:
                    description: The name of a pool, or the first address of a reservation.
                    type: string
                  space:
                    description: Its address space.
                    type: string
                required:
                - space
                - name
                type: object
              disabled:
                description: Whether the pool assigns no new addresses.
                type: boolean
              message:
                description: What the first of these reasons means, and what to do.
                type: string
              observedGeneration:
                description: The generation of the object that the condition Ready is about.
                type: integer
              origin:
                description: "What has made it: Network, Probe, Recovery, Move or Quoratectl."
                type: string
              podsToRestart:
                description: The first 100 pods that still have an address of the network from which the pool has moved.
                items:
                  type: string
                type: array
              range:
                description: The addresses, as Quorate has them.
                type: string
              summary:
                description: Ready, or the reasons why it needs a look.
                type: string
              usage:
                description: How full the pool is. It is up to 30 seconds old, and missing while Quorate does not know.
                properties:
                  capacity:
                    description: Number of addresses that the pool may assign.
                    type: string
                  free:
                    description: Number of those that are not used, reserved or cooling down.
                    type: string
                  subnets:
                    description: "For a pool with perNode: how many subnets it has assigned, and how many it has room for."
                    type: string
                  used:
                    description: Number of those that pods have. During a move, those of the old network count too.
                    minimum: 0
                    type: integer
                required:
                - capacity
                - used
                - free
                type: object
            type: object
        type: object
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Delete=false,Prune=false
    helm.sh/resource-policy: keep
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: quorate
  name: quorateclusters.ipam.quorate.io
spec:
  group: ipam.quorate.io
  names:
    categories:
    - quorate
    kind: QuorateCluster
    plural: quorateclusters
    singular: quoratecluster
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.leader
      name: Leader
      type: string
    - jsonPath: .status.replicas
      name: Replicas
      type: string
    - jsonPath: .status.version
      name: Version
      type: string
    - jsonPath: .status.recovery
      name: Recovery
      priority: 1
      type: string
    - jsonPath: .status.summary
      name: Status
      type: string
    - jsonPath: .status.checkedAt
      name: Checked
      type: date
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.message
      name: Message
      priority: 1
      type: string
    name: v1
    schema:
      openAPIV3Schema:
        description: The state of this installation of Quorate. The controller creates the one object, which is named quorate.
        properties:
          status:
            default:
              observedGeneration: -1
            description: What the controller has found in Quorate. Ready is true while the replicas can assign addresses, and Healthy while `quoratectl doctor` finds nothing to do. Each of its checks is a further condition.
            properties:
              checkedAt:
                description: When the controller has last written this status. It repeats that even if nothing changes.
                type: string
              clusterVersion:
                description: The cluster version, which `quoratectl cluster upgrade` raises.
                minimum: 0
                type: integer
              conditions:
                description: What is true of it. Ready comes first.
                items:
                  properties:
                    lastTransitionTime:
                      description: When the status last changed.
                      type: string
                    message:
                      description: Why, and what to do.
                      type: string
                    observedGeneration:
                      description: The generation of the object that this is about.
                      type: integer
                    reason:
                      description: Why, in one word.
                      type: string
                    status:
                      description: True, False, or Unknown while the controller cannot tell.
                      type: string
                    type:
                      description: What it is about.
                      type: string
                  required:
                  - type
                  - status
                  - reason
                  - message
                  - observedGeneration
                  - lastTransitionTime
                  type: object
                type: array
              leader:
                description: The name of the replica that leads.
                type: string
              message:
                description: What the first of these reasons means, and what to do.
                type: string
              observedGeneration:
                description: The generation of the object that the condition Ready is about.
                type: integer
              recovery:
                description: How far a recovery is.
                type: string
              replicas:
                description: How many replicas take part, and how many there are.
                type: string
              settingsCopiedAt:
                description: When the controller has last copied the settings. It copies them only if they have changed.
                type: string
              summary:
                description: Ready, or the reasons why it needs a look.
                type: string
              version:
                description: The releases that the replicas run.
                type: string
            type: object
        type: object
    served: true
    storage: true
    subresources:
      status: {}
