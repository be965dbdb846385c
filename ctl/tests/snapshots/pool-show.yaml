version: 1
space: default
name: prod
cidr: 10.20.0.0/16
first: "10.20.0.10"
last: null
exclude:
- 10.20.1.0/24
- "10.20.0.99"
gateway: "10.20.0.1"
allocateGateway: false
wholePrefix: false
routes:
- dst: 0.0.0.0/0
  gw: null
  mtu: null
  advmss: null
  priority: null
  table: null
  scope: null
- dst: 10.99.0.0/16
  gw: "10.20.0.2"
  mtu: 1400
  advmss: null
  priority: null
  table: null
  scope: null
dns:
  nameservers:
  - "10.20.0.53"
  domain: example.org
  search:
  - svc.example.org
  options:
  - ndots:2
order: sequential
coolDownMs: 90000
disabled: false
inline: false
capacity: 65268
capacityText: "65268"
allocated: 1200
cooling: 3
resting: 3
reserved: null
reservedText: null
free: null
freeText: null
usedPercent: 1
outside: null
created:
  index: 7
  position: 0
updated:
  index: 8
  position: 0
changedAt: null
changedBy: null
