clusterId: c1
incarnation: i1
leader: q1
recovering: false
replicas:
- name: q1
  address: LEADER
  report:
    id: 4711
    idText: "4711"
    role: leader
    term: 3
    lastLogIndex: 120
    committedIndex: 119
    appliedIndex: 118
    checkpointIndex: 100
    purgedIndex: 50
    allocations: 17
    digest: d1
    version: "0.1.0"
    clusterClockMs: 5000
    waitsFor: null
  error: null
- name: q2
  address: FOLLOWER
  report:
    id: 4711
    idText: "4711"
    role: follower
    term: 3
    lastLogIndex: 120
    committedIndex: 119
    appliedIndex: 118
    checkpointIndex: 100
    purgedIndex: 50
    allocations: 17
    digest: d1
    version: "0.1.0"
    clusterClockMs: 5000
    waitsFor: null
  error: null
- name: q3
  address: 127.0.0.1:1
  report: null
  error: "no connection: Connection refused (os error 111)"
notAsked: []
