# What a container runtime can expect from a plugin, according to the CNI specification, its libraries and its plugins.
# Letters of the rows: A results by version, B error codes, C single behaviours, S requirements of the reference library for
# environment, standard input and error codes.
#
# Quorate must return the same result, unless `shows` says that it differs and why.
# The fields are described in testbed/tests/system/plugin/cases/row.rs.
sequence: {A: 8, B: 12, C: 65, S: 46}
rows:

  # ---- A: shapes ----------------------------------------------------------------------------

  - id: A1
    shows: without a version it is 0.1.0
    version: ""
    ipam: {range: 10.1.1.0/24, gateway: 10.1.1.1, range_start: 10.1.1.2}
    steps:
      - run: ADD a
        result: {cniVersion: 0.1.0, ip4: {ip: 10.1.1.2/24, gateway: 10.1.1.1}, dns: {}}
        held: [10.1.1.2 a/eth0]
  - id: A1.empty
    shows: an empty version counts as missing
    config: {cniVersion: ""}
    ipam: {range: 10.1.1.0/24}
    steps:
      - {run: ADD a, part: {cniVersion: 0.1.0, ip4: {ip: 10.1.1.1/24}, ips: null}}
  - id: A2
    shows: results in 0.1.0 and 0.2.0 have one address per family, routes per family without attributes, and always dns
    version: 0.2.0
    ipam: &dual
      ranges: [[{subnet: 10.1.2.0/24}], [{subnet: "fd00::/64"}]]
      routes:
        - {dst: 0.0.0.0/0}
        - {dst: "fd00:1::/32", gw: "fd00::9", mtu: 1400, advmss: 1300, priority: 5, table: 7, scope: 0}
    steps:
      - run: ADD a
        result:
          cniVersion: 0.2.0
          ip4: &v4 {ip: 10.1.2.2/24, gateway: 10.1.2.1, routes: [{dst: 0.0.0.0/0}]}
          ip6: &v6 {ip: "fd00::2/64", gateway: "fd00::1", routes: [{dst: "fd00:1::/32", gw: "fd00::9"}]}
          dns: {}
  - id: A2.oldest
    shows: the same in 0.1.0
    version: 0.1.0
    ipam: *dual
    steps:
      - run: ADD a
        result: {cniVersion: 0.1.0, ip4: *v4, ip6: *v6, dns: {}}
  - id: A3
    shows: from 0.3.0 on, results have a list of addresses with their family, and routes with attributes
    version: 0.3.1
    ipam: *dual
    steps:
      - run: ADD a
        result:
          cniVersion: 0.3.1
          ips: &ips
            - {version: "4", address: 10.1.2.2/24, gateway: 10.1.2.1}
            - {version: "6", address: "fd00::2/64", gateway: "fd00::1"}
          routes: &routes
            - {dst: 0.0.0.0/0}
            - {dst: "fd00:1::/32", gw: "fd00::9", mtu: 1400, advmss: 1300, priority: 5, table: 7, scope: 0}
          dns: {}
  - id: A3.first
    shows: 0.3.0 uses the key ips, although an early text of the specification said ip
    version: 0.3.0
    ipam: *dual
    steps:
      - {run: ADD a, result: {cniVersion: 0.3.0, ips: *ips, routes: *routes, dns: {}}}
  - id: A3.check
    shows: the same in 0.4.0
    version: 0.4.0
    ipam: *dual
    steps:
      - {run: ADD a, result: {cniVersion: 0.4.0, ips: *ips, routes: *routes, dns: {}}}
  - id: A4
    shows: results in 1.0.0 have no family, no interfaces and no empty dns
    ipam: *dual
    steps:
      - run: ADD a
        result:
          cniVersion: 1.0.0
          ips: [{address: 10.1.2.2/24, gateway: 10.1.2.1}, {address: "fd00::2/64", gateway: "fd00::1"}]
          routes: *routes
  - id: A5
    shows: results in 1.1.0 are like those in 1.0.0
    version: 1.1.0
    ipam: *dual
    steps:
      - run: ADD a
        result:
          cniVersion: 1.1.0
          ips: [{address: 10.1.2.2/24, gateway: 10.1.2.1}, {address: "fd00::2/64", gateway: "fd00::1"}]
          routes: *routes
  - id: A6
    shows: an error has code, msg and the version of its configuration, and exits with 1
    version: 0.4.0
    ipam: {range: nonsense}
    steps:
      - run: ADD a
        code: 7
        part: {cniVersion: 0.4.0, code: 7, ips: null}
  - id: A6.before
    shows: an error before the version is known uses the newest version
    steps:
      - {run: ADD a, stdin: "{", code: 6, part: {cniVersion: 1.1.0}}
  - id: A7
    shows: VERSION lists all versions, and answers in the version of the request
    steps:
      - run: VERSION
        stdin: '{"cniVersion": "0.4.0"}'
        result:
          cniVersion: 0.4.0
          supportedVersions: &versions [0.1.0, 0.2.0, 0.3.0, 0.3.1, 0.4.0, 1.0.0, 1.1.0]
      - {run: VERSION, stdin: "", result: {cniVersion: 1.1.0, supportedVersions: *versions}}
  - id: A8
    shows: successful calls without a result print nothing
    version: 1.1.0
    ipam: {range: 10.1.8.0/24}
    steps:
      - {run: ADD a, ips: [10.1.8.1/24]}
      - {run: CHECK a, previous: true, stdout: ""}
      - {run: STATUS, stdout: ""}
      - {run: GC, config: {cni.dev/valid-attachments: []}, stdout: ""}
      - {run: DEL a, previous: true, stdout: "", held: []}

  # ---- B: codes -----------------------------------------------------------------------------

  - id: B1
    shows: an unsupported version, and verbs that the configuration's version does not have
    steps:
      - {run: ADD a, config: {cniVersion: 9.9.9}, code: 1, msg: [incompatible CNI versions, 9.9.9]}
      - {run: CHECK a, config: {cniVersion: 0.3.1}, code: 1, msg: [does not allow CHECK, 0.4.0]}
      - {run: GC, config: {cniVersion: 1.0.0}, code: 1, msg: [does not allow GC, 1.1.0]}
      - {run: STATUS, config: {cniVersion: 1.0.0}, code: 1, msg: [does not allow STATUS, 1.1.0]}
  - id: B2
    shows: with `strict`, an unknown key is an error that names key and value
    ipam: {range: 10.2.0.0/24, gatway: 10.2.0.9}
    steps:
      - {run: ADD a, ipam: {strict: true}, code: 2, msg: [ipam.gatway, 10.2.0.9, remove], held: []}
      - {run: ADD a, code: 7, msg: [ipam.gatway, 10.2.0.9, lenient], held: []}
      - {run: ADD a, ipam: {lenient: true}, log: [ipam.gatway], ips: [10.2.0.1/24]}
  - id: B3
    shows: code 3 is never used, because a runtime need not call DEL after it; not even for an empty container id
    steps:
      - {run: ADD, env: {CNI_CONTAINERID: "", CNI_IFNAME: eth0}, code: 4, msg: [CNI_CONTAINERID]}
  - id: B4
    shows: an error lists all missing environment variables
    steps:
      - {run: ADD, code: 4, msg: ["[CNI_CONTAINERID,CNI_IFNAME]"]}
      - {run: NOPE a, code: 4, msg: ["unknown CNI_COMMAND: NOPE"]}
  - id: B5
    shows: standard input or output fails
    notApplicable: "shim/tests/plugin/contract.rs: a standard input that never ends, or cannot be read"
  - id: B6
    shows: input that is not JSON, and invalid versions
    steps:
      - {run: ADD a, stdin: asdf, code: 6, msg: [is not JSON]}
      - {run: ADD a, stdin: "", code: 6}
      - {run: ADD a, config: {cniVersion: adsfsadf}, code: 6, msg: [cniVersion, adsfsadf]}
      - {run: ADD a, config: {cniVersion: 1}, code: 6, msg: [cniVersion]}
  - id: B7
    shows: invalid configurations
    steps:
      - {run: ADD a, config: {name: null}, ipam: {range: 10.2.7.0/24}, code: 7, msg: [name is missing]}
      - {run: ADD a, config: {name: a b}, ipam: {range: 10.2.7.0/24}, code: 7, msg: [name, a b]}
      - {run: ADD a, ipam: {range: 10.2.7.0/33}, code: 7, msg: [10.2.7.0/33], held: []}
  - id: B8
    shows: CNI_NETNS is the plugin's own network namespace
    ipam: {range: 10.2.8.0/24}
    steps:
      - {run: ADD a, netns: /proc/self/ns/net, code: 8, msg: [CNI_NETNS], held: []}
  - id: B9
    shows: temporary problems, such as unreachable servers or a missing node file
    ipam: {range: 10.2.9.0/24, addTimeoutMs: 400}
    nodes: {alone: {endpoints: [{name: quorate-1, address: "127.0.0.1:1"}]}}
    steps:
      - run: ADD a
        node: alone
        code: 11
        msg: [UNAVAILABLE pool 10.2.9.0/24, check that the servers run]
        withinMs: 3000
      - run: ADD a
        ipam: {nodeFile: "{dir}/none.json"}
        code: 11
        msg: [NODE_FILE pool 10.2.9.0/24, is the quorate agent running]
        log: ["{dir}/none.json", mount namespace]
        held: []
  - id: B10
    shows: STATUS returns 50 for a fault of the node, and never 51, because running pods do not need IPAM
    version: 1.1.0
    steps:
      - {run: STATUS, stdout: ""}
      - {remove: ["{state}/spool"]}
      - run: STATUS
        write: {"{state}/spool": no folder}
        code: 50
        msg: [SPOOL, make the state folder writable, "{state}/spool"]
      - {run: STATUS, remove: ["{state}/spool"], stdout: ""}
      - {run: STATUS, ipam: {nodeFile: "{dir}/none.json"}, code: 50, msg: [NODE_FILE, none.json]}
  - id: B11
    shows: Quorate's own codes start at 100
    pools: [{name: tiny, cidr: 10.2.11.0/29, first: 10.2.11.3, last: 10.2.11.3}]
    ipam: {pools: [tiny]}
    steps:
      - {run: ADD a, ips: [10.2.11.3/29]}
      - {run: ADD b, code: 101, msg: ["POOL_EXHAUSTED pool {row}:tiny", 1/1 used, widen]}
      - {run: ADD b, args: IP=10.2.11.3, code: 103, msg: [10.2.11.3 is held by another owner]}
      - {run: ADD b, args: IP=10.2.11.4, code: 104, msg: [10.2.11.4]}
      - run: CHECK a
        config: {prevResult: {cniVersion: 1.0.0, ips: [{address: 10.2.11.4/29}]}}
        code: 106
        msg: [lacks 10.2.11.3]
  - id: B12
    shows: code 999 is reserved for internal errors
    notApplicable: "shim/tests/plugin/outcomes.rs: a panic, and an answer that makes no sense"

  # ---- C: single behaviours ------------------------------------------------------------------

  - id: C1
    shows: dual-stack results in the format of each version
    ipam: *dual
    steps:
      - run: ADD a
        part:
          ips: [{address: 10.1.2.2/24, gateway: 10.1.2.1}, {address: "fd00::2/64", gateway: "fd00::1"}]
        held: [10.1.2.2 a/eth0, "fd00::2 a/eth0"]
  - id: C2
    shows: a future version; the details contain the requested and the supported versions
    version: 9.9.9
    ipam: {range: 10.3.2.0/24}
    steps:
      - run: ADD a
        code: 1
        msg: [incompatible CNI versions]
        details: [9.9.9, 0.1.0, 1.1.0]
        held: []
  - id: C3
    shows: VERSION needs no environment variables
    steps:
      - run: VERSION
        stdin: ""
        env: {CNI_PATH: null, CNI_NETNS: null, CNI_ARGS: null, CNI_CONTAINERID: null, CNI_IFNAME: null}
        part: {cniVersion: 1.1.0}
  - id: C4
    shows: a call without CNI_COMMAND prints a help text on standard error
    steps:
      - {run: VERSION a, env: {CNI_COMMAND: null}, stdout: "", log: [CNI versions, nodeFile]}
  - id: C5
    shows: an unknown verb
    steps:
      - {run: FOO a, code: 4, msg: ["unknown CNI_COMMAND: FOO"]}
  - id: C6
    shows: one message lists all missing variables
    steps:
      - run: ADD a
        env: {CNI_CONTAINERID: null, CNI_NETNS: null}
        code: 4
        msg: ["[CNI_CONTAINERID,CNI_NETNS]"]
  - id: C7
    shows: DEL without namespace
    ipam: {range: 10.3.7.0/24}
    steps:
      - {run: ADD a, ips: [10.3.7.1/24]}
      - {run: DEL a, env: {CNI_NETNS: null}, stdout: "", held: []}
  - id: C8
    shows: DEL without interface
    steps:
      - {run: DEL a, env: {CNI_IFNAME: null}, code: 4, msg: ["[CNI_IFNAME]"]}
  - id: C9
    shows: only GC needs CNI_PATH, as in the specification
    version: 1.1.0
    ipam: {range: 10.3.9.0/24}
    steps:
      - {run: ADD a, env: {CNI_PATH: null}, ips: [10.3.9.1/24]}
      - {run: CHECK a, env: {CNI_PATH: null}, previous: true, stdout: ""}
      - {run: STATUS, env: {CNI_PATH: null}, stdout: ""}
      - {run: GC, env: {CNI_PATH: null}, code: 4, msg: ["[CNI_PATH]"]}
      - {run: DEL a, env: {CNI_PATH: null}, stdout: "", held: []}
  - id: C10
    shows: invalid container ids
    steps:
      - run: ADD x
        env: {CNI_CONTAINERID: a/b}
        code: 4
        msg: [invalid characters in CNI_CONTAINERID]
        details: [a/b]
      - {run: ADD -x, code: 4, details: ["-x"]}
      - {run: DEL .x, code: 4, details: [".x"]}
  - id: C11
    shows: interface names that Linux does not allow
    steps:
      - {run: ADD a 0123456789abcdef, code: 4, msg: [CNI_IFNAME, 0123456789abcdef, at most 15]}
      - {run: ADD a, env: {CNI_IFNAME: a b}, code: 4, msg: [CNI_IFNAME]}
      - {run: ADD a a/b, code: 4, msg: [CNI_IFNAME]}
      - {run: ADD a "a:b", code: 4, msg: [CNI_IFNAME]}
      - {run: ADD a ., code: 4, msg: [CNI_IFNAME]}
      - {run: ADD a .., code: 4, msg: [CNI_IFNAME]}
      - {run: DEL a .., code: 4, msg: [CNI_IFNAME]}
  - id: C11.longest
    shows: an interface name of 15 characters is valid
    ipam: {range: 10.3.11.0/24}
    steps:
      - {run: ADD a 0123456789abcde, ips: [10.3.11.1/24], held: [10.3.11.1 a/0123456789abcde]}
  - id: C12
    shows: input that is not JSON, or empty
    steps:
      - {run: ADD a, stdin: "{\"cniVersion\": \"1.0.0\", \"name\": \"n\"", code: 6}
      - {run: ADD a, stdin: "", code: 6}
      - {run: DEL a, stdin: "[]", code: 6}
  - id: C13
    shows: a network without a name, or with an invalid one
    ipam: {range: 10.3.13.0/24}
    steps:
      - {run: ADD a, config: {name: null}, code: 7, msg: [name is missing, give the network a name]}
      - {run: ADD a, config: {name: te%%st}, code: 7, msg: [name, te%%st, invalid network name]}
      - {run: DEL a, config: {name: ""}, code: 7, msg: [name is missing], held: []}
  - id: C14
    shows: no ipam section
    config: {ipam: null}
    steps:
      - {run: ADD a, code: 7, msg: [ipam is missing]}
      # It is spooled in the default state folder.
      - {run: DEL a, stdout: ""}
  - id: C15
    shows: no ranges and no pool
    steps:
      - {run: ADD a, code: 7, msg: [no IP ranges specified, pools]}
  - id: C16
    shows: subnets that are too small to have a host, unless wholePrefix is set
    steps:
      - {run: ADD a, ipam: {subnet: 10.3.16.0/31}, code: 7, msg: [too small, 10.3.16.0/31]}
      - {run: ADD a, ipam: {subnet: 10.3.16.1/32}, code: 7, msg: [too small]}
      - {run: ADD a, ipam: {subnet: "fd00::/127"}, code: 7, msg: [too small], held: []}
      - {run: ADD a, ipam: {range: 10.3.16.0/31, wholePrefix: true}, ips: [10.3.16.0/31]}
      - {run: ADD b, ipam: {range: 10.3.16.0/31, wholePrefix: true}, ips: [10.3.16.1/31]}
      - {run: ADD c, ipam: {range: 10.3.16.0/31, wholePrefix: true}, code: 101}
  - id: C17
    shows: a subnet with host bits; the message contains the corrected one
    ipam: {subnet: 10.1.2.5/24}
    steps:
      - {run: ADD a, code: 7, msg: [10.1.2.5/24, 10.1.2.0/24]}
  - id: C18
    shows: a start or an end outside of its subnet
    steps:
      - {run: ADD a, ipam: {subnet: 10.1.2.0/24, rangeStart: 10.1.3.1}, code: 7, msg: [rangeStart, 10.1.3.1]}
      - {run: ADD a, ipam: {subnet: 10.1.2.0/24, rangeEnd: 10.1.1.9}, code: 7, msg: [rangeEnd, 10.1.1.9]}
      - {run: ADD a, ipam: {subnet: 10.1.2.0/24, rangeStart: "fd00::1"}, code: 7, msg: [rangeStart], held: []}
  - id: C19
    shows: the message for an end before the start names only this problem
    ipam: {ranges: [[{subnet: 10.1.2.0/24, rangeStart: 10.1.2.9, rangeEnd: 10.1.2.8}]]}
    steps:
      - {run: ADD a, code: 7, msg: ["ipam.ranges[0][0].rangeEnd", 10.1.2.8, before the start]}
  - id: C20
    shows: a gateway outside the subnet is refused, unless it is explicitly allowed
    ipam: {subnet: 10.1.2.0/24, gateway: 10.9.9.1}
    steps:
      - {run: ADD a, code: 7, msg: [gateway, 10.9.9.1], held: []}
      - run: ADD a
        ipam: {allowOffSubnetGateway: true}
        part: {ips: [{gateway: 10.9.9.1}]}
  - id: C21
    shows: sets and ranges that overlap
    steps:
      - run: ADD a
        ipam: {ranges: [[{subnet: 10.1.2.0/24}], [{subnet: 10.1.2.0/25}]]}
        code: 7
        msg: ["ipam.ranges[1]", overlaps with]
      - run: ADD a
        ipam: {ranges: [[{subnet: 10.1.2.0/24}, {subnet: 10.1.2.128/25}]]}
        code: 7
        msg: [overlaps with]
        held: []
  - id: C22
    shows: two families in one set
    ipam: {ranges: [[{subnet: 10.1.2.0/24}, {subnet: "fd00::/64"}]]}
    steps:
      - {run: ADD a, code: 7, msg: [mixed address families], held: []}
  - id: C23
    shows: more addresses of a family than the version's result can contain are refused before any is assigned
    version: 0.2.0
    ipam: {ranges: [[{subnet: 10.1.2.0/24}], [{subnet: 10.1.3.0/24}]]}
    steps:
      - run: ADD a
        code: 7
        msg: [CNI version 0.2.0 does not support more than 1 address per family]
        held: []
  - id: C24
    shows: an unknown key is logged, or refused with `strict`
    ipam: {subnet: 10.3.24.0/24, foo: bar}
    steps:
      - {run: ADD a, ips: [10.3.24.2/24], log: [ipam.foo]}
      - {run: ADD b, ipam: {strict: true}, code: 2, msg: [ipam.foo, bar], held: [10.3.24.2 a]}
  - id: C24.depth
    shows: with `lenient`, an unknown nested key is logged with a suggestion, even if unknown keys at the top are refused
    version: 1.1.0
    ipam:
      strict: true
      lenient: true
      range: 10.3.24.0/24
      routes: [{dst: 10.0.0.0/8, gateway: 10.3.24.9}]
      dns: {nameserver: [10.0.0.53]}
      addresses: [{address: 192.0.2.1/24, gatway: 192.0.2.9}]
    steps:
      - run: ADD a
        ips: [10.3.24.1/24, 192.0.2.1/24]
        log:
          - 'ipam.routes[0].gateway="10.3.24.9" is an unknown field: did you mean "gw"?'
          - 'did you mean "nameservers"?'
          - 'ipam.addresses[0].gatway="192.0.2.9"'
      - {run: validate, part: {warnings: 3, errors: 0}, log: ['did you mean "gw"?']}
  - id: C25
    shows: without a gateway, the first address is the gateway and is never assigned
    ipam: {ranges: [[{subnet: 10.3.25.0/30}], [{subnet: "fd25::/126"}]]}
    steps:
      - run: ADD a
        part: {ips: [{address: 10.3.25.2/30, gateway: 10.3.25.1}, {address: "fd25::2/126", gateway: "fd25::1"}]}
      - {run: ADD b, code: 101}
      - {run: ADD b, args: IP=10.3.25.1, code: 7, msg: [10.3.25.1 is a gateway]}
  - id: C25.section
    shows: the section's gateway applies to the ranges that contain it, and their first address is kept free as well
    ipam: {ranges: [[{subnet: 10.3.25.0/29}], [{subnet: 10.3.26.0/24}]], gateway: 10.3.25.2}
    steps:
      - run: ADD a
        part: {ips: [{address: 10.3.25.3/29, gateway: 10.3.25.2}, {address: 10.3.26.2/24, gateway: 10.3.26.1}]}
      - {run: ADD b, args: IP=10.3.25.2, code: 7, msg: [10.3.25.2 is a gateway]}
  - id: C25.own
    shows: a gateway that applies to no range causes a warning and is never assigned
    ipam: {ranges: [[{subnet: 10.3.25.0/24, gateway: 10.3.25.9}]], gateway: 10.3.25.1}
    steps:
      - run: ADD a
        part: {ips: [{address: 10.3.25.2/24, gateway: 10.3.25.9}]}
        log: [ipam.gateway=10.3.25.1 is the gateway of no range]
  - id: C25.runtime
    shows: it also applies to ranges from the runtime
    ipam: {gateway: 10.3.25.254}
    config: {runtimeConfig: {ipRanges: [[{subnet: 10.3.25.0/24, rangeStart: 10.3.25.253}]]}}
    steps:
      - {run: ADD a, part: {ips: [{address: 10.3.25.253/24, gateway: 10.3.25.254}]}}
      - {run: ADD b, code: 101}
  - id: C25.link
    shows: an IPv6 gateway may be a link-local address
    ipam: {ranges: [[{subnet: "2001:db8:25::/64", gateway: "fe80::1"}]]}
    steps:
      - {run: ADD a, part: {ips: [{address: "2001:db8:25::2/64", gateway: "fe80::1"}]}}
      - {run: ADD b, ipam: {ranges: [[{subnet: 10.3.25.0/24, gateway: "fe80::1"}]]}, code: 7, msg: ["fe80::1"]}
  - id: C26
    shows: all addresses except network, broadcast and gateway are assigned
    ipam: {subnet: 10.3.26.0/29}
    steps:
      - {run: ADD a, ips: [10.3.26.2/29]}
      - {run: ADD b, ips: [10.3.26.3/29]}
      - {run: ADD c, ips: [10.3.26.4/29]}
      - {run: ADD d, ips: [10.3.26.5/29]}
      - {run: ADD e, ips: [10.3.26.6/29]}
      - {run: ADD f, code: 101, msg: ["pool {row}:10.3.26.0/29", 5/5 used]}
  - id: C26.six
    shows: the last IPv6 address is not assigned either (host-local does), unless wholePrefix is set
    ipam: {subnet: "fd26::/126"}
    steps:
      - {run: ADD a, ips: ["fd26::2/126"]}
      - {run: ADD b, code: 101}
      - {run: ADD b, ipam: {wholePrefix: true}, ips: ["fd26::/126"]}
      - {run: ADD c, ipam: {wholePrefix: true}, ips: ["fd26::3/126"]}
  - id: C26.exclude
    shows: Quorate also applies exclude to a subnet, and to all ranges in the format of host-local
    ipam: {subnet: 10.3.26.0/24, exclude: [10.3.26.0/28], routes: [{dst: 10.0.0.0/8}]}
    steps:
      - {run: ADD a, ips: [10.3.26.16/24]}
      - {run: ADD b, ipam: {subnet: null, ranges: [[{subnet: 10.3.26.0/24}]]}, ips: [10.3.26.17/24]}
      - run: ADD c
        ipam: {subnet: null, exclude: null, ranges: [[{subnet: 10.3.26.0/24, exclude: [10.3.26.0/27]}]]}
        ips: [10.3.26.32/24]
      - {run: ADD d, ipam: {exclude: [nonsense, 10.3.26.0/26]}, code: 7, msg: [nonsense]}
      - {run: ADD d, ipam: {exclude: [nonsense, 10.3.26.0/26], lenient: true}, ips: [10.3.26.64/24], log: [nonsense]}
  - id: C27
    shows: the result has the prefix length of the subnet
    ipam: {subnet: 10.1.2.0/24}
    steps:
      - run: ADD a
        result: {cniVersion: 1.0.0, ips: [{address: 10.1.2.2/24, gateway: 10.1.2.1}]}
  - id: C28
    shows: a repeated ADD returns the same address, because the first answer may have been lost
    ipam: *dual
    steps:
      - {run: ADD a, ips: [10.1.2.2/24, "fd00::2/64"]}
      - {run: ADD a, ips: [10.1.2.2/24, "fd00::2/64"], held: [10.1.2.2 a/eth0, "fd00::2 a/eth0"]}
  - id: C29
    shows: another interface of the container is another attachment
    ipam: {subnet: 10.3.29.0/24}
    steps:
      - {run: ADD a eth0, ips: [10.3.29.2/24]}
      - {run: ADD a net1, ips: [10.3.29.3/24], held: [10.3.29.2 a/eth0, 10.3.29.3 a/net1]}
  - id: C30
    shows: two containers have two addresses
    ipam: {subnet: 10.3.30.0/24}
    steps:
      - {run: ADD a, ips: [10.3.30.2/24]}
      - {run: ADD b, ips: [10.3.30.3/24], held: [10.3.30.2 a, 10.3.30.3 b]}
  - id: C31
    shows: a repeated DEL succeeds, and so does the DEL of an unknown container
    ipam: {subnet: 10.3.31.0/24}
    steps:
      - {run: ADD a, ips: [10.3.31.2/24]}
      - {run: DEL a, stdout: "", held: []}
      - {run: DEL a, stdout: "", held: [], files: {spool: 0, ledger: 0}}
      - {run: DEL nobody, stdout: "", held: []}
  - id: C32
    shows: a DEL releases only the address of its own interface
    ipam: {subnet: 10.3.32.0/24}
    steps:
      - {run: ADD a eth0, ips: [10.3.32.2/24]}
      - {run: ADD a net1, ips: [10.3.32.3/24]}
      - {run: DEL a eth0, stdout: "", held: [10.3.32.3 a/net1], files: {ledger: 1}}
      - {run: DEL a net1, stdout: "", held: [], files: {ledger: 0}}
  - id: C33
    shows: an address released last is in its cool-down, so another one is assigned
    ipam: {subnet: 10.3.33.0/24}
    steps:
      - {run: ADD a, ips: [10.3.33.2/24]}
      - {run: DEL a, stdout: ""}
      - {run: ADD b, ips: [10.3.33.3/24]}
  - id: C34
    shows: if no other address is free, a released address is reassigned after some seconds, not at once
    ipam: {subnet: 10.3.34.0/30}
    steps:
      - {run: ADD a, ips: [10.3.34.2/30]}
      - {run: DEL a, stdout: ""}
      - {run: ADD b, code: 101, msg: [1 cooling]}
      - {run: ADD b, untilMs: 15000, ips: [10.3.34.2/30]}
  - id: C35
    shows: the error for a full pool contains its name and counts; STATUS still succeeds
    version: 1.1.0
    ipam: {subnet: 10.3.35.0/30}
    steps:
      - {run: ADD a, ips: [10.3.35.2/30]}
      - run: ADD b
        code: 101
        msg: ["POOL_EXHAUSTED pool {row}:10.3.35.0/30", 1/1 used, widen]
        held: [10.3.35.2 a]
      - {run: STATUS, stdout: "", log: [POOL_EXHAUSTED, "1/1 used"]}
      - run: STATUS
        ipam: {statusOnExhaustion: true}
        code: 50
        msg: [POOL_EXHAUSTED pool 10.3.35.0/30, 1/1 used, release addresses]
      - {run: DEL a, stdout: ""}
  - id: C36
    shows: in sequential order, the address after the last assigned one comes next, and then the first one again
    pools:
      - {name: round, cidr: 10.3.36.0/29, gateway: 10.3.36.1, sequential: true, coolDownMs: 0}
    ipam: {pools: [round]}
    steps:
      - {run: ADD a, ips: [10.3.36.2/29]}
      - {run: ADD b, ips: [10.3.36.3/29]}
      - {run: DEL a, stdout: ""}
      - {run: ADD c, ips: [10.3.36.4/29]}
      - {run: ADD d, ips: [10.3.36.5/29]}
      - {run: ADD e, ips: [10.3.36.6/29]}
      - {run: ADD f, ips: [10.3.36.2/29]}
      - {run: DEL c, stdout: ""}
      - {run: ADD g, ips: [10.3.36.4/29]}
      - {run: ADD h, code: 101}
  - id: C36.sets
    shows: if the first range of a set is full, the next one is used
    ipam: {ranges: [[{subnet: 10.3.36.0/30}, {subnet: 10.3.37.0/30}]]}
    steps:
      - {run: ADD a, ips: [10.3.36.2/30]}
      - run: ADD b
        part: {ips: [{address: 10.3.37.2/30, gateway: 10.3.37.1}]}
      - {run: ADD c, code: 101, held: [10.3.36.2 a, 10.3.37.2 b]}
  - id: C37
    shows: a specific address in the environment, with or without a prefix length
    ipam: {subnet: 10.1.2.0/24}
    steps:
      - {run: ADD a, args: IP=10.1.2.77, ips: [10.1.2.77/24]}
      - {run: ADD b, args: "IgnoreUnknown=1;IP=10.1.2.78/24", ips: [10.1.2.78/24]}
      - {run: ADD c, args: IP=foo, code: 4, msg: [IP, foo]}
  - id: C38
    shows: the keys of Kubernetes are always accepted; an entry that is not a pair is reported
    ipam: {subnet: 10.3.38.0/24}
    steps:
      - run: ADD a
        args: K8S_POD_NAMESPACE=ns;K8S_POD_NAME=p;K8S_POD_UID=;K8S_POD_INFRA_CONTAINER_ID=a
        ips: [10.3.38.2/24]
      - {run: ADD b, args: "IgnoreUnknown=1;FOO=BAR", ips: [10.3.38.3/24]}
      - {run: ADD c, args: nonsense, code: 4, msg: [invalid pair, nonsense]}
      - {run: ADD c, args: FOO=BAR, code: 4, msg: [unknown args, FOO=BAR]}
      - {run: DEL a, args: nonsense, stdout: "", held: [10.3.38.3 b]}
  - id: C39
    shows: specific addresses in args override those of the environment; those of the runtime are added
    ipam: {subnet: 10.1.2.0/24}
    steps:
      - {run: ADD a, config: {args: {cni: {ips: [10.1.2.80/24]}}}, args: IP=10.1.2.81, ips: [10.1.2.80/24]}
      - {run: ADD b, config: {runtimeConfig: {ips: [10.1.2.82]}}, ips: [10.1.2.82/24]}
      - {run: ADD c, config: {runtimeConfig: {ips: [10.1.2.83/24]}}, ips: [10.1.2.83/24]}
  - id: C40
    shows: ranges from the runtime are used alone, or before those of the configuration
    config: {runtimeConfig: {ipRanges: [[{subnet: 10.3.40.0/24}]]}}
    steps:
      - {run: ADD a, ips: [10.3.40.2/24]}
      - {run: ADD b, ipam: {subnet: 10.3.41.0/24}, ips: [10.3.40.3/24, 10.3.41.2/24]}
  - id: C41
    shows: a specific address that is assigned, a gateway, or in no range
    ipam: {subnet: 10.1.2.0/24}
    steps:
      - {run: ADD a, ips: [10.1.2.2/24]}
      - {run: ADD b, args: IP=10.1.2.2, code: 103, msg: [ADDRESS_TAKEN pool 10.1.2.0/24, 10.1.2.2 is held by another owner]}
      - {run: ADD b, args: IP=10.1.2.1, code: 7, msg: [ADDRESS_IS_GATEWAY, 10.1.2.1 is a gateway]}
      - {run: ADD b, args: IP=10.9.9.9, code: 104, msg: [ADDRESS_OUTSIDE_POOLS, 10.9.9.9], held: [10.1.2.2 a]}
  - id: C42
    shows: more specific addresses than ranges
    ipam: {subnet: 10.1.2.0/24}
    steps:
      - {run: ADD a, config: {args: {cni: {ips: [10.1.2.7, 10.1.2.8]}}}, code: 104, msg: [10.1.2.8], held: []}
  - id: C43
    shows: a specific address for one family; the other family gets any address
    ipam: *dual
    steps:
      - {run: ADD a, args: "IP=fd00::77", ips: [10.1.2.2/24, "fd00::77/64"]}
      - {run: ADD b, args: "IP=fd00::78,10.1.2.78", ips: [10.1.2.78/24, "fd00::78/64"]}
  - id: C44
    shows: if one range is full, nothing is assigned from the others either
    ipam: {ranges: [[{subnet: 10.3.44.0/24}], [{subnet: 10.3.45.0/30}]]}
    steps:
      - {run: ADD a, ips: [10.3.44.2/24, 10.3.45.2/30]}
      - run: ADD b
        code: 101
        msg: ["pool {row}:10.3.45.0/30"]
        held: [10.3.44.2 a, 10.3.45.2 a]
        files: {ledger: 1, spool: 0}
  - id: C45
    shows: the same applies if a specific address is not available
    ipam: {ranges: [[{subnet: 10.3.44.0/24}], [{subnet: "fd44::/64"}]]}
    steps:
      - {run: ADD a, ips: [10.3.44.2/24, "fd44::2/64"]}
      - {run: ADD b, args: "IP=fd44::2", code: 103, held: [10.3.44.2 a, "fd44::2 a"]}
      - {run: ADD b, ips: [10.3.44.3/24, "fd44::3/64"]}
  - id: C46
    shows: the resolver's file is read before any address is requested
    files:
      resolv.conf: |
        # comment
        nameserver 192.0.2.3
        ; another
        domain example.org
        search a.example.org b.example.org
        options ndots:2 rotate
    ipam: {subnet: 10.3.46.0/24, resolvConf: "{dir}/resolv.conf"}
    steps:
      - run: ADD a
        part:
          dns:
            nameservers: [192.0.2.3]
            domain: example.org
            search: [a.example.org, b.example.org]
            options: ["ndots:2", rotate]
      - {run: ADD b, ipam: {resolvConf: "{dir}/none"}, code: 7, msg: ["{dir}/none"], held: [10.3.46.2 a]}
  - id: C47
    shows: routes are returned unchanged
    version: 1.1.0
    ipam:
      subnet: 10.3.47.0/24
      routes: [{dst: 192.168.7.9/16}, {dst: 10.0.0.0/8, gw: 10.3.47.9, mtu: 9000, scope: 253}]
    steps:
      - run: ADD a
        part:
          routes: [{dst: 192.168.7.9/16}, {dst: 10.0.0.0/8, gw: 10.3.47.9, mtu: 9000, scope: 253}]
  - id: C47.hop
    shows: the next hop of a route is never assigned to a container
    ipam: {range: 10.3.47.0/24, routes: [{dst: 0.0.0.0/0, gw: 10.3.47.1}, {dst: 10.0.0.0/8, gw: 10.3.47.2}]}
    steps:
      - run: ADD a
        part:
          ips: [{address: 10.3.47.3/24}]
          routes: [{dst: 0.0.0.0/0, gw: 10.3.47.1}, {dst: 10.0.0.0/8, gw: 10.3.47.2}]
      - {run: ADD b, args: IP=10.3.47.1, code: 7, msg: [10.3.47.1, "ipam.routes[0].gw"]}
      - {run: ADD b, ipam: {range: null, ipRanges: [{range: 10.3.47.0/24}]}, ips: [10.3.47.4/24]}
      - {run: ADD c, ipam: {range: null, subnet: 10.3.47.0/24, gateway: 10.3.47.254}, ips: [10.3.47.5/24]}
  - id: C47.six
    shows: the same for every spelling, and in every range that contains it
    ipam:
      ranges: [[{subnet: "fd47::/64", gateway: "fd47::f"}], [{subnet: 10.3.47.0/24, rangeStart: 10.3.47.9}]]
      routes: [{dst: "::/0", gw: "FD47:0:0::0001"}, {dst: 0.0.0.0/0, gw: "::ffff:10.3.47.9"}]
    steps:
      - {run: ADD a, ips: ["fd47::2/64", 10.3.47.10/24]}
  - id: C47.slip
    shows: a next hop under an unknown key is refused; with `lenient` it is not returned, but is never assigned either
    ipam: {range: 10.3.47.0/24, routes: [{dst: 10.0.0.0/8, gateway: 10.3.47.1}, {dst: 11.0.0.0/8, via: 10.3.47.2}]}
    steps:
      - {run: ADD a, code: 7, msg: ['did you mean "gw"?'], held: []}
      - run: ADD a
        ipam: {lenient: true}
        part: {ips: [{address: 10.3.47.3/24}], routes: [{dst: 10.0.0.0/8, gw: null}, {dst: 11.0.0.0/8, gw: null}]}
        log: ['did you mean "gw"?']
  - id: C47.elsewhere
    shows: routes in a place that no plugin reads are not returned, but their next hops are never assigned
    ipam: {range: 10.3.47.0/24}
    steps:
      - run: ADD a
        config: {runtimeConfig: {routes: [{dst: 0.0.0.0/0, gw: 10.3.47.1}]}}
        result: {cniVersion: 1.0.0, ips: [{address: 10.3.47.2/24}]}
        log: [runtimeConfig.routes has no effect]
      - {run: ADD b, config: {args: {cni: {routes: [{dst: 0.0.0.0/0, gw: 10.3.47.1}]}}}, ips: [10.3.47.3/24]}
  - id: C47.bridge
    shows: the first address of a range without gateway is not assigned, because the bridge plugin uses it for the host
    ipam: {range: 10.3.47.0/24}
    config: {type: bridge, isGateway: true}
    steps:
      - {run: ADD a, result: {cniVersion: 1.0.0, ips: [{address: 10.3.47.2/24}]}}
  - id: C47.static
    shows: static addresses of the container and their gateways are never assigned
    ipam: {range: 10.3.47.0/24, addresses: [{address: 10.3.47.1/24, gateway: 10.3.47.2}]}
    steps:
      - {run: ADD a, ips: [10.3.47.3/24, 10.3.47.1/24]}
  - id: C47.pool
    shows: a stored pool does not give a request its own gateway
    pools: [{name: open, cidr: 10.3.47.0/24}]
    ipam: {pools: [open], gateway: 10.3.47.1}
    steps:
      - {run: ADD a, ips: [10.3.47.2/24], silent: [CONFIG_WARNING, reserves]}
  - id: C47.right
    shows: a pool that already excludes these addresses causes no warning
    pools: [{name: right, cidr: 10.3.47.0/24, gateway: 10.3.47.1, exclude: [10.3.47.4/30]}]
    reservations: [{first: 10.3.47.2}, {first: 10.3.47.3}]
    ipam:
      pools: [right]
      gateway: 10.3.47.1
      exclude: [10.3.47.4/30]
      routes: [{dst: 10.0.0.0/8, gw: 10.3.47.2}]
      addresses: [{address: 10.3.47.3/24}]
    config: {type: bridge, isGateway: true}
    steps:
      - {run: ADD a, ips: [10.3.47.8/24, 10.3.47.3/24], silent: [CONFIG_WARNING, reserves]}
  - id: C47.poolhop
    shows: the same for the next hop of a route
    pools: [{name: open, cidr: 10.3.47.0/24}]
    ipam: {pools: [open], routes: [{dst: 0.0.0.0/0, gw: 10.3.47.1}]}
    steps:
      - {run: ADD a, ips: [10.3.47.2/24], silent: [CONFIG_WARNING]}
  - id: C47.poolbridge
    shows: a stored pool does not give the address that the bridge plugin gives to the bridge
    pools: [{name: open, cidr: 10.3.47.0/24}]
    ipam: {pools: [open]}
    config: {type: bridge, isGateway: true}
    steps:
      - {run: ADD a, ips: [10.3.47.2/24], silent: [CONFIG_WARNING]}
  - id: C47.poolstatic
    shows: nor a static address
    pools: [{name: open, cidr: 10.3.47.0/24}]
    ipam: {pools: [open], addresses: [{address: 10.3.47.1/24}]}
    steps:
      - {run: ADD a, ips: [10.3.47.2/24, 10.3.47.1/24], silent: [CONFIG_WARNING]}
  - id: C47.poolexclude
    shows: nor an address that the network excludes
    pools: [{name: open, cidr: 10.3.47.0/24, first: 10.3.47.7}]
    ipam: {pools: [open], exclude: [10.3.47.0/29, 10.3.47.9]}
    steps:
      - {run: ADD a, ips: [10.3.47.8/24], silent: [CONFIG_WARNING]}
      - {run: ADD b, ips: [10.3.47.10/24]}
  - id: C47.dns
    shows: no pod gets the address of a name server by chance
    ipam: {subnet: 10.3.47.0/24, dns: {nameservers: [10.3.47.2]}}
    steps:
      - {run: ADD a, ips: [10.3.47.3/24], silent: [CONFIG_WARNING]}
  - id: C48
    shows: CHECK compares the previous result with the assigned addresses
    ipam: {subnet: 10.3.48.0/24}
    steps:
      - {run: ADD a, ips: [10.3.48.2/24]}
      - {run: CHECK a, previous: true, stdout: ""}
      - {run: CHECK a, config: {prevResult: {cniVersion: 1.0.0, ips: [{address: 10.3.48.3/24}]}}, code: 106, msg: [lacks 10.3.48.2]}
      - run: CHECK a
        config: {prevResult: {cniVersion: 1.0.0, ips: [{address: 10.3.48.2/24}, {address: 10.3.48.3/24}]}}
        code: 106
        msg: [has 10.3.48.3]
      - run: CHECK a
        config: {prevResult: {cniVersion: 1.0.0, ips: [{address: 10.3.48.2/24}, {address: 192.0.2.1/24}]}}
        stdout: ""
      - {run: CHECK a, code: 7, msg: [prevResult is missing]}
      - {run: DEL a, stdout: ""}
      - {run: CHECK a, previous: true, code: 106, msg: [has no addresses]}
  - id: C48.families
    shows: CHECK in 0.4.0, with a dual-stack result in the format of that version
    version: 0.4.0
    ipam: *dual
    steps:
      - {run: ADD a, ips: [10.1.2.2/24, "fd00::2/64"]}
      - {run: CHECK a, previous: true, stdout: ""}
      - run: CHECK a
        config: {prevResult: {cniVersion: 0.4.0, ips: [{version: "4", address: 10.1.2.2/24}]}}
        code: 106
        msg: ["lacks fd00::2"]
      - run: CHECK a
        config:
          prevResult:
            cniVersion: 0.4.0
            ips: [{version: "4", address: 10.1.2.2/24}, {version: "6", address: "FD00:0::0002/64"}]
        stdout: ""
  - id: C48.static
    shows: CHECK of static addresses
    ipam: {addresses: [{address: 10.3.48.9/24}]}
    steps:
      - {run: ADD a, ips: [10.3.48.9/24], held: []}
      - {run: CHECK a, previous: true, stdout: ""}
      - {run: CHECK a, config: {prevResult: {cniVersion: 1.0.0, ips: []}}, code: 106, msg: [lacks 10.3.48.9]}
  - id: C49
    shows: CHECK of an unknown container, and in a version without CHECK
    ipam: {subnet: 10.3.49.0/24}
    config: {prevResult: {cniVersion: 1.0.0, ips: [{address: 10.3.49.2/24}]}}
    steps:
      - {run: CHECK nobody, code: 106, msg: [has no addresses, recreate]}
      - {run: CHECK nobody, config: {cniVersion: 0.3.1}, code: 1, msg: [does not allow CHECK]}
  - id: C50
    shows: >-
      GC keeps attachments unless it can prove that they are gone, listed or not; shim/tests/plugin/other_verbs.rs and
      sight.rs test that it releases the others
    version: 1.1.0
    ipam: {subnet: 10.3.50.0/24}
    steps:
      - {run: ADD a, ips: [10.3.50.2/24]}
      - run: ADD b
        netns: /proc/self/ns/net
        env: {CNI_NETNS_OVERRIDE: "1"}
        ips: [10.3.50.3/24]
      - run: GC
        config: {cni.dev/valid-attachments: [{containerID: a, ifname: eth0}]}
        stdout: ""
        held: [10.3.50.2 a, 10.3.50.3 b]
  - id: C51
    shows: GC accepts both keys for the list of attachments, and does nothing without them
    version: 1.1.0
    ipam: {subnet: 10.3.51.0/24}
    steps:
      - {run: ADD a, ips: [10.3.51.2/24]}
      - {run: GC, stdout: "", held: [10.3.51.2 a]}
      - {run: GC, config: {cni.dev/attachments: [{containerID: a, ifname: eth0}]}, stdout: "", held: [10.3.51.2 a]}
      - {run: GC, config: {cni.dev/attachments: [{containerID: a}]}, code: 7, msg: [ifname]}
  - id: C52
    shows: with an empty list, attachments with an existing network namespace are kept
    version: 1.1.0
    ipam: {subnet: 10.3.52.0/24}
    steps:
      - run: ADD a
        netns: /proc/self/ns/net
        env: {CNI_NETNS_OVERRIDE: "true"}
        ips: [10.3.52.2/24]
      - {run: GC, config: {cni.dev/valid-attachments: []}, stdout: "", held: [10.3.52.2 a]}
  - id: C53
    shows: invalid lists are errors and release nothing
    version: 1.1.0
    ipam: {subnet: 10.3.53.0/24}
    steps:
      - {run: ADD a, ips: [10.3.53.2/24]}
      - {run: GC, config: {cni.dev/valid-attachments: {}}, code: 7, msg: [cni.dev/valid-attachments must be a list]}
      - {run: GC, config: {cni.dev/valid-attachments: [7]}, code: 7, held: [10.3.53.2 a]}
  - id: C54
    shows: GC and STATUS came with 1.1.0
    steps:
      - {run: GC, code: 1, msg: [does not allow GC, 1.1.0]}
      - {run: STATUS, code: 1, msg: [does not allow STATUS, 1.1.0]}
  - id: C55
    shows: STATUS is quick, and prints nothing while the node works
    version: 1.1.0
    ipam: {subnet: 10.3.55.0/24}
    nodes: {alone: {endpoints: [{name: quorate-1, address: "127.0.0.1:1"}]}}
    steps:
      - {run: STATUS, stdout: "", withinMs: 2000}
      - {run: STATUS, node: alone, stdout: "", withinMs: 2000}
      - {run: STATUS, ipam: {subnet: nonsense}, stdout: "", log: [nonsense]}
  - id: C56
    shows: a DEL with a stripped configuration
    ipam: {subnet: 10.3.56.0/24}
    steps:
      - {run: ADD a, ips: [10.3.56.2/24]}
      - {run: DEL a, ipam: {subnet: null, log_level: null, space: null}, config: {type: quorate}, stdout: "", held: []}
  - id: C57
    shows: a DEL releases its addresses even if ranges, pools or the network's name have changed
    pools: [{name: p, cidr: 10.3.57.0/24, coolDownMs: 0}]
    ipam: {pools: [p]}
    steps:
      - {run: ADD a, ips: [10.3.57.1/24]}
      - {run: DEL a, ipam: {pools: [gone], ranges: nonsense}, stdout: "", held: []}
      - {run: ADD b, ips: [10.3.57.1/24]}
      - run: DEL b
        config: {name: renamed, prevResult: {cniVersion: 1.0.0, ips: [{address: 10.3.57.1/24}]}}
        stdout: ""
        held: []
        files: {ledger: 0, spool: 0}
  - id: C57.again
    shows: a second DEL without namespace and result, as containerd sends it
    ipam: {subnet: 10.3.57.0/24}
    steps:
      - {run: ADD a, ips: [10.3.57.2/24]}
      - {run: DEL a, previous: true, stdout: "", held: []}
      - {run: DEL a, netns: "", stdout: "", held: []}
  - id: C57.oldest
    shows: a DEL under a new name, with the result of the oldest version
    version: 0.2.0
    ipam: *dual
    steps:
      - {run: ADD a, ips: [10.1.2.2/24, "fd00::2/64"]}
      - run: DEL a
        config:
          name: renamed-again
          prevResult: {cniVersion: 0.2.0, ip4: {ip: 10.1.2.2/24}, ip6: {ip: "fd00::2/64"}}
        stdout: ""
        held: []
        files: {ledger: 0, spool: 0}
  - id: C57.other
    shows: a DEL with an unknown network name and without a matching result releases nothing
    ipam: {subnet: 10.3.57.0/24}
    steps:
      - {run: ADD a, ips: [10.3.57.2/24]}
      - {run: DEL a, config: {name: never-added}, stdout: "", held: [10.3.57.2 a], files: {ledger: 1}}
      - run: DEL a
        config: {name: never-added, prevResult: {cniVersion: 1.0.0, ips: [{address: 10.3.57.3/24}]}}
        stdout: ""
        held: [10.3.57.2 a]
  - id: C57.down
    shows: a DEL without a reachable server succeeds, and is delivered by a later call of the node
    ipam: {subnet: 10.3.57.0/24, delTimeoutMs: 500}
    # For 10 seconds after the first DEL the next ones have 200 ms, too little for a busy machine.
    files: {"down.json": '{"cluster": "local", "node": "c57.down-node", "machineId": "machine-of-c57.down-node", "endpoints": [{"name": "q", "address": "127.0.0.1:1"}], "insecure": true, "stateDir": "{state}"}'}
    steps:
      - {run: ADD a, ips: [10.3.57.2/24]}
      - {run: DEL a, ipam: {nodeFile: "{dir}/down.json"}, stdout: "", held: [10.3.57.2 a], files: {spool: 1, ledger: 0}}
      - {run: DEL b, untilMs: 30000, stdout: "", held: [], files: {spool: 0, ledger: 0}}
  - id: C57.bare
    shows: a DEL without a node file succeeds, and is delivered once there is one
    ipam: {subnet: 10.3.57.0/24, stateDir: "{state}"}
    steps:
      - {run: ADD a, ips: [10.3.57.2/24]}
      - {run: DEL a, ipam: {nodeFile: "{dir}/none.json"}, stdout: "", held: [10.3.57.2 a], files: {spool: 1}}
      - {run: DEL a, untilMs: 30000, stdout: "", held: [], files: {spool: 0, ledger: 0}}
  - id: C58
    shows: the plugin's own namespace is refused before an address is assigned, unless it is explicitly allowed
    ipam: {subnet: 10.3.58.0/24}
    steps:
      - {run: ADD a, netns: /proc/self/ns/net, code: 8, held: []}
      - {run: ADD a, netns: /proc/self/ns/net, env: {CNI_NETNS_OVERRIDE: "1"}, ips: [10.3.58.2/24]}
      - {run: DEL a, netns: /proc/self/ns/net, stdout: "", held: []}
  - id: C59
    shows: a plugin that is killed during an ADD
    notApplicable: "shim/tests/plugin/damage.rs: what it leaves; server/state/tests/state/guarantees/fenced.rs: its DEL wins"
  - id: C60
    shows: a DEL that overtakes its ADD
    notApplicable: "server/state/tests/state/guarantees/fenced.rs: the ADD is refused; shim/tests/plugin/outcomes.rs: FENCED is code 11"
  - id: C61
    shows: one document on standard output, logs elsewhere
    ipam: {subnet: 10.3.61.0/24, log_level: debug, foo: bar}
    steps:
      - {run: ADD a, result: {cniVersion: 1.0.0, ips: [{address: 10.3.61.2/24, gateway: 10.3.61.1}]}, log: [ipam.foo, done]}
      - {run: DEL a, stdout: "", log: [done]}
  - id: C62
    shows: a binary that is being replaced while it runs
    notApplicable: "shim/agent: the agent installs it by rename"
  - id: C63
    shows: every result contains its version
    version: ""
    ipam: {subnet: 10.3.63.0/24}
    steps:
      - {run: ADD a, part: {cniVersion: 0.1.0, ip4: {ip: 10.3.63.2/24}}}
  - id: C64
    shows: a malformed trace context is not an error
    ipam: {subnet: 10.3.64.0/24}
    steps:
      - run: ADD a
        env: {TRACEPARENT: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01, TRACESTATE: v=1, BAGGAGE: k=v}
        ips: [10.3.64.2/24]
      - {run: ADD b, env: {TRACEPARENT: nonsense, TRACESTATE: "\u00e4", BAGGAGE: "a\nb"}, ips: [10.3.64.3/24]}
  - id: C65
    shows: a hundred concurrent ADDs, on one node and on many
    notApplicable: "testbed/tests/system/plugin/end_to_end.rs and `make burst`: rows are played one call after another"

  # ---- S: what the reference library demands -------------------------------------------------
  # Its ADD, CHECK and DEL want CNI_PATH too; the specification does not, and neither do we (C9).

  - id: S1
    shows: ADD gets environment and configuration
    ipam: {subnet: 10.4.1.0/24}
    steps:
      - {run: ADD some-container-id, ips: [10.4.1.2/24], held: [10.4.1.2 some-container-id/eth0]}
  - id: S2
    shows: a container id with other characters
    steps:
      - run: ADD some-%%container-id
        code: 4
        msg: [invalid characters]
        details: [some-%%container-id]
  - id: S3
    shows: an interface name of 16 characters
    steps: [{run: ADD a 1234567890123456, code: 4, msg: [CNI_IFNAME, at most 15]}]
  - id: S4
    shows: an interface named .
    steps: [{run: ADD a ., code: 4, msg: [CNI_IFNAME, not . or ..]}]
  - id: S5
    shows: an interface named ..
    steps: [{run: ADD a .., code: 4, msg: [CNI_IFNAME, not . or ..]}]
  - id: S6
    shows: an interface with a slash
    steps: [{run: ADD a test/test, code: 4, msg: [CNI_IFNAME, "no blank, / or :"]}]
  - id: S7
    shows: an interface with a colon
    steps: [{run: "ADD a test:test", code: 4, msg: [CNI_IFNAME, "no blank, / or :"]}]
  - id: S8
    shows: an interface with a blank
    steps: [{run: ADD a, env: {CNI_IFNAME: test test}, code: 4, msg: [CNI_IFNAME, "no blank, / or :"]}]
  - id: S9
    shows: ADD does not also act as CHECK or DEL
    ipam: {subnet: 10.4.9.0/24}
    steps:
      - {run: ADD a, ips: [10.4.9.2/24]}
      - {run: ADD b, ips: [10.4.9.3/24], held: [10.4.9.2 a, 10.4.9.3 b]}
  - id: S10
    shows: a call without CNI_COMMAND prints a help text
    steps: [{run: VERSION a, env: {CNI_COMMAND: ""}, stdout: "", log: [CNI versions]}]
  - id: S11
    shows: ADD without CNI_CONTAINERID
    steps: [{run: ADD a, env: {CNI_CONTAINERID: null}, code: 4, msg: ["required env variables [CNI_CONTAINERID] missing"]}]
  - id: S12
    shows: ADD without CNI_NETNS
    steps: [{run: ADD a, env: {CNI_NETNS: null}, code: 4, msg: ["required env variables [CNI_NETNS] missing"]}]
  - id: S13
    shows: ADD without CNI_IFNAME
    steps: [{run: ADD a, env: {CNI_IFNAME: null}, code: 4, msg: ["required env variables [CNI_IFNAME] missing"]}]
  - id: S14
    shows: ADD without CNI_ARGS
    ipam: {subnet: 10.4.14.0/24}
    steps: [{run: ADD a, env: {CNI_ARGS: null}, ips: [10.4.14.2/24]}]
  - id: S15
    shows: ADD without CNI_PATH, which Quorate does not need
    ipam: {subnet: 10.4.15.0/24}
    steps: [{run: ADD a, env: {CNI_PATH: null}, ips: [10.4.15.2/24]}]
  - id: S16
    shows: ADD without several variables; the error lists all of them
    steps:
      - run: ADD a
        env: {CNI_NETNS: null, CNI_IFNAME: null, CNI_PATH: null}
        code: 4
        msg: ["required env variables [CNI_NETNS,CNI_IFNAME] missing"]
  - id: S17
    shows: without a version it is 0.1.0
    version: ""
    ipam: {subnet: 10.4.17.0/24}
    steps: [{run: ADD a, part: {cniVersion: 0.1.0}}]
  - id: S18
    shows: a plugin that does not speak 0.1.0
    notApplicable: Quorate supports every version
  - id: S19
    shows: no verb accepts an unsupported version
    version: 4.3.2
    ipam: {subnet: 10.4.19.0/24}
    steps:
      - {run: ADD a, code: 1, msg: [incompatible CNI versions], details: [4.3.2], held: []}
      - {run: DEL a, code: 1, held: []}
  - id: S20
    shows: CHECK gets environment and configuration
    ipam: {subnet: 10.4.20.0/24}
    steps:
      - {run: ADD a, ips: [10.4.20.2/24]}
      - {run: CHECK a, previous: true, stdout: "", held: [10.4.20.2 a]}
  - id: S21
    shows: CHECK without CNI_CONTAINERID
    steps: [{run: CHECK a, env: {CNI_CONTAINERID: null}, code: 4, msg: ["[CNI_CONTAINERID]"]}]
  - id: S22
    shows: CHECK without CNI_NETNS
    steps: [{run: CHECK a, env: {CNI_NETNS: null}, code: 4, msg: ["[CNI_NETNS]"]}]
  - id: S23
    shows: CHECK without CNI_IFNAME
    steps: [{run: CHECK a, env: {CNI_IFNAME: null}, code: 4, msg: ["[CNI_IFNAME]"]}]
  - id: S24
    shows: CHECK without CNI_ARGS and CNI_PATH
    ipam: {subnet: 10.4.24.0/24}
    steps:
      - {run: ADD a, ips: [10.4.24.2/24]}
      - {run: CHECK a, previous: true, env: {CNI_ARGS: null, CNI_PATH: null}, stdout: ""}
  - id: S25
    shows: CHECK without several variables; the error lists all of them
    steps:
      - run: CHECK a
        env: {CNI_NETNS: null, CNI_IFNAME: null, CNI_PATH: null}
        code: 4
        msg: ["required env variables [CNI_NETNS,CNI_IFNAME] missing"]
  - id: S26
    shows: CHECK in a version without it
    version: 0.3.0
    steps: [{run: CHECK a, code: 1, msg: [does not allow CHECK, 0.4.0]}]
  - id: S27
    shows: a plugin that has no CHECK
    notApplicable: Quorate has every verb
  - id: S28
    shows: CHECK with an invalid version
    version: adsfsadf
    steps: [{run: CHECK a, code: 6, msg: [cniVersion, adsfsadf]}]
  - id: S29
    shows: CHECK with an invalid name
    steps: [{run: CHECK a, config: {name: te%%st}, code: 7, msg: [te%%st]}]
  - id: S30
    shows: a plugin that supports invalid versions
    notApplicable: the supported versions are fixed at build time
  - id: S31
    shows: GC gets environment and configuration
    version: 1.1.0
    steps: [{run: GC, config: {cni.dev/valid-attachments: []}, stdout: ""}]
  - id: S32
    shows: GC needs neither container, namespace, interface nor args
    version: 1.1.0
    steps:
      - run: GC
        env: {CNI_CONTAINERID: null, CNI_NETNS: null, CNI_IFNAME: null, CNI_ARGS: null}
        config: {cni.dev/valid-attachments: []}
        stdout: ""
  - id: S33
    shows: GC without CNI_PATH
    version: 1.1.0
    steps: [{run: GC, env: {CNI_PATH: null}, code: 4, msg: ["required env variables [CNI_PATH] missing"]}]
  - id: S34
    shows: GC in a version without it
    version: 0.3.0
    steps: [{run: GC, code: 1, msg: [does not allow GC, 1.1.0]}]
  - id: S35
    shows: GC with an invalid version
    version: adsfsadf
    steps: [{run: GC, code: 6, msg: [cniVersion]}]
  - id: S36
    shows: GC with an invalid name, in any version
    version: 0.4.0
    steps: [{run: GC, config: {name: te%%st}, code: 7, msg: [te%%st]}]
  - id: S37
    shows: DEL gets environment and configuration
    ipam: {subnet: 10.4.37.0/24}
    steps:
      - {run: ADD a, ips: [10.4.37.2/24]}
      - {run: DEL a, stdout: "", held: []}
  - id: S38
    shows: DEL without CNI_CONTAINERID
    steps: [{run: DEL a, env: {CNI_CONTAINERID: null}, code: 4, msg: ["[CNI_CONTAINERID]"]}]
  - id: S39
    shows: DEL without CNI_IFNAME
    steps: [{run: DEL a, env: {CNI_IFNAME: null}, code: 4, msg: ["[CNI_IFNAME]"]}]
  - id: S40
    shows: DEL without CNI_NETNS, CNI_ARGS and CNI_PATH
    ipam: {subnet: 10.4.40.0/24}
    steps:
      - {run: ADD a, ips: [10.4.40.2/24]}
      - {run: DEL a, env: {CNI_NETNS: null, CNI_ARGS: null, CNI_PATH: null}, stdout: "", held: []}
  - id: S41
    shows: VERSION lists the versions, and Quorate answers in the version of the configuration
    steps:
      - {run: VERSION, stdin: "", part: {cniVersion: 1.1.0}}
      - {run: VERSION, stdin: '{"cniVersion": "0.2.0"}', part: {cniVersion: 0.2.0}}
  - id: S42
    shows: VERSION needs no variable but CNI_COMMAND
    steps:
      - run: VERSION
        stdin: "{}"
        env: {CNI_CONTAINERID: null, CNI_NETNS: null, CNI_IFNAME: null, CNI_ARGS: null, CNI_PATH: null}
        part: {cniVersion: 1.1.0}
  - id: S43
    shows: VERSION works with any standard input
    steps:
      - {run: VERSION, stdin: banana, part: {cniVersion: 1.1.0}}
      - {run: VERSION, stdin: '{"cniVersion": 7}', part: {cniVersion: 1.1.0}}
  - id: S44
    shows: an unknown verb does nothing
    ipam: {subnet: 10.4.44.0/24}
    steps: [{run: NOPE a, code: 4, msg: ["unknown CNI_COMMAND: NOPE"], held: []}]
  - id: S45
    shows: a call without CNI_COMMAND prints a help text on standard error
    steps:
      - {run: VERSION a, env: {CNI_COMMAND: ""}, stdout: "", log: [quorate, CNI versions]}
      - {run: VERSION a, env: {CNI_COMMAND: null, CNI_PATH: null}, stdout: "", log: [quorate, CNI versions]}
  - id: S46
    shows: errors of standard input and of the plugin's own code have a code and a text
    notApplicable: "shim/tests/plugin/contract.rs and outcomes.rs: codes 5 and 999"
