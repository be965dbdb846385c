cluster: east
name: worker-3
epoch: 2
attachments: 3
machines:
- machineId: 3f0c7e8a9b4d4d0f8f6f2c1a5b7e9d01
  attachments: 2
- machineId: 9a41c6b2d7e84a31b0c5e6f7a8b9c007
  attachments: 1
retiredMachines: []
report: null
version: "0.1.0"
lastContact: "2026-03-01T00:00:00.123Z"
addresses:
- address: "10.20.0.11"
  space: default
  pool: prod
  identity: null
  shared: false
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
- address: "10.20.0.12"
  space: default
  pool: null
  identity: null
  shared: false
  node:
    cluster: east
    name: worker-17
  network: storage
  containerId: fedcba9876543210
  ifname: net1
  pod:
    namespace: shop
    name: "db\e[2J-1"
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
- address: fd00:20::7
  space: default
  pool: storage
  identity: null
  shared: false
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
