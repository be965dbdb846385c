address: "10.20.0.11"
space: default
state: allocated
withheld: null
inPool: true
pools:
- prod
identity: null
allocation:
  node:
    cluster: east
    name: worker-17
  network: storage
  containerId: 0123456789abcdef0123456789abcdef
  ifname: net1
  pod:
    namespace: shop
    name: db-0
    uid: 0e6b9b4e-2f0d-4a51-8f5c-0d8c2d3a1b77
  netns:
    path: /var/run/netns/n1
    device: 4
    inode: 4026532
  bootId: boot
  machineId: machine
  made:
    epoch: 3
    bootNs: 1000000007
    bootNsText: "1000000007"
  latest:
    epoch: 3
    bootNs: 1000000009
    bootNsText: "1000000009"
  revision:
    index: 52
    position: 3
  since: "2026-03-01T00:00:00.123Z"
  addresses:
  - cidr: 10.20.0.11/16
    gateway: "10.20.0.1"
    space: default
    pool: prod
  - cidr: fd00:20::7/64
    gateway: "10.20.0.1"
    space: default
    pool: storage
sharedWith: []
rest: null
reservation:
  space: default
  first: "10.20.0.11"
  last: "10.20.0.11"
  identity: shop/db-0
  note: null
  revision:
    index: 9
    position: 0
history:
- kind: allocated
  at: "2026-03-01T00:00:00.123Z"
  node:
    cluster: east
    name: worker-3
  network: storage
  containerId: cafe
  ifname: net1
  pod:
    namespace: shop
    name: db-0
    uid: 0e6b9b4e-2f0d-4a51-8f5c-0d8c2d3a1b77
  revision:
    index: 52
    position: 0
  address: "10.20.0.11"
  space: default
  pools: []
  actor: null
- kind: released
  at: "2026-02-28T00:00:00.000Z"
  node:
    cluster: east
    name: worker-3
  network: storage
  containerId: cafe
  ifname: net1
  pod:
    namespace: shop
    name: web-7
    uid: 0e6b9b4e-2f0d-4a51-8f5c-0d8c2d3a1b77
  revision:
    index: 31
    position: 0
  address: "10.20.0.11"
  space: default
  pools: []
  actor: null
- kind: allocated
  at: "2026-02-27T00:00:00.000Z"
  node:
    cluster: east
    name: worker-3
  network: storage
  containerId: cafe
  ifname: net1
  pod:
    namespace: shop
    name: web-7
    uid: 0e6b9b4e-2f0d-4a51-8f5c-0d8c2d3a1b77
  revision:
    index: 20
    position: 0
  address: "10.20.0.11"
  space: default
  pools: []
  actor: null
