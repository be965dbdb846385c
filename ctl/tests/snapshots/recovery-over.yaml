recovering: false
nodes:
- cluster: east
  name: worker-1
  epoch: 7
  attachments: 41
  machines:
  - machineId: 3f0c7e8a9b4d4d0f8f6f2c1a5b7e9d01
    attachments: 41
  retiredMachines: []
  report: null
  version: "0.1.0"
  lastContact: "2026-03-01T00:00:00.123Z"
- cluster: east
  name: worker-2
  epoch: 1
  attachments: 0
  machines: []
  retiredMachines:
  - 5d1e
  report: null
  version: null
  lastContact: null
- cluster: east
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
