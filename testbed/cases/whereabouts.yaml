# Behaviours of whereabouts that networks rely on when they migrate to Quorate. Letters of the rows: C configuration,
# H usable ranges and arithmetic, A allocation, W verbs, K names, N node slices, R reconciler, P clean-up after deleted pods,
# E complete scenarios.
#
# Quorate must return the same result, unless `shows` says that it differs and why.
# The fields are described in testbed/tests/system/plugin/cases/row.rs.
sequence: {C: 32, H: 42, A: 23, W: 30, K: 6, N: 11, R: 10, P: 6, E: 13}
rows:

  # ---- configuration -------------------------------------------------------------------------

  - id: C1
    shows: start and end in the range itself; a gateway outside the range is kept
    ipam: {range: 192.168.1.5-192.168.1.25/24, gateway: 192.168.10.1, leader_lease_duration: 1500}
    steps:
      - run: ADD a
        result: {cniVersion: 1.0.0, ips: [{address: 192.168.1.5/24, gateway: 192.168.10.1}]}
        log: [ipam.leader_lease_duration is not needed]
        held: [192.168.1.5 a/eth0]
      - {run: ADD b, args: IP=192.168.1.25, ips: [192.168.1.25/24]}
      - {run: ADD c, args: IP=192.168.1.26, code: 104, msg: [192.168.1.26]}
  - id: C2
    shows: the host part of a range is not its start
    ipam: {range: 192.168.2.230/24, range_start: 192.168.2.223}
    steps:
      - {run: ADD a, ips: [192.168.2.223/24]}
      - {run: ADD b, ips: [192.168.2.224/24]}
  - id: C3
    shows: start and end in an IPv6 range, in any spelling
    ipam: {range: "2001:db8:480:603d:0304:0403:000:0000-2001:db8:480:603d:0304:0403:0000:0004/64"}
    steps:
      - {run: ADD a, ips: ["2001:db8:480:603d:304:403::/64"]}
      - {run: ADD b, args: "IP=2001:db8:480:603d:0304:0403:0:4", ips: ["2001:db8:480:603d:304:403:0:4/64"]}
      - {run: ADD c, args: "IP=2001:db8:480:603d:304:403:0:5", code: 104}
  - id: C4
    shows: the network's configuration overrides the flat file, which provides the missing values
    files:
      flat.conf: |
        {"datastore": "kubernetes", "kubernetes": {"kubeconfig": "/none"}, "log_level": "debug",
         "log_file": "{dir}/flat.log", "gateway": "192.168.5.5", "leader_lease_duration": 1500}
    ipam:
      range: 192.168.1.0/24
      gateway: 192.168.10.1
      leader_lease_duration: 3000
      configuration_path: "{dir}/flat.conf"
      log_level: null
    steps:
      - run: ADD a
        part: {ips: [{gateway: 192.168.10.1}]}
        contain:
          "{dir}/flat.log": ["sets datastore, kubernetes", "ipam.kubernetes is not needed", done]
  - id: C4.filled
    shows: a gateway from the flat file is returned
    files: {flat.conf: '{"gateway": "192.168.5.5", "routes": [{"dst": "10.0.0.0/8"}]}'}
    ipam: {range: 192.168.5.0/24, configuration_path: "{dir}/flat.conf"}
    steps:
      - run: ADD a
        result:
          cniVersion: 1.0.0
          ips: [{address: 192.168.5.1/24, gateway: 192.168.5.5}]
          routes: [{dst: 10.0.0.0/8}]
  - id: C4.broken
    shows: the error for an invalid flat file names it; a DEL succeeds
    files: {flat.conf: '{"gateway": '}
    ipam: {range: 192.168.5.0/24, configuration_path: "{dir}/flat.conf"}
    steps:
      - {run: ADD a, code: 7, msg: [ipam.configuration_path, flat.conf, correct or remove it]}
      - {run: DEL a, stdout: "", log: [is not JSON]}
  - id: C5
    shows: enable_overlapping_ranges of the network overrides the flat file; true overrides false
    files: {flat.conf: '{"enable_overlapping_ranges": false}'}
    ipam:
      range: 10.5.0.0/24
      enable_overlapping_ranges: true
      configuration_path: "{dir}/flat.conf"
    steps:
      - {run: ADD a, ips: [10.5.0.1/24], held: [10.5.0.1 a], heldIn: {"own:{row}:10.5.0.0/24": []}}
      - run: ADD b
        ipam: {enable_overlapping_ranges: null}
        ips: [10.5.0.2/24]
        held: [10.5.0.1 a, 10.5.0.2 b]
  - id: C6
    shows: and false overrides true
    files: {flat.conf: '{"enable_overlapping_ranges": true}'}
    ipam:
      range: 10.6.0.0/24
      enable_overlapping_ranges: false
      configuration_path: "{dir}/flat.conf"
    steps:
      - {run: ADD a, ips: [10.6.0.1/24], held: [], heldIn: {"own:{row}:10.6.0.0/24": [10.6.0.1 a]}}
      - {run: DEL a, stdout: "", heldIn: {"own:{row}:10.6.0.0/24": []}}
  - id: C7
    shows: a plugin gets the configuration of one network; a list of plugins has no ipam section
    config: {ipam: null, type: null, plugins: [{type: macvlan, ipam: {type: quorate, range: 10.0.0.0/24}}]}
    steps:
      - {run: ADD a, code: 7, msg: [ipam is missing], held: []}
      - run: validate
        part: {networks: [{name: "{row}", plan: {addresses: [{choices: [{range: 10.0.0.0/24, count: "254"}]}]}}], warnings: 0}
  - id: C8
    shows: an ipam section for another plugin
    ipam: {type: static, range: 10.0.0.0/24}
    steps:
      - {run: ADD a, code: 7, msg: ['ipam.type "static"', quorate], held: []}
      - {run: DEL a, stdout: ""}
  - id: C9
    shows: no ipam section
    config: {ipam: null}
    steps:
      - {run: ADD a, code: 7, msg: [ipam is missing], held: []}
  - id: C10
    shows: Quorate needs no flat file; if a configured one is missing, this is logged
    ipam: {range: 10.10.10.0/24, configuration_path: "{dir}/none.conf"}
    steps:
      - {run: ADD a, ips: [10.10.10.1/24], log: ["none.conf does not exist"]}
      - {run: ADD b, ipam: {configuration_path: null}, ips: [10.10.10.2/24], silent: [does not exist]}
  - id: C11
    shows: leading zeros are ignored in a range with two ends
    ipam: {range: 00192.00168.1.5-000000192.168.1.25/24}
    steps:
      - {run: ADD a, ips: [192.168.1.5/24]}
      - {run: ADD b, args: IP=192.168.1.26, code: 104}
  - id: C12
    shows: likewise in a CIDR
    ipam: {range: 00192.00168.1.0/24}
    steps:
      - {run: ADD a, ips: [192.168.1.1/24]}
  - id: C13
    shows: likewise in range_start
    ipam: {range: 00192.00168.1.0/24, range_start: 00192.00168.1.44}
    steps:
      - {run: ADD a, ips: [192.168.1.44/24]}
  - id: C14
    shows: likewise in range_end
    ipam: {range: 00192.00168.1.0/24, range_start: 00192.00168.1.44, range_end: 00192.00168.01.209}
    steps:
      - {run: ADD a, args: IP=192.168.1.209, ips: [192.168.1.209/24]}
      - {run: ADD b, args: IP=192.168.1.210, code: 104}
  - id: C15
    shows: a cron expression is accepted, and logged as not needed
    ipam: {range: 10.0.0.0/24, reconciler_cron_expression: "30 4 * * *", strict: true}
    steps:
      - {run: ADD a, ips: [10.0.0.1/24], log: [ipam.reconciler_cron_expression is not needed]}
  - id: C15.odd
    shows: an invalid one is accepted as well
    ipam: {range: 10.0.0.0/24, reconciler_cron_expression: sometimes}
    steps:
      - {run: ADD a, ips: [10.0.0.1/24]}
  - id: C16
    shows: a range whose start is far from the network of its end
    ipam: {range: 192.168.1.5-192.168.2.25/28, gateway: 192.168.10.1}
    steps:
      - {run: ADD a, code: 7, msg: [its start is not in 192.168.2.16/28], held: []}
  - id: C17
    shows: a configuration that is not JSON
    steps:
      - run: ADD a
        stdin: '{"cniVersion": "1.0.0", "name": "x", "ipam": {asdf}}'
        code: 6
        msg: [not JSON]
        details: [line 1 column]
        held: []
  - id: C18
    shows: a range within one octet has exactly its addresses
    ipam: {range: 192.168.2.225-192.168.2.230/28}
    steps:
      - {run: ADD a, ips: [192.168.2.225/28]}
      - {run: ADD b, ips: [192.168.2.226/28]}
      - {run: ADD c, ips: [192.168.2.227/28]}
      - {run: ADD d, ips: [192.168.2.228/28]}
      - {run: ADD e, ips: [192.168.2.229/28]}
      - {run: ADD f, ips: [192.168.2.230/28]}
      - {run: ADD g, code: 101, msg: [POOL_EXHAUSTED]}
  - id: C19
    shows: Quorate refuses a range whose end is before its start
    ipam: {range: 192.168.2.230-192.168.2.225/28}
    steps:
      - {run: ADD a, code: 7, msg: [ipam.range, 192.168.2.225, the end is before the start, swap], held: []}
  - id: C19.lenient
    shows: with `lenient` it accepts the range like whereabouts
    ipam: {range: 192.168.2.230-192.168.2.225/28, lenient: true}
    steps:
      - {run: ADD a, ips: [192.168.2.230/28]}
      - {run: ADD b, args: IP=192.168.2.238, ips: [192.168.2.238/28]}
      - {run: ADD c, args: IP=192.168.2.239, code: 104}
      - {run: ADD d, args: IP=192.168.2.229, code: 104}
  - id: C20
    shows: a range whose start is not in the network of its end
    ipam: {range: 192.168.1.5-192.168.2.25/24}
    steps:
      - {run: ADD a, code: 7, msg: [its start is not in 192.168.2.0/24], held: []}
  - id: C21
    shows: Quorate refuses an invalid range_start
    ipam: {range: 10.0.0.0/24, range_start: not-an-ip}
    steps:
      - {run: ADD a, code: 7, msg: ['ipam.range_start "not-an-ip"', not an IP address], held: []}
      - {run: ADD a, ipam: {range_start: null, range_end: 10.0.0}, code: 7, msg: [ipam.range_end]}
      - {run: DEL a, stdout: ""}
  - id: C22
    shows: Quorate refuses bounds outside the network
    ipam: {range: 10.0.0.0/24}
    steps:
      - {run: ADD a, ipam: {range_start: 10.0.1.9}, code: 7, msg: ['ipam.range_start "10.0.1.9"', not in 10.0.0.0/24]}
      - {run: ADD a, ipam: {range_end: 9.255.255.255}, code: 7, msg: [ipam.range_end, not in 10.0.0.0/24]}
      - {run: ADD a, ipam: {range_end: "fd00::1"}, code: 7, msg: [ipam.range_end, of another family], held: []}
  - id: C22.lenient
    shows: with `lenient` it ignores them
    ipam: {range: 10.0.0.0/24, range_start: 10.0.1.9, range_end: 10.0.2.9, lenient: true}
    steps:
      - {run: ADD a, ips: [10.0.0.1/24]}
      - {run: ADD b, args: IP=10.0.0.254, ips: [10.0.0.254/24]}
  - id: C23
    shows: Quorate refuses bounds of host-local beside a range of whereabouts, and only warns of them with `lenient`
    ipam: {range: 10.0.0.0/24, rangeStart: 10.0.0.9, rangeEnd: 10.0.0.19}
    steps:
      - {run: ADD a, code: 7, msg: [is host-local], held: []}
      - run: ADD a
        ipam: {lenient: true}
        ips: [10.0.0.1/24]
        log: [ipam.rangeStart, is host-local, ipam.rangeEnd]
      - {run: ADD b, ipam: {strict: true}, code: 2, msg: [ipam.range, '="10.0.0.'], held: [10.0.0.1 a]}
  - id: C23.subnet
    shows: with a subnet they apply
    ipam: {subnet: 10.0.0.0/24, rangeStart: 10.0.0.9, rangeEnd: 10.0.0.10, strict: true}
    steps:
      - {run: ADD a, part: {ips: [{address: 10.0.0.9/24, gateway: 10.0.0.1}]}}
      - {run: ADD b, ips: [10.0.0.10/24]}
      - {run: ADD c, code: 101}
  - id: C23.twice
    shows: a range that is repeated in the format of host-local provides only one address, as in whereabouts
    ipam: {range: 10.0.0.0/24, subnet: 10.0.0.0/24, rangeStart: 10.0.0.9, gateway: 10.9.9.9}
    steps:
      - {run: ADD a, code: 7, msg: [ipam.rangeStart=], held: []}
      - run: ADD a
        ipam: {lenient: true}
        result: {cniVersion: 1.0.0, ips: [{address: 10.0.0.1/24, gateway: 10.9.9.9}]}
        log: [ipam.subnet=, ipam.range already names this range, ipam.rangeStart=]
      - {run: ADD b, ipam: {subnet: null, rangeStart: null, ranges: [[{subnet: 10.0.0.0/16}]]}, ips: [10.0.0.2/24]}
      - run: ADD c
        ipam: {subnet: 10.1.0.0/24, rangeStart: null, gateway: null}
        ips: [10.1.0.2/24, 10.0.0.3/24]
        log: [ipam.subnet adds a second address]
  - id: C24
    shows: an unknown key about addresses is an error, which `lenient` turns into a warning with its value
    ipam: {range: 10.0.0.0/24, gatway: 10.0.0.1}
    steps:
      - {run: ADD a, code: 7, msg: ['ipam.gatway="10.0.0.1" is an unknown field'], held: []}
      - {run: ADD a, ipam: {lenient: true}, ips: [10.0.0.1/24], log: ['ipam.gatway="10.0.0.1" is an unknown field']}
      - {run: ADD b, ipam: {strict: true}, code: 2, msg: ['ipam.gatway="10.0.0.1"']}
      - run: ADD b
        ipam: {gatway: null, strict: true, range: null, ipRanges: [{range: 10.0.0.0/24, rnge: x}]}
        code: 2
        msg: ['ipam.ipRanges[0].rnge="x"']
  - id: C24.known
    shows: every key of whereabouts is accepted, even with `strict`
    files: {flat.conf: "{}"}
    ipam:
      strict: true
      name: n
      routes: [{dst: 10.0.0.0/8}]
      datastore: kubernetes
      addresses: [{address: 192.0.2.9/24}]
      ipRanges: [{range: "fd00::/64", range_start: "fd00::2", range_end: "fd00::9", exclude: ["fd00::4"]}]
      exclude: [10.7.0.1/32]
      dns: {nameservers: [10.0.0.53]}
      range: 10.7.0.0/24
      range_start: 10.7.0.1
      range_end: 10.7.0.9
      gateway: 10.7.0.2
      etcd_host: 10.0.0.1:2379
      etcd_username: u
      etcd_password: p
      etcd_key_file: /k
      etcd_cert_file: /c
      etcd_ca_cert_file: /ca
      leader_lease_duration: 1500
      leader_renew_deadline: 1000
      leader_retry_period: 500
      log_file: "{dir}/log"
      log_level: verbose
      reconciler_cron_expression: "30 4 * * *"
      enable_overlapping_ranges: true
      sleep_for_race: 3
      node_slice_size: /22
      kubernetes: {kubeconfig: /k, k8s_api_root: /api}
      configuration_path: "{dir}/flat.conf"
      network_name: "{row}-named"
    steps:
      - run: ADD a
        ips: [10.7.0.3/24, "fd00::2/64", 192.0.2.9/24]
        heldIn: {"{row}-named": [10.7.0.3 a, "fd00::2 a"]}
        silent: [unknown]
        contain: {"{dir}/log": [done]}
  - id: C24.hostlocal
    shows: the same for every key of host-local
    files: {resolv.conf: "nameserver 10.0.0.53\nsearch example.com\n"}
    ipam:
      strict: true
      routes: [{dst: 10.0.0.0/8, gw: 10.8.0.1}]
      dataDir: /var/lib/cni
      resolvConf: "{dir}/resolv.conf"
      ranges:
        - [{subnet: 10.8.0.0/24, rangeStart: 10.8.0.5, rangeEnd: 10.8.0.6, gateway: 10.8.0.1}, {subnet: 10.8.1.0/24}]
        - [{subnet: "fd00:8::/64"}]
    steps:
      - run: ADD a
        result:
          cniVersion: 1.0.0
          ips: [{address: 10.8.0.5/24, gateway: 10.8.0.1}, {address: "fd00:8::2/64", gateway: "fd00:8::1"}]
          routes: [{dst: 10.0.0.0/8, gw: 10.8.0.1}]
          dns: {nameservers: [10.0.0.53], search: [example.com]}
        log: [ipam.dataDir is not needed]
      - {run: ADD b, ips: [10.8.0.6/24, "fd00:8::3/64"]}
      - {run: ADD c, ips: [10.8.1.2/24, "fd00:8::4/64"]}
      - run: ADD d
        ipam: {ranges: [[{subnet: 10.8.0.0/16}], [{subnet: 10.8.9.0/24}]]}
        code: 7
        msg: ["ipam.ranges[1]", overlaps with 10.8.0.1 to 10.8.255.254]
  - id: C25
    shows: Quorate refuses a configuration without any address
    ipam: {gateway: 10.0.0.1}
    steps:
      - {run: ADD a, code: 7, msg: [ipam.range is missing, no IP ranges specified], held: []}
  - id: C25.static
    shows: static addresses alone are enough, and need no cluster
    ipam: {addresses: [{address: 10.0.0.9/24, gateway: 10.0.0.1}]}
    nodes: {none: {endpoints: [{name: q, address: "127.0.0.1:1"}]}}
    steps:
      - run: ADD a
        node: none
        result: {cniVersion: 1.0.0, ips: [{address: 10.0.0.9/24, gateway: 10.0.0.1}]}
        held: []
  - id: C26
    shows: range and ipRanges together; range comes first
    ipam: {range: 10.1.0.0/24, ipRanges: [{range: 10.2.0.0/24}, {range: "fd00::/64"}]}
    steps:
      - {run: ADD a, ips: [10.1.0.1/24, 10.2.0.1/24, "fd00::1/64"]}
      - {run: DEL a, stdout: "", held: []}
  - id: C27
    shows: Quorate needs no configured data store
    ipam: {range: 10.0.0.0/24, datastore: kubernetes, kubernetes: {kubeconfig: ""}, strict: true}
    steps:
      - {run: ADD a, ips: [10.0.0.1/24], log: [ipam.datastore is not needed]}
  - id: C28
    shows: an invalid gateway
    ipam: {range: 10.0.0.0/24, gateway: foo}
    steps:
      - {run: ADD a, code: 7, msg: ['ipam.gateway "foo"', not an IP address], held: []}
  - id: C29
    shows: two addresses of a family need version 0.3.0
    version: ""
    ipam: {addresses: [{address: 10.0.0.1/24}, {address: 10.0.1.1/24}]}
    steps:
      - {run: ADD a, code: 7, msg: [CNI version 0.1.0 does not support more than 1 address per family]}
      - {run: ADD a, config: {cniVersion: 0.1.0}, code: 7, msg: [CNI version 0.1.0]}
      - {run: ADD a, config: {cniVersion: 0.2.0}, code: 7, msg: [CNI version 0.2.0]}
      - {run: ADD a, config: {cniVersion: 0.3.0}, ips: [10.0.0.1/24, 10.0.1.1/24]}
  - id: C29.pool
    shows: addresses of ranges count towards this limit, and nothing is assigned if it is exceeded
    version: 0.2.0
    ipam: {range: 10.0.0.0/24, addresses: [{address: 10.0.1.1/24}]}
    steps:
      - {run: ADD a, code: 7, msg: [CNI version 0.2.0 does not support], held: []}
  - id: C30
    shows: Quorate assigns the address in CNI_ARGS IP, and refuses one that is in no range
    ipam: {range: 192.168.1.0/24, gateway: 192.168.1.9}
    steps:
      - {run: ADD a, args: IP=10.1.1.9/24, code: 104, msg: [10.1.1.9], held: []}
      - {run: ADD a, args: IP=192.168.1.77/24, ips: [192.168.1.77/24], held: [192.168.1.77 a]}
      - {run: ADD b, args: IP=192.168.1.77, code: 103, msg: [192.168.1.77], held: [192.168.1.77 a]}
      - {run: ADD b, args: IP=192.168.1.9, code: 7, msg: [192.168.1.9 is a gateway]}
  - id: C30.several
    shows: one address per range, in any order
    ipam: {ipRanges: [{range: 10.0.0.0/24}, {range: "fd00::/64"}]}
    steps:
      - {run: ADD a, args: "IP=fd00::77,10.0.0.77", ips: [10.0.0.77/24, "fd00::77/64"]}
      - {run: ADD b, args: "IP=fd00::78", ips: [10.0.0.1/24, "fd00::78/64"]}
      - {run: ADD c, args: "IP=10.0.0.5,10.0.0.6", code: 104, held: [10.0.0.77, "fd00::77", 10.0.0.1, "fd00::78"]}
  - id: C30.gateway
    shows: CNI_ARGS GATEWAY is returned for addresses of the same network
    ipam: {range: 10.0.0.0/24, gateway: 10.0.0.1, addresses: [{address: 10.9.0.7/16, gateway: 10.9.0.1}]}
    steps:
      - run: ADD a
        args: IP=10.0.0.77/24;GATEWAY=10.0.0.254,10.9.255.254
        part: {ips: [{address: 10.0.0.77/24, gateway: 10.0.0.254}, {address: 10.9.0.7/16, gateway: 10.9.255.254}]}
      - run: ADD b
        args: GATEWAY=10.0.0.254
        part: {ips: [{address: 10.0.0.2/24, gateway: 10.0.0.1}, {gateway: 10.9.0.1}]}
      - {run: ADD c, args: GATEWAY=x, code: 4, msg: [CNI_ARGS GATEWAY "x"]}
  - id: C31
    shows: an invalid address in CNI_ARGS IP
    ipam: {range: 10.0.0.0/24}
    steps:
      - {run: ADD a, args: IP=10.0.0, code: 4, msg: ['CNI_ARGS IP "10.0.0"', not an IP address], held: []}
      - {run: ADD a, args: "IP=10.0.0.1/24,", ips: [10.0.0.1/24]}
  - id: C32
    shows: an unknown key in CNI_ARGS is refused, unless IgnoreUnknown is set; the keys of Kubernetes are accepted
    ipam: {range: 10.0.0.0/24}
    steps:
      - {run: ADD a, args: COLOUR=red, code: 4, msg: ['CNI_ARGS: unknown args ["COLOUR=red"]'], held: []}
      - {run: ADD a, args: COLOUR=red;IgnoreUnknown=1, ips: [10.0.0.1/24]}
      - {run: ADD b, args: K8S_POD_UID=u;K8S_POD_INFRA_CONTAINER_ID=b;K8S_POD_NAME=p, ips: [10.0.0.2/24]}
      - {run: DEL a, args: COLOUR=red, stdout: "", held: [10.0.0.2 b]}

  # ---- usable ranges -------------------------------------------------------------------------

  - id: H1
    shows: a /30 has two addresses
    ipam: {range: 192.168.21.100/30}
    steps:
      - {run: ADD a, ips: [192.168.21.101/30]}
      - {run: ADD b, ips: [192.168.21.102/30]}
      - {run: ADD c, code: 101, msg: [POOL_EXHAUSTED, 192.168.21.100/30, 2/2 used]}
  - id: H2
    shows: from a start to the end of a /24
    ipam: {range: 192.168.2.200/24, range_start: 192.168.2.23}
    steps:
      - {run: ADD a, ips: [192.168.2.23/24]}
      - {run: ADD b, args: IP=192.168.2.254, ips: [192.168.2.254/24]}
      - {run: ADD c, args: IP=192.168.2.255, code: 104}
      - {run: ADD d, args: IP=192.168.2.22, code: 104}
  - id: H3
    shows: from a start near the end
    ipam: {range: 192.168.2.200/24, range_start: 192.168.2.254}
    steps:
      - {run: ADD a, ips: [192.168.2.254/24]}
      - {run: ADD b, code: 101}
  - id: H4
    shows: a whole /24
    ipam: {range: 192.168.2.200/24}
    steps:
      - {run: ADD a, ips: [192.168.2.1/24]}
      - {run: ADD b, args: IP=192.168.2.254, ips: [192.168.2.254/24]}
      - {run: ADD c, args: IP=192.168.2.255, code: 104}
      - {run: ADD d, args: IP=192.168.2.0, code: 104}
  - id: H5
    shows: up to an end, which is included
    ipam: {range: 192.168.2.200/24, range_end: 192.168.2.100}
    steps:
      - {run: ADD a, ips: [192.168.2.1/24]}
      - {run: ADD b, args: IP=192.168.2.100, ips: [192.168.2.100/24]}
      - {run: ADD c, args: IP=192.168.2.101, code: 104}
  - id: H6
    shows: from a start up to an end
    ipam: {range: 192.168.2.200/24, range_start: 192.168.2.50, range_end: 192.168.2.100}
    steps:
      - {run: ADD a, ips: [192.168.2.50/24]}
      - {run: ADD b, args: IP=192.168.2.100, ips: [192.168.2.100/24]}
      - {run: ADD c, args: IP=192.168.2.101, code: 104}
      - {run: ADD d, args: IP=192.168.2.49, code: 104}
  - id: H7
    shows: bounds outside the network are ignored with `lenient`
    ipam: {range: 192.168.2.200/24, range_start: 192.168.1.150, range_end: 192.168.3.100, lenient: true}
    steps:
      - {run: ADD a, ips: [192.168.2.1/24]}
      - {run: ADD b, args: IP=192.168.2.254, ips: [192.168.2.254/24]}
      - {run: ADD c, ipam: {lenient: null}, code: 7, msg: [ipam.range_start]}
  - id: H8
    shows: an end before the start is ignored with `lenient`
    ipam: {range: 192.168.2.200/24, range_start: 192.168.2.100, range_end: 192.168.2.50, lenient: true}
    steps:
      - {run: ADD a, ips: [192.168.2.100/24]}
      - {run: ADD b, args: IP=192.168.2.254, ips: [192.168.2.254/24]}
      - {run: ADD c, ipam: {lenient: null}, code: 7, msg: [ipam.range_end, swap]}
  - id: H9
    shows: a range with the same start and end has one address
    ipam: {range: 192.168.2.200/24, range_start: 192.168.2.100, range_end: 192.168.2.100}
    steps:
      - {run: ADD a, ips: [192.168.2.100/24]}
      - {run: ADD b, code: 101}
  - id: H10
    shows: an IPv6 /116 has neither its all-zeros nor its all-ones address
    ipam: {range: "2001::0/116"}
    steps:
      - {run: ADD a, ips: ["2001::1/116"]}
      - {run: ADD b, args: "IP=2001::ffe", ips: ["2001::ffe/116"]}
      - {run: ADD c, args: "IP=2001::fff", code: 104}
      - {run: ADD d, args: "IP=2001::", code: 104}
  - id: H11
    shows: likewise a /124
    ipam: {range: "2001::0/124"}
    steps:
      - {run: ADD a, ips: ["2001::1/124"]}
      - {run: ADD b, args: "IP=2001::e", ips: ["2001::e/124"]}
      - {run: ADD c, args: "IP=2001::f", code: 104}
  - id: H12
    shows: likewise a /96
    ipam: {range: "2001:db8:abcd:0012::0/96"}
    steps:
      - {run: ADD a, ips: ["2001:db8:abcd:12::1/96"]}
      - {run: ADD b, args: "IP=2001:db8:abcd:12::ffff:fffe", ips: ["2001:db8:abcd:12::ffff:fffe/96"]}
      - {run: ADD c, args: "IP=2001:db8:abcd:12::ffff:ffff", code: 104}
  - id: H13
    shows: likewise a /64
    ipam: {range: "2001:db8:abcd:0012::0/64"}
    steps:
      - {run: ADD a, ips: ["2001:db8:abcd:12::1/64"]}
      - run: ADD b
        args: IP=2001:db8:abcd:12:ffff:ffff:ffff:fffe
        ips: ["2001:db8:abcd:12:ffff:ffff:ffff:fffe/64"]
      - {run: ADD c, args: "IP=2001:db8:abcd:12:ffff:ffff:ffff:ffff", code: 104}
  - id: H14
    shows: an IPv6 end
    ipam: {range: "2001:db8:abcd:0012::0/64", range_end: "2001:db8:abcd:0012::100"}
    steps:
      - {run: ADD a, ips: ["2001:db8:abcd:12::1/64"]}
      - {run: ADD b, args: "IP=2001:db8:abcd:12::100", ips: ["2001:db8:abcd:12::100/64"]}
      - {run: ADD c, args: "IP=2001:db8:abcd:12::101", code: 104}
  - id: H15
    shows: an IPv6 start and end
    ipam: {range: "2001:db8:abcd:0012::0/64", range_start: "2001:db8:abcd:12::50", range_end: "2001:db8:abcd:0012::100"}
    steps:
      - {run: ADD a, ips: ["2001:db8:abcd:12::50/64"]}
      - {run: ADD b, args: "IP=2001:db8:abcd:12::100", ips: ["2001:db8:abcd:12::100/64"]}
      - {run: ADD c, args: "IP=2001:db8:abcd:12::4f", code: 104}
  - id: H16
    shows: IPv6 bounds outside the network are ignored with `lenient`
    ipam: {range: "2001:db8:abcd:0012::0/64", range_start: "2000:db8:abcd:12::50", range_end: "2003:db8:abcd:12::100", lenient: true}
    steps:
      - {run: ADD a, ips: ["2001:db8:abcd:12::1/64"]}
      - run: ADD b
        args: IP=2001:db8:abcd:12:ffff:ffff:ffff:fffe
        ips: ["2001:db8:abcd:12:ffff:ffff:ffff:fffe/64"]
      - {run: ADD c, ipam: {lenient: null}, code: 7, msg: [ipam.range_start]}
  - id: H17
    shows: an IPv6 end before the start is ignored with `lenient`
    ipam: {range: "2001:db8:abcd:0012::0/64", range_start: "2001:db8:abcd:12::100", range_end: "2001:db8:abcd:12::50", lenient: true}
    steps:
      - {run: ADD a, ips: ["2001:db8:abcd:12::100/64"]}
      - {run: ADD b, ipam: {lenient: null}, code: 7, msg: [ipam.range_end, swap]}
  - id: H18
    shows: an IPv6 range with the same start and end has one address
    ipam: {range: "2001:db8:abcd:0012::0/64", range_start: "2001:db8:abcd:12::100", range_end: "2001:db8:abcd:12::100"}
    steps:
      - {run: ADD a, ips: ["2001:db8:abcd:12::100/64"]}
      - {run: ADD b, code: 101, msg: [POOL_EXHAUSTED]}
  - id: H19
    shows: an IPv6 start at the network's own address changes nothing
    ipam: {range: "2001:db8:abcd:0012::0/64", range_start: "2001:db8:abcd:12::", range_end: "2001:db8:abcd:12::2"}
    steps:
      - {run: ADD a, ips: ["2001:db8:abcd:12::1/64"]}
      - {run: ADD b, ips: ["2001:db8:abcd:12::2/64"]}
      - {run: ADD c, code: 101}
  - id: H20
    shows: the smallest networks are refused, and the error says what to do
    ipam: {range: 192.168.21.100/31}
    steps:
      - {run: ADD a, code: 7, msg: [too small to allocate from, wholePrefix]}
      - {run: ADD a, ipam: {range: 192.168.21.100/32}, code: 7, msg: [too small]}
      - {run: ADD a, ipam: {range: "fd00::/127"}, code: 7, msg: [too small]}
      - {run: ADD a, ipam: {range: "fd00::7/128"}, code: 7, msg: [too small], held: []}
  - id: H20.whole
    shows: with wholePrefix, Quorate assigns all of their addresses
    ipam: {range: 192.168.21.100/31, wholePrefix: true}
    steps:
      - {run: ADD a, ips: [192.168.21.100/31]}
      - {run: ADD b, ips: [192.168.21.101/31]}
      - {run: ADD c, code: 101}
      - {run: ADD d, ipam: {range: 192.168.21.9/32}, ips: [192.168.21.9/32]}
      - {run: ADD e, ipam: {range: "fd00::6/127"}, ips: ["fd00::6/127"]}
      - {run: ADD f, ipam: {range: "fd00::9/128"}, ips: ["fd00::9/128"]}
      - {run: ADD g, ipam: {range: 192.168.22.0/29}, ips: [192.168.22.0/29]}
  - id: H20.gateway
    shows: Quorate never assigns the gateway
    ipam: {range: 192.168.21.100/30, gateway: 192.168.21.101}
    steps:
      - run: ADD a
        part: {ips: [{address: 192.168.21.102/30, gateway: 192.168.21.101}]}
      - {run: ADD b, code: 101, msg: [1/1 used]}
  - id: H20.zero
    shows: an address that ends in 0 is assigned like any other in a large network
    ipam: {range: 192.168.2.0/23, range_start: 192.168.2.255}
    steps:
      - {run: ADD a, ips: [192.168.2.255/23]}
      - {run: ADD b, ips: [192.168.3.0/23]}

  # ---- arithmetic ----------------------------------------------------------------------------

  - id: H21
    shows: the next address after .255 is in the next octet
    ipam: {range: 192.0.0.0/7, range_start: 192.168.2.255}
    steps:
      - {run: ADD a, ips: [192.168.2.255/7]}
      - {run: ADD b, ips: [192.168.3.0/7]}
      - {run: ADD c, ipam: {range_start: 192.168.255.255}, ips: [192.168.255.255/7]}
      - {run: ADD d, ipam: {range_start: 192.168.255.255}, ips: [192.169.0.0/7]}
  - id: H22
    shows: the same for groups of IPv6 addresses
    ipam: {range: "ff02::/16", range_start: "ff02::ff"}
    steps:
      - {run: ADD a, ips: ["ff02::ff/16"]}
      - {run: ADD b, ips: ["ff02::100/16"]}
      - {run: ADD c, ipam: {range_start: "ff02::ffff"}, ips: ["ff02::ffff/16"]}
      - {run: ADD d, ipam: {range_start: "ff02::ffff"}, ips: ["ff02::1:0/16"]}
      - {run: ADD e, ipam: {range_start: "ff02::ffff:ffff:ffff:ffff"}, ips: ["ff02::ffff:ffff:ffff:ffff/16"]}
      - {run: ADD f, ipam: {range_start: "ff02::ffff:ffff:ffff:ffff"}, ips: ["ff02:0:0:1::/16"]}
  - id: H23
    shows: the address before another
    notApplicable: a helper; nothing here counts down, and addresses are numbers of 128 bits
  - id: H24
    shows: both ends and the middle are in a range
    ipam: {range: 192.168.0.0/14, range_start: 192.168.0.0, range_end: 192.169.0.0}
    steps:
      - {run: ADD b, args: IP=192.168.255.100, ips: [192.168.255.100/14]}
      - {run: ADD c, args: IP=192.169.0.0, ips: [192.169.0.0/14]}
      - {run: ADD d, ipam: {range_start: 192.168.0.1}, args: IP=192.168.0.1, ips: [192.168.0.1/14]}
  - id: H25
    shows: addresses next to a range are not in it
    ipam: {range: 192.0.0.0/8, range_start: 192.168.0.0, range_end: 192.169.0.0}
    steps:
      - {run: ADD a, args: IP=192.169.0.1, code: 104}
      - {run: ADD b, args: IP=192.167.255.255, code: 104}
      - {run: ADD c, args: IP=192.169.255.100, code: 104, held: []}
  - id: H26
    shows: likewise with IPv6
    ipam: {range: "2000::/16", range_start: "2000::1", range_end: "2000:1::"}
    steps:
      - {run: ADD a, args: "IP=2000::ffff:ffcc", ips: ["2000::ffff:ffcc/16"]}
      - {run: ADD b, args: "IP=2000:1::1", code: 104}
      - {run: ADD c, args: "IP=2000::", code: 104}
      - {run: ADD d, args: "IP=2000:1::", ips: ["2000:1::/16"]}
  - id: H27
    shows: network and broadcast address of a /23
    ipam: {range: 192.168.0.0/23}
    steps:
      - {run: ADD a, ips: [192.168.0.1/23]}
      - {run: ADD b, args: IP=192.168.1.254, ips: [192.168.1.254/23]}
      - {run: ADD c, args: IP=192.168.1.255, code: 104}
      - {run: ADD d, args: IP=192.168.0.0, code: 104}
  - id: H28
    shows: broadcast addresses of the smallest networks
    ipam: {range: "2000::/126"}
    steps:
      - {run: ADD a, args: "IP=2000::3", code: 104}
      - {run: ADD b, args: "IP=2000::2", ips: ["2000::2/126"]}
      - {run: ADD c, ipam: {range: 192.168.0.0/31, wholePrefix: true}, args: IP=192.168.0.1, ips: [192.168.0.1/31]}
      - {run: ADD d, ipam: {range: "2000:9::/127", wholePrefix: true}, args: "IP=2000:9::1", ips: ["2000:9::1/127"]}
  - id: H29
    shows: offsets between addresses
    notApplicable: a helper of a pool that stores offsets; here a pool stores addresses
  - id: H30
    shows: negative offsets
    notApplicable: as H29
  - id: H31
    shows: offsets across an octet
    notApplicable: as H29
  - id: H32
    shows: offsets of IPv6
    notApplicable: as H29
  - id: H33
    shows: families are not mixed
    ipam: {range: 192.168.3.0/24}
    steps:
      - {run: ADD a, args: "IP=ff02::1", code: 104, msg: ["ff02::1"]}
      - {run: ADD b, ipam: {range: "ff02::/64"}, args: IP=192.168.3.1, code: 104, held: []}
      - {run: ADD c, ipam: {range: "192.168.3.5-ff02::9/64"}, code: 7, msg: [its start is not in]}
  - id: H34
    shows: adding a number to an address
    notApplicable: as H29
  - id: H35
    shows: an offset that borrows
    notApplicable: as H29
  - id: H35.wide
    shows: IPv6 addresses with the same low 64 bits are different
    ipam: {range: "2001:db8::/32", range_start: "2001:db8:0:0:1::5", range_end: "2001:db8:ffff::"}
    steps:
      - {run: ADD a, args: "IP=2001:db8:1::1:0:0:5", ips: ["2001:db8:1:0:1::5/32"]}
      - {run: ADD b, args: "IP=2001:db8:2::1:0:0:5", ips: ["2001:db8:2:0:1::5/32"]}
      - {run: ADD c, ips: ["2001:db8::1:0:0:5/32"]}

  # ---- allocation ----------------------------------------------------------------------------

  - id: A1
    shows: the first address of a /24
    ipam: {range: 192.168.1.1/24}
    steps:
      - {run: ADD a, ips: [192.168.1.1/24], held: [192.168.1.1 a/eth0]}
  - id: A2
    shows: the first address of an IPv6 /112
    ipam: {range: "caa5::0/112"}
    steps:
      - {run: ADD a, ips: ["caa5::1/112"], held: ["caa5::1 a/eth0"]}
  - id: A3
    shows: the first address of a /80
    ipam: {range: "caa5:0:0:7::0/80"}
    steps:
      - {run: ADD a, ips: ["caa5:0:0:7::1/80"]}
  - id: A4
    shows: host bits of an IPv6 range are dropped
    ipam: {range: "fd::1/116"}
    steps:
      - {run: ADD a, ips: ["fd::1/116"]}
      - {run: ADD b, ips: ["fd::2/116"]}
  - id: A5
    shows: a /64 is as fast as a /116
    ipam: {range: "fd::1/64"}
    steps:
      - {run: ADD a, ips: ["fd::1/64"], withinMs: 5000}
  - id: A6
    shows: an excluded CIDR
    ipam: {range: 192.168.0.0/29, exclude: [192.168.0.0/30]}
    steps:
      - {run: ADD a, ips: [192.168.0.4/29]}
      - {run: ADD b, args: IP=192.168.0.2, code: 104}
  - id: A7
    shows: an excluded address without a prefix length excludes only itself
    ipam: {range: 192.168.0.0/29, exclude: [192.168.0.1]}
    steps:
      - {run: ADD a, ips: [192.168.0.2/29]}
  - id: A8
    shows: an exclusion that cannot be parsed
    ipam: {range: 192.168.0.0/29, exclude: [192.168.0.1/123]}
    steps:
      - {run: ADD a, code: 7, msg: ['ipam.exclude "192.168.0.1/123"', could not parse exclude range], held: []}
  - id: A9
    shows: an excluded IPv6 CIDR
    ipam: {range: "100::2:1/125", exclude: ["100::2:1/126"]}
    steps:
      - {run: ADD a, ips: ["100::2:4/125"]}
  - id: A10
    shows: an excluded IPv6 address without a length
    ipam: {range: "100::2:1/125", exclude: ["100::2:1"]}
    steps:
      - {run: ADD a, ips: ["100::2:2/125"]}
  - id: A11
    shows: an IPv6 exclusion that cannot be parsed
    ipam: {range: "100::2:1/125", exclude: ["100::2::1"]}
    steps:
      - {run: ADD a, code: 7, msg: ['ipam.exclude "100::2::1"', could not parse exclude range], held: []}
  - id: A12
    shows: excluding the network's own address of a /30 changes nothing
    ipam: {range: "2001:db8::/30", exclude: ["2001:db8::/32"]}
    steps:
      - {run: ADD a, ips: ["2001:db9::/30"], withinMs: 5000}
  - id: A13
    shows: exclusions in any order, also with host bits
    ipam: {range: 192.168.0.0/28, exclude: [192.168.0.0/30, 192.168.0.6/31, 192.168.0.8/31, 192.168.0.4/30]}
    steps:
      - {run: ADD a, ips: [192.168.0.10/28]}
      - {run: ADD b, ips: [192.168.0.11/28]}
  - id: A14
    shows: likewise with IPv6
    ipam: {range: "100::2:0/124", exclude: ["100::2:8/127", "100::2:0/126", "100::2:6/127", "100::2:4/126"]}
    steps:
      - {run: ADD a, ips: ["100::2:a/124"]}
  - id: A15
    shows: an exclusion leaves no address
    ipam: {range: 192.168.0.0/29, exclude: [192.168.0.0/30]}
    steps:
      - {run: ADD a, ips: [192.168.0.4/29]}
      - {run: ADD b, ips: [192.168.0.5/29]}
      - {run: ADD c, ips: [192.168.0.6/29]}
      - {run: ADD d, code: 101, msg: [POOL_EXHAUSTED, 192.168.0.0/29, widen], held: [192.168.0.4, 192.168.0.5, 192.168.0.6]}
  - id: A16
    shows: everything excluded
    ipam: {range: 192.168.0.0/29, exclude: [192.168.0.0/30, 192.168.0.4/30]}
    steps:
      - {run: ADD a, code: 101, msg: [POOL_EXHAUSTED], held: []}
  - id: A17
    shows: exclusions leave no address of an IPv6 range
    ipam: {range: "100::2:1/125", exclude: ["100::2:4/126"]}
    steps:
      - {run: ADD a, ips: ["100::2:1/125"]}
      - {run: ADD b, ips: ["100::2:2/125"]}
      - {run: ADD c, ips: ["100::2:3/125"]}
      - {run: ADD d, code: 101}
  - id: A18
    shows: a start at the network's own address changes nothing
    ipam: {range: 192.168.0.0/29, range_start: 192.168.0.0}
    steps:
      - {run: ADD a, ips: [192.168.0.1/29]}
  - id: A19
    shows: an end outside the network is ignored with `lenient`
    ipam: {range: 192.168.0.0/29, range_start: 192.168.0.0, range_end: 192.168.0.8, lenient: true}
    steps:
      - {run: ADD a, ips: [192.168.0.1/29]}
      - {run: ADD b, args: IP=192.168.0.6, ips: [192.168.0.6/29]}
      - {run: ADD c, ipam: {lenient: null}, code: 7, msg: ['ipam.range_end "192.168.0.8"']}
  - id: A20
    shows: an end at the broadcast address changes nothing
    ipam: {range: 192.168.0.0/30, range_end: 192.168.0.3}
    steps:
      - {run: ADD a, ips: [192.168.0.1/30]}
      - {run: ADD b, ips: [192.168.0.2/30]}
      - {run: ADD c, code: 101}
  - id: A21
    shows: the first address of an empty range is its start
    ipam: {range: 192.168.1.0/28, range_start: 192.168.1.1, range_end: 192.168.1.6}
    steps:
      - {run: ADD a, ips: [192.168.1.1/28], held: [192.168.1.1 a]}
  - id: A22
    shows: then the next one
    ipam: {range: 192.168.1.0/28, range_start: 192.168.1.1, range_end: 192.168.1.6}
    steps:
      - {run: ADD a, ips: [192.168.1.1/28]}
      - {run: ADD b, ips: [192.168.1.2/28]}
      - {run: ADD c, ips: [192.168.1.3/28]}
      - {run: ADD d, ips: [192.168.1.4/28], held: [192.168.1.1 a, 192.168.1.2 b, 192.168.1.3 c, 192.168.1.4 d]}
  - id: A23
    shows: gaps are filled first
    ipam: {range: 192.168.1.0/28, range_start: 192.168.1.1, range_end: 192.168.1.6}
    steps:
      - {run: ADD a, ips: [192.168.1.1/28]}
      - {run: ADD b, ips: [192.168.1.2/28]}
      - {run: ADD c, args: IP=192.168.1.5, ips: [192.168.1.5/28]}
      - {run: ADD d, ips: [192.168.1.3/28], held: [192.168.1.1, 192.168.1.2, 192.168.1.3, 192.168.1.5]}
  - id: A23.reserved
    shows: Quorate assigns reserved addresses only to the pod that they are reserved for
    ipam: {range: 192.168.1.0/28}
    reservations: [{first: 192.168.1.1, last: 192.168.1.3}, {first: 192.168.1.4, identity: ns/db-0}]
    steps:
      - {run: ADD a, ips: [192.168.1.5/28]}
      - {run: ADD b, args: IP=192.168.1.2, code: 103}
      - {run: ADD c, args: K8S_POD_NAMESPACE=ns;K8S_POD_NAME=db-0;IP=192.168.1.4, ips: [192.168.1.4/28]}

  # ---- verbs ---------------------------------------------------------------------------------

  - id: W1
    shows: a newer sandbox of the same pod interface inherits the address
    version: 0.3.1
    ipam: {range: 192.168.1.0/24, gateway: 192.168.10.1}
    steps:
      - {run: ADD a, args: K8S_POD_UID=u, ips: [192.168.1.1/24], held: [192.168.1.1 a/eth0]}
      - run: ADD b
        args: K8S_POD_UID=u
        part: {ips: [{version: "4", address: 192.168.1.1/24, gateway: 192.168.10.1}]}
        held: [192.168.1.1 b/eth0]
      - {run: DEL a, stdout: "", held: [192.168.1.1 b/eth0]}
  - id: W2
    shows: a released address returns to the attachment that released it
    version: 0.3.1
    ipam: {range: 192.168.1.0/24, gateway: 192.168.10.1}
    steps:
      - {run: ADD a, ips: [192.168.1.1/24]}
      - {run: DEL a, stdout: "", held: []}
      - {run: ADD a, ips: [192.168.1.1/24], held: [192.168.1.1 a]}
  - id: W2.other
    shows: in Quorate it has a cool-down before another attachment gets it
    ipam: {range: 192.168.1.0/24}
    steps:
      - {run: ADD a, ips: [192.168.1.1/24]}
      - {run: DEL a, stdout: ""}
      - {run: ADD b, ips: [192.168.1.2/24]}
  - id: W3
    shows: likewise with IPv6, and a gateway outside
    version: 0.3.1
    ipam: {range: "2001::1/116", gateway: "2001::f:1"}
    steps:
      - run: ADD a
        result:
          cniVersion: 0.3.1
          ips: [{version: "6", address: "2001::1/116", gateway: "2001::f:1"}]
          dns: {}
      - {run: DEL a, stdout: "", held: []}
      - {run: ADD a, ips: ["2001::1/116"]}
  - id: W4
    shows: twelve pods, each added, deleted and added again, in order
    ipam: {range: 192.168.1.11-192.168.1.23/24}
    steps:
      - {run: ADD a, ips: [192.168.1.11/24]}
      - {run: DEL a, stdout: ""}
      - {run: ADD a, ips: [192.168.1.11/24]}
      - {run: ADD b, ips: [192.168.1.12/24]}
      - {run: DEL b, stdout: ""}
      - {run: ADD b, ips: [192.168.1.12/24]}
      - {run: ADD c, ips: [192.168.1.13/24]}
      - {run: DEL c, stdout: ""}
      - {run: ADD c, ips: [192.168.1.13/24]}
      - {run: ADD d, ips: [192.168.1.14/24]}
      - {run: DEL d, stdout: ""}
      - {run: ADD d, ips: [192.168.1.14/24]}
      - {run: ADD e, ips: [192.168.1.15/24]}
      - {run: DEL e, stdout: ""}
      - {run: ADD e, ips: [192.168.1.15/24]}
      - {run: ADD f, ips: [192.168.1.16/24]}
      - {run: DEL f, stdout: ""}
      - {run: ADD f, ips: [192.168.1.16/24]}
      - {run: ADD g, ips: [192.168.1.17/24]}
      - {run: DEL g, stdout: ""}
      - {run: ADD g, ips: [192.168.1.17/24]}
      - {run: ADD h, ips: [192.168.1.18/24]}
      - {run: DEL h, stdout: ""}
      - {run: ADD h, ips: [192.168.1.18/24]}
      - {run: ADD i, ips: [192.168.1.19/24]}
      - {run: DEL i, stdout: ""}
      - {run: ADD i, ips: [192.168.1.19/24]}
      - {run: ADD j, ips: [192.168.1.20/24]}
      - {run: DEL j, stdout: ""}
      - {run: ADD j, ips: [192.168.1.20/24]}
      - {run: ADD k, ips: [192.168.1.21/24]}
      - {run: DEL k, stdout: ""}
      - {run: ADD k, ips: [192.168.1.21/24]}
      - {run: ADD l, ips: [192.168.1.22/24]}
      - {run: DEL l, stdout: ""}
      - {run: ADD l, ips: [192.168.1.22/24]}
  - id: W5
    shows: add, delete, add in an IPv6 /116
    ipam: {range: "fd::1/116", gateway: "fd::f:1"}
    steps:
      - {run: ADD a, ips: ["fd::1/116"]}
      - {run: DEL a, stdout: "", held: []}
      - {run: ADD a, part: {ips: [{address: "fd::1/116", gateway: "fd::f:1"}]}}
  - id: W6
    shows: and in a /64 whose gateway is inside
    ipam: {range: "2001:db8:5::/64", gateway: "2001:db8:5::1"}
    steps:
      - {run: ADD a, part: {ips: [{address: "2001:db8:5::2/64", gateway: "2001:db8:5::1"}]}}
      - {run: DEL a, stdout: "", held: []}
      - {run: ADD a, ips: ["2001:db8:5::2/64"]}
  - id: W7
    shows: the network's own address is skipped if it is the start
    ipam: {range: "2001:db8:5422:0005::-2001:db8:5422:0005:7fff:ffff:ffff:ffff/64"}
    steps:
      - {run: ADD a, ips: ["2001:db8:5422:5::1/64"]}
      - run: ADD b
        args: IP=2001:db8:5422:5:7fff:ffff:ffff:ffff
        ips: ["2001:db8:5422:5:7fff:ffff:ffff:ffff/64"]
      - {run: ADD c, args: "IP=2001:db8:5422:5:8000::", code: 104}
  - id: W8
    shows: likewise with IPv4
    ipam: {range: 192.168.5.0-192.168.5.127/24}
    steps:
      - {run: ADD a, ips: [192.168.5.1/24]}
      - {run: ADD b, args: IP=192.168.5.127, ips: [192.168.5.127/24]}
      - {run: ADD c, args: IP=192.168.5.128, code: 104}
  - id: W9
    shows: two adjacent excluded CIDRs
    ipam: {range: 192.168.1.0/24, exclude: [192.168.1.0/28, 192.168.1.16/28]}
    steps:
      - {run: ADD a, ips: [192.168.1.32/24]}
  - id: W10
    shows: an excluded CIDR in the middle
    ipam: {range: 192.168.1.0/24, exclude: [192.168.1.2/31]}
    steps:
      - {run: ADD a, ips: [192.168.1.1/24]}
      - {run: ADD b, ips: [192.168.1.4/24]}
  - id: W11
    shows: the lower half of an IPv6 range excluded
    ipam: {range: "caa5::0/112", exclude: ["caa5::0/113"]}
    steps:
      - {run: ADD a, ips: ["caa5::8000/112"]}
  - id: W12
    shows: static addresses follow those of ranges; routes and DNS are returned unchanged
    version: 0.3.1
    ipam:
      range: 192.168.1.44/28
      gateway: 192.168.1.1
      addresses:
        - {address: 10.10.0.1/24, gateway: 10.10.0.254}
        - {address: "3ffe:ffff:0:01ff::1/64", gateway: "3ffe:ffff:0::1"}
      routes:
        - {dst: 0.0.0.0/0}
        - {dst: 192.168.0.0/16, gw: 10.10.5.1}
        - {dst: "3ffe:ffff:0:01ff::1/64"}
      dns: {nameservers: [8.8.8.8], domain: example.com, search: [example.com]}
    steps:
      - run: ADD a
        result:
          cniVersion: 0.3.1
          ips:
            - {version: "4", address: 192.168.1.33/28, gateway: 192.168.1.1}
            - {version: "4", address: 10.10.0.1/24, gateway: 10.10.0.254}
            - {version: "6", address: "3ffe:ffff:0:1ff::1/64", gateway: "3ffe:ffff::1"}
          routes:
            - {dst: 0.0.0.0/0}
            - {dst: 192.168.0.0/16, gw: 10.10.5.1}
            - {dst: "3ffe:ffff:0:1ff::1/64"}
          dns: {nameservers: [8.8.8.8], domain: example.com, search: [example.com]}
        held: [192.168.1.33 a]
  - id: W13
    shows: ipRanges alone
    ipam: {ipRanges: [{range: 192.168.10.1/24}]}
    steps:
      - {run: ADD a, ips: [192.168.10.1/24]}
  - id: W14
    shows: dual stack
    ipam: {ipRanges: [{range: 192.168.10.1/24}, {range: "abcd::1/64"}]}
    steps:
      - {run: ADD a, ips: [192.168.10.1/24, "abcd::1/64"], held: [192.168.10.1 a, "abcd::1 a"]}
      - {run: ADD b, ips: [192.168.10.2/24, "abcd::2/64"]}
      - {run: DEL a, stdout: "", held: [192.168.10.2 b, "abcd::2 b"]}
  - id: W15
    shows: bounds and exclusions of each of ipRanges
    ipam:
      ipRanges:
        - {range: 192.168.10.1/24, range_start: 192.168.10.7, exclude: [192.168.10.7/32]}
        - {range: "abcd::5-abcd::6/64"}
    steps:
      - {run: ADD a, ips: [192.168.10.8/24, "abcd::5/64"]}
      - {run: ADD b, ips: [192.168.10.9/24, "abcd::6/64"]}
      - {run: ADD c, code: 101, msg: ["abcd::/64"], held: [192.168.10.8, 192.168.10.9, "abcd::5", "abcd::6"]}
  - id: W16
    shows: a range with two ends and a gateway outside
    version: 0.3.1
    ipam: {range: 192.168.1.5-192.168.1.25/24, gateway: 192.168.10.1}
    steps:
      - {run: ADD a, part: {ips: [{address: 192.168.1.5/24, gateway: 192.168.10.1}]}}
  - id: W17
    shows: range_start
    ipam: {range: 192.168.1.0/24, range_start: 192.168.1.5}
    steps:
      - {run: ADD a, ips: [192.168.1.5/24]}
  - id: W18
    shows: a range of eight addresses, and nine pods
    ipam: {range: 192.168.1.0/24, range_start: 192.168.1.5, range_end: 192.168.1.12}
    steps:
      - {run: ADD a, ips: [192.168.1.5/24]}
      - {run: ADD b, ips: [192.168.1.6/24]}
      - {run: ADD c, ips: [192.168.1.7/24]}
      - {run: ADD d, ips: [192.168.1.8/24]}
      - {run: ADD e, ips: [192.168.1.9/24]}
      - {run: ADD f, ips: [192.168.1.10/24]}
      - {run: ADD g, ips: [192.168.1.11/24]}
      - {run: ADD h, ips: [192.168.1.12/24]}
      - {run: ADD i, code: 101, msg: [POOL_EXHAUSTED, 192.168.1.0/24, widen]}
      - {run: DEL c, stdout: ""}
      - {run: DEL i, stdout: ""}
  - id: W19
    shows: overlapping ranges never assign the same address
    ipam: {range: 192.168.22.0/24}
    steps:
      - {run: ADD a, ips: [192.168.22.1/24]}
      - {run: ADD b, ipam: {range: 192.168.22.0/28}, config: {name: "{row}-2"}, ips: [192.168.22.2/28]}
      - {run: DEL a, stdout: "", held: [192.168.22.2 b]}
      - {run: DEL b, ipam: {range: 192.168.22.0/28}, config: {name: "{row}-2"}, stdout: "", held: []}
  - id: W20
    shows: the same for IPv6
    ipam: {range: "2001:db8:22::/64"}
    steps:
      - {run: ADD a, ips: ["2001:db8:22::1/64"]}
      - {run: ADD b, ipam: {range: "2001:db8:22::/112"}, config: {name: "{row}-2"}, ips: ["2001:db8:22::2/112"]}
      - {run: DEL a, stdout: ""}
      - {run: DEL b, ipam: {range: "2001:db8:22::/112"}, config: {name: "{row}-2"}, stdout: "", held: []}
  - id: W21
    shows: a network without the overlap check has its own addresses
    ipam: {range: 192.168.33.0/24, enable_overlapping_ranges: false}
    steps:
      - {run: ADD a, ips: [192.168.33.1/24], heldIn: {"own:{row}:192.168.33.0/24": [192.168.33.1 a]}}
      - run: ADD b
        ipam: {range: 192.168.33.0/28, enable_overlapping_ranges: null}
        config: {name: "{row}-2"}
        ips: [192.168.33.1/28]
        held: [192.168.33.1 b]
      - {run: ADD c, ips: [192.168.33.2/24]}
      - {run: DEL a, stdout: "", heldIn: {"own:{row}:192.168.33.0/24": [192.168.33.2 c]}, held: [192.168.33.1 b]}
  - id: W21.gateway
    shows: a pool's gateway is never assigned in its own space, but may be in others
    pools: [{name: p, cidr: 192.168.34.0/24, gateway: 192.168.34.1}]
    ipam: {range: 192.168.34.0/24}
    steps:
      - {run: ADD a, ipam: {enable_overlapping_ranges: false}, ips: [192.168.34.1/24], held: []}
      - {run: DEL a, stdout: "", heldIn: {"own:{row}:192.168.34.0/24": []}}
      - run: ADD b
        part: {ips: [{address: 192.168.34.2/24, gateway: 192.168.34.1}]}
        held: [192.168.34.2 b]
  - id: W21.switched
    shows: >-
      if the overlap check is switched while pods use a range, Quorate assigns no new address of it until they are gone;
      their own addresses stay assigned
    ipam: {range: 192.168.35.0/24, enable_overlapping_ranges: false}
    steps:
      - {run: ADD a, ips: [192.168.35.1/24], heldIn: {"own:{row}:192.168.35.0/24": [192.168.35.1 a]}}
      - run: ADD b
        ipam: {enable_overlapping_ranges: true}
        code: 7
        msg: [POOL_IN_USE pool 192.168.35.0/24, drain it, set enable_overlapping_ranges alike, "1 in use in space own:"]
        held: []
      - {run: STATUS, config: {cniVersion: 1.1.0}, ipam: {enable_overlapping_ranges: true, statusOnExhaustion: true}, code: 50, msg: [192.168.35.0/24]}
      - {run: ADD a, ipam: {enable_overlapping_ranges: true}, ips: [192.168.35.1/24], held: []}
      - {run: ADD c, ips: [192.168.35.2/24]}
      - {run: DEL a, ipam: {enable_overlapping_ranges: true}, stdout: ""}
      - {run: ADD b, ipam: {enable_overlapping_ranges: true}, code: 7, msg: [POOL_IN_USE]}
      - {run: DEL c, stdout: "", heldIn: {"own:{row}:192.168.35.0/24": []}}
      - {run: ADD b, ipam: {enable_overlapping_ranges: true}, ips: [192.168.35.1/24], held: [192.168.35.1 b]}
      - {run: ADD d, code: 7, msg: [POOL_IN_USE], heldIn: {"own:{row}:192.168.35.0/24": []}}
  - id: W21.both
    shows: Quorate refuses the second of two networks that define the same range differently; in whereabouts they share its addresses
    ipam: {range: 192.168.36.0/24}
    steps:
      - {run: ADD a, ips: [192.168.36.1/24], held: [192.168.36.1 a]}
      - run: ADD b
        config: {name: "{row}-2"}
        ipam: {enable_overlapping_ranges: false}
        code: 7
        msg: [POOL_IN_USE pool 192.168.36.0/24, set enable_overlapping_ranges alike]
        heldIn: {"own:{row}:192.168.36.0/24": []}
      - {run: ADD b, config: {name: "{row}-2"}, ips: [192.168.36.2/24], held: [192.168.36.1 a, 192.168.36.2 b]}
  - id: W22
    shows: a DEL of an unknown container
    ipam: {range: 10.0.0.0/24}
    steps:
      - {run: DEL nobody, stdout: "", held: []}
      - {run: DEL nobody net7, netns: "", stdout: ""}
  - id: W23
    shows: Quorate stores a DEL that reaches no server, and delivers it later
    ipam: {range: 10.0.0.0/24, delTimeoutMs: 500}
    nodes:
      silent:
        node: "{row}-node"
        machineId: machine-of-{row}-node
        stateDir: "{state}"
        endpoints: [{name: q, address: "127.0.0.1:1"}]
    steps:
      - {run: ADD a, ips: [10.0.0.1/24], files: {ledger: 1}}
      - {run: DEL a, node: silent, stdout: "", withinMs: 5000, held: [10.0.0.1 a]}
      - {files: {spool: 1, ledger: 0}}
      # If the answer to the release takes over 200 ms, its file stays for the next run.
      - {run: ADD b, ips: [10.0.0.2/24], held: [10.0.0.2 b], files: {spool: 0}, untilMs: 30000}
  - id: W24
    shows: a DEL whose configuration does not load
    steps:
      - {run: DEL a, stdin: asdf, code: 6, msg: [not JSON]}
      - {run: DEL a, config: {name: null}, code: 7, msg: [name is missing]}
      - {run: DEL a, config: {cniVersion: 9.9.9}, code: 1, msg: [incompatible CNI versions, 9.9.9]}
  - id: W24.ours
    shows: Quorate releases addresses even if the ipam section is invalid
    ipam: {range: 10.0.0.0/24}
    steps:
      - {run: ADD a, ips: [10.0.0.1/24]}
      - {run: DEL a, ipam: {range: x, exclude: 7, addTimeoutMs: 1}, stdout: "", held: []}
  - id: W25
    shows: Quorate needs no pod name for ADD or DEL, because podman and cnitool do not send one
    ipam: {range: 10.0.0.0/24}
    steps:
      - {run: ADD a, args: "", ips: [10.0.0.1/24]}
      - {run: ADD b, args: "", ips: [10.0.0.2/24]}
      - {run: DEL a, args: "", stdout: "", held: [10.0.0.2 b]}
  - id: W26
    shows: Quorate implements CHECK
    version: 0.4.0
    ipam: {range: 10.0.0.0/24}
    steps:
      - {run: ADD a, ips: [10.0.0.1/24]}
      - {run: CHECK a, previous: true, stdout: ""}
      - {run: DEL a, stdout: ""}
      - {run: CHECK a, previous: true, code: 106}
      - {run: CHECK a, config: {cniVersion: 0.3.1}, code: 1, msg: [does not allow CHECK]}
  - id: W27
    shows: STATUS shows whether the node can serve ADDs; old versions have neither STATUS nor GC
    version: 1.1.0
    ipam: {range: 10.0.0.0/24}
    nodes: {lost: {}}
    steps:
      - {run: STATUS, stdout: ""}
      - {run: STATUS, ipam: {nodeFile: /none/node.json}, code: 50, msg: [/none/node.json]}
      - {run: STATUS, config: {cniVersion: 0.4.0}, code: 1, msg: [does not allow STATUS]}
      - {run: GC, config: {cniVersion: 0.4.0}, code: 1, msg: [does not allow GC]}
  - id: W28
    shows: versions
    steps:
      - run: VERSION
        part: {supportedVersions: [0.1.0, 0.2.0, 0.3.0, 0.3.1, 0.4.0, 1.0.0, 1.1.0]}
      - {run: VERSION, stdin: "", part: {supportedVersions: [0.1.0, 0.2.0, 0.3.0, 0.3.1, 0.4.0, 1.0.0, 1.1.0]}}
  - id: W29
    shows: a repeated ADD returns the same address, and a DEL releases it
    ipam: {range: 10.0.0.0/24}
    steps:
      - {run: ADD a, ips: [10.0.0.1/24]}
      - {run: ADD a, ips: [10.0.0.1/24], held: [10.0.0.1 a]}
      - {run: ADD a net1, ips: [10.0.0.2/24], held: [10.0.0.1 a/eth0, 10.0.0.2 a/net1]}
      - {run: DEL a, stdout: "", held: [10.0.0.2 a/net1]}
  - id: W30
    shows: Quorate applies a gateway only to ranges of its family, and each range may have its own
    ipam: {gateway: 10.0.0.254, ipRanges: [{range: 10.0.0.0/24}, {range: "fd00::/64"}]}
    steps:
      - run: ADD a
        result:
          cniVersion: 1.0.0
          ips: [{address: 10.0.0.1/24, gateway: 10.0.0.254}, {address: "fd00::1/64"}]
        log: ["ipam.gateway=10.0.0.254 is of another family than fd00::/64, and ignored for it"]
      - run: ADD b
        ipam: {ipRanges: [{range: 10.0.0.0/24}, {range: "fd00::/64", gateway: "fd00::2"}]}
        part: {ips: [{address: 10.0.0.2/24, gateway: 10.0.0.254}, {address: "fd00::3/64", gateway: "fd00::2"}]}
      - {run: ADD c, ipam: {ipRanges: [{range: 10.0.0.0/24, gateway: "fd00::2"}]}, code: 7, msg: [another family]}
      - run: ADD c
        ipam: {ipRanges: [{range: 10.0.0.0/24, gateway: "fd00::2"}], lenient: true}
        result: {cniVersion: 1.0.0, ips: [{address: 10.0.0.3/24, gateway: 10.0.0.254}]}
        log: ["ipam.ipRanges[0].gateway=fd00::2 is of another family than 10.0.0.0/24"]

  # ---- names ---------------------------------------------------------------------------------

  - id: K1
    shows: a range without network_name is in the default space, in every configuration
    ipam: {range: 10.0.0.0/8}
    steps:
      - {run: ADD a, ips: [10.0.0.1/8]}
      - {run: ADD b, config: {name: "{row}-2"}, ipam: {range: 10.255.255.254/8}, ips: [10.0.0.2/8], held: [10.0.0.1 a, 10.0.0.2 b]}
  - id: K2
    shows: each network_name has its own space
    ipam: {range: 10.0.0.0/8}
    steps:
      - {run: ADD a, ips: [10.0.0.1/8]}
      - {run: ADD b, config: {name: "{row}-b"}, ipam: {network_name: "{row}-testnetwork"}, ips: [10.0.0.1/8], held: [10.0.0.1 a], heldIn: {"{row}-testnetwork": [10.0.0.1 b]}}
  - id: K3
    shows: nodes share a range
    ipam: {range: 10.0.0.0/8, node_slice_size: /10}
    nodes: {testnode: {}}
    steps:
      - {run: ADD a, ips: [10.0.0.1/8]}
      - {run: ADD a, node: testnode, ips: [10.0.0.2/8], held: [10.0.0.1 a, 10.0.0.2 a]}
  - id: K4
    shows: likewise in a network's space
    ipam: {range: 10.0.0.0/8, network_name: "{row}-testnetwork"}
    nodes: {testnode: {}}
    steps:
      - {run: ADD a, ips: [10.0.0.1/8]}
      - {run: ADD a, node: testnode, ips: [10.0.0.2/8], held: [], heldIn: {"{row}-testnetwork": [10.0.0.1, 10.0.0.2]}}
  - id: K5
    shows: two spellings of an IPv6 range mean the same range
    ipam: {range: "2001:db8::/64"}
    steps:
      - {run: ADD a, ips: ["2001:db8::1/64"]}
      - {run: ADD b, ipam: {range: "2001:0DB8:0:0:0:0:0:7/64"}, ips: ["2001:db8::2/64"]}
  - id: K6
    shows: Quorate does not join names, so they cannot collide
    ipam: {range: 10.0.0.0/8, network_name: "{row}-a-10.0.0.0"}
    steps:
      - {run: ADD a, ips: [10.0.0.1/8]}
      - {run: ADD b, config: {name: "{row}-b"}, ipam: {network_name: "{row}-a"}, ips: [10.0.0.1/8]}
      - run: ADD c
        config: {name: "{row}-c"}
        ipam: {network_name: "{row}", range: 10.0.0.0/24}
        ips: [10.0.0.1/24]
        heldIn: {"{row}-a-10.0.0.0": [10.0.0.1 a], "{row}-a": [10.0.0.1 b], "{row}": [10.0.0.1 c]}
      - run: DEL b
        config: {name: "{row}-b"}
        ipam: {network_name: "{row}-a"}
        stdout: ""
        heldIn: {"{row}-a-10.0.0.0": [10.0.0.1 a], "{row}-a": [], "{row}": [10.0.0.1 c]}
      - {run: ADD d, ipam: {network_name: "a b"}, code: 7, msg: ['ipam.network_name "a b"']}

  # ---- node slices ---------------------------------------------------------------------------

  - id: H36
    shows: dividing a network
    notApplicable: Quorate does not divide ranges among nodes; node_slice_size is accepted and ignored (H42)
  - id: H37
    shows: dividing a network
    notApplicable: as H36
  - id: H38
    shows: dividing a network
    notApplicable: as H36
  - id: H39
    shows: dividing a network
    notApplicable: as H36
  - id: H40
    shows: dividing a network
    notApplicable: as H36
  - id: H41
    shows: Quorate accepts an IPv6 range with a slice size
    ipam: {range: "fd00::/48", node_slice_size: /64}
    steps:
      - {run: ADD a, ips: ["fd00::1/48"], log: [ipam.node_slice_size is not needed]}
  - id: H42
    shows: and ignores an invalid slice size
    ipam: {range: 10.0.0.0/24, node_slice_size: abc}
    steps:
      - {run: ADD a, ips: [10.0.0.1/24], log: [ipam.node_slice_size is not needed]}
  - id: N1
    shows: slices of a network without nodes
    notApplicable: there is no slice controller
  - id: N2
    shows: slices of two nodes
    notApplicable: as N1
  - id: N3
    shows: a node joins
    notApplicable: as N1
  - id: N4
    shows: a node leaves
    notApplicable: as N1; `quoratectl node retire` releases the addresses of a dead node
  - id: N5
    shows: the definition of a network is deleted
    notApplicable: as N1
  - id: N6
    shows: range or slice size change
    notApplicable: as N1
  - id: N6.range
    shows: a range that is extended keeps its allocations
    ipam: {range: 10.0.0.0/30}
    steps:
      - {run: ADD a, ips: [10.0.0.1/30]}
      - {run: ADD b, ipam: {range: 10.0.0.0/24}, ips: [10.0.0.2/24]}
      - {run: ADD a, ipam: {range: 10.0.0.0/24}, ips: [10.0.0.1/30]}
      - {run: DEL a, ipam: {range: 10.0.0.0/24}, stdout: "", held: [10.0.0.2 b]}
  - id: N7
    shows: two definitions share slices
    notApplicable: as N1
  - id: N8
    shows: in Quorate, two definitions of one network may differ in range and slice size
    ipam: {range: 10.0.0.0/8, network_name: "{row}-n", node_slice_size: /10}
    steps:
      - {run: ADD a, ips: [10.0.0.1/8]}
      - {run: ADD b, ipam: {range: 10.0.0.0/16, node_slice_size: /24}, ips: [10.0.0.2/16]}
  - id: N9
    shows: networks of other plugins are skipped
    notApplicable: Quorate does not read the definitions of networks
  - id: N10
    shows: Quorate applies bounds and exclusions in addition to a slice size
    ipam: {range: 10.0.0.0/8, node_slice_size: /10, range_start: 10.0.0.5, range_end: 10.0.0.7, exclude: [10.0.0.6/32]}
    steps:
      - {run: ADD a, ips: [10.0.0.5/8]}
      - {run: ADD b, ips: [10.0.0.7/8]}
      - {run: ADD c, code: 101}
  - id: N11
    shows: no node needs a slice; one without a node file gets a clean error
    ipam: {range: 10.0.0.0/8, node_slice_size: /10}
    nodes: {fresh: {}}
    steps:
      - {run: ADD a, node: fresh, ips: [10.0.0.1/8]}
      - {run: ADD b, ipam: {nodeFile: /none/node.json}, code: 11, msg: [/none/node.json], held: [10.0.0.1 a]}

  # ---- reconciler ----------------------------------------------------------------------------

  - id: R1
    shows: an address of a deleted pod
    notApplicable: the agent reconciles, by containers and not by pods
  - id: R2
    shows: a deleted pod and a running one
    notApplicable: as R1
  - id: R3
    shows: two addresses of one pod interface
    notApplicable: as R1; a pod interface cannot have two (W1)
  - id: R4
    shows: cluster-wide reservations
    notApplicable: as R1; there is one record of an address
  - id: R5
    shows: Quorate compares addresses, not their spellings
    ipam: {range: "2001:1b74:480:60b1::/64"}
    steps:
      - {run: ADD a, args: "IP=2001:1b74:0480:60b1:0000:0000:0000:0002", ips: ["2001:1b74:480:60b1::2/64"]}
      - run: CHECK a
        config: {prevResult: {cniVersion: 1.0.0, ips: [{address: "2001:1b74:0480:60b1:0000:0000:0000:0002/64"}]}}
        stdout: ""
      - {run: ADD b, args: "IP=2001:1b74:480:60b1::2", code: 103}
  - id: R6
    shows: Quorate releases nothing because information is missing; a pod that is being created keeps its address
    ipam: {range: 10.0.0.0/24}
    steps:
      - {run: ADD a, args: "K8S_POD_NAMESPACE=ns;K8S_POD_NAME=p", ips: [10.0.0.1/24]}
      - {run: ADD b, args: "K8S_POD_NAMESPACE=ns;K8S_POD_NAME=p", ips: [10.0.0.2/24], held: [10.0.0.1 a, 10.0.0.2 b]}
  - id: R7
    shows: nothing is orphaned
    notApplicable: as R1
  - id: R8
    shows: pods of other networks
    notApplicable: as R1
  - id: R9
    shows: a pod that is disrupted
    notApplicable: as R1; the pod's status in the API never causes a release
  - id: R10
    shows: Quorate keeps the addresses of a network whose name contains dashes
    ipam: {range: 10.10.10.0/24, network_name: "{row}-net1-10.10.10.1"}
    steps:
      - {run: ADD a, ips: [10.10.10.1/24], heldIn: {"{row}-net1-10.10.10.1": [10.10.10.1 a]}}
      - {run: CHECK a, previous: true, stdout: ""}
      - {run: DEL a, stdout: "", heldIn: {"{row}-net1-10.10.10.1": []}}

  # ---- deleted pods --------------------------------------------------------------------------

  - id: P1
    shows: an event reports a garbage collection
    notApplicable: there is no pod controller; the agent counts and logs
  - id: P2
    shows: Quorate needs no definition of the network to release an address
    ipam: {range: 10.0.0.0/24}
    steps:
      - {run: ADD a, ips: [10.0.0.1/24]}
      - {run: DEL a, ipam: {range: null, space: null, log_level: null}, stdout: "", held: []}
  - id: P3
    shows: networks of other plugins
    notApplicable: as P1
  - id: P4
    shows: a controller without a node
    notApplicable: as P1; N11 is the plugin without a node file
  - id: P5
    shows: the late DEL of a pod does not touch the pod that has its name now
    ipam: {range: 10.0.0.0/24}
    steps:
      - {run: ADD a, args: "K8S_POD_NAMESPACE=ns;K8S_POD_NAME=db-0;K8S_POD_UID=u1", ips: [10.0.0.1/24]}
      - {run: ADD b, args: "K8S_POD_NAMESPACE=ns;K8S_POD_NAME=db-0;K8S_POD_UID=u2", ips: [10.0.0.2/24]}
      - {run: DEL a, stdout: "", held: [10.0.0.2 b]}
      - {run: DEL a, netns: "", stdout: "", held: [10.0.0.2 b]}
  - id: P6
    shows: a DEL in a network with a slice size works like any other
    ipam: {range: 10.0.0.0/8, node_slice_size: /10}
    steps:
      - {run: ADD a, ips: [10.0.0.1/8]}
      - {run: DEL a, stdout: "", held: []}

  # ---- whole scenarios -----------------------------------------------------------------------

  - id: E1
    shows: one pod
    ipam: {range: 10.10.0.0/16}
    steps:
      - {run: ADD a net1, args: "K8S_POD_NAMESPACE=default;K8S_POD_NAME=p", ips: [10.10.0.1/16], held: [10.10.0.1 a/net1]}
      - {run: DEL a net1, stdout: "", held: []}
  - id: E2
    shows: one pod with the same network three times
    ipam: {range: 10.10.0.0/16}
    steps:
      - {run: ADD a net1, args: K8S_POD_UID=u, ips: [10.10.0.1/16]}
      - {run: ADD a net2, args: K8S_POD_UID=u, ips: [10.10.0.2/16]}
      - {run: ADD a net3, args: K8S_POD_UID=u, ips: [10.10.0.3/16], held: [10.10.0.1 a/net1, 10.10.0.2 a/net2, 10.10.0.3 a/net3]}
      - {run: DEL a net2, stdout: "", held: [10.10.0.1 a/net1, 10.10.0.3 a/net3]}
      - {run: DEL a net1, stdout: ""}
      - {run: DEL a net3, stdout: "", held: []}
  - id: E3
    shows: dual stack in the order of the configuration, an old range first
    ipam: {ipRanges: [{range: 11.11.0.0/16}, {range: "abcd::0/64"}]}
    steps:
      - {run: ADD a, ips: [11.11.0.1/16, "abcd::1/64"]}
      - {run: ADD b, ipam: {range: 10.10.0.0/16}, ips: [10.10.0.1/16, 11.11.0.2/16, "abcd::2/64"]}
      - {run: DEL a, stdout: ""}
      - {run: DEL b, stdout: "", held: []}
  - id: E4
    shows: pods are created, deleted and created again; no address is missing or left over
    ipam: {range: 10.10.0.0/16}
    nodes: {other: {}}
    steps:
      - {run: ADD a, ips: [10.10.0.1/16]}
      - {run: ADD b, node: other, ips: [10.10.0.2/16]}
      - {run: ADD c, ips: [10.10.0.3/16]}
      - {run: DEL c, stdout: ""}
      - {run: DEL b, node: other, stdout: ""}
      - {run: DEL a, stdout: "", held: []}
      - {run: ADD d, ips: [10.10.0.4/16]}
      - {run: ADD e, node: other, ips: [10.10.0.5/16], held: [10.10.0.4 d, 10.10.0.5 e]}
      - {run: DEL d, stdout: ""}
      - {run: DEL e, node: other, stdout: "", held: []}
  - id: E5
    shows: a StatefulSet scaled up and down
    notApplicable: a scenario of whole pods; E4 and E7 are what the plugin sees of it
  - id: E6
    shows: a pool that is too small for a third pod
    ipam: {range: 10.10.0.0/30}
    steps:
      - {run: ADD a, ips: [10.10.0.1/30]}
      - {run: ADD b, ips: [10.10.0.2/30]}
      - {run: ADD c, code: 101, msg: [POOL_EXHAUSTED, 10.10.0.0/30, 2/2 used], held: [10.10.0.1 a, 10.10.0.2 b]}
      - {run: DEL c, stdout: "", held: [10.10.0.1 a, 10.10.0.2 b]}
  - id: E7
    shows: after a forced deletion, a new pod gets the only free address after its cool-down
    ipam: {range: 10.10.0.0/30}
    steps:
      - {run: ADD a, args: K8S_POD_UID=u1, ips: [10.10.0.1/30]}
      - {run: ADD b, args: K8S_POD_UID=u2, ips: [10.10.0.2/30]}
      - {run: ADD c, args: K8S_POD_UID=u3, code: 101}
      - {run: DEL a, stdout: ""}
      - {run: ADD c, args: K8S_POD_UID=u3, ips: [10.10.0.1/30], untilMs: 15000, held: [10.10.0.1 c, 10.10.0.2 b]}
  - id: E8
    shows: a scenario of whole pods
    notApplicable: covered by E1 to E10
  - id: E9
    shows: a second, overlapping network, with and without the overlap check
    ipam: {range: 10.10.0.0/16}
    steps:
      - {run: ADD a, ips: [10.10.0.1/16]}
      - {run: ADD b, config: {name: "{row}-2"}, ipam: {range: 10.10.0.0/17, enable_overlapping_ranges: true}, ips: [10.10.0.2/17]}
      - {run: DEL b, config: {name: "{row}-2"}, stdout: "", held: [10.10.0.1 a]}
      - {run: ADD c, config: {name: "{row}-3"}, ipam: {range: 10.10.0.0/17, enable_overlapping_ranges: false}, ips: [10.10.0.1/17], held: [10.10.0.1 a]}
      - {run: DEL c, config: {name: "{row}-3"}, stdout: "", held: [10.10.0.1 a], heldIn: {"own:{row}:10.10.0.0/17": []}}
  - id: E10
    shows: a named network and the unnamed one have separate addresses; two networks with the same name share theirs
    ipam: {range: 10.10.0.0/16}
    steps:
      - {run: ADD a, ips: [10.10.0.1/16]}
      - {run: ADD b, config: {name: "{row}-2"}, ipam: {network_name: "{row}-named-range"}, ips: [10.10.0.1/16]}
      - {run: ADD c, config: {name: "{row}-3"}, ipam: {network_name: "{row}-named-range", range: 10.10.0.0/17}, ips: [10.10.0.2/17]}
      - {heldIn: {"{row}": [10.10.0.1 a], "{row}-named-range": [10.10.0.1 b, 10.10.0.2 c]}}
  - id: E11
    shows: a manually duplicated pool entry
    notApplicable: an address has one record and nobody edits it
  - id: E12
    shows: with a slice size the addresses of two nodes differ
    ipam: {range: 10.0.0.0/8, node_slice_size: /20}
    nodes: {other: {}}
    steps:
      - {run: ADD a, ips: [10.0.0.1/8]}
      - {run: ADD b, node: other, ips: [10.0.0.2/8]}
      - {run: DEL a, stdout: ""}
      - {run: DEL b, node: other, stdout: "", held: []}
  - id: E13
    shows: the reconciler's Deployment
    notApplicable: there is no such Deployment; see the agent's DaemonSet in deploy/
