fleets:
- callsign: federation
  leaders:
  - member: sheffield
    term: 7
    since: "2026-03-01T00:54:10Z"
  followed: null
  ledLast: null
  term: 7
  mode: null
  pause: null
  payloadAlarm: null
  alarms: []
  members:
  - member: sheffield
    context: sheffield
    namespace: default
    role: Leader
    rank: 10
    ready: true
    payload:
      ready: 1
      total: 2
    seen:
      by: newyork
      state: Alive
      since: "2026-03-01T02:58:50Z"
    address: 172.18.100.110:9990
    leader: sheffield
    term: 7
    holder: pod-sheffield
    worstCaseFailover:
      crash: 11
      announcedRestart: 41
    daemonDown: false
    mayLead: false
    forgotten: false
    conditions: []
  - member: newyork
    context: newyork
    namespace: default
    role: Standby
    rank: 5
    ready: false
    payload: null
    seen:
      by: sheffield
      state: Alive
      since: "2026-03-01T02:58:57Z"
    address: 172.18.100.105:9990
    leader: sheffield
    term: 7
    holder: pod-newyork
    worstCaseFailover:
      crash: 11
      announcedRestart: 41
    daemonDown: false
    mayLead: false
    forgotten: false
    conditions:
    - type: Ready
      status: "False"
      reason: Stalled
      message: the payload cannot be read
    - type: Stalled
      status: "True"
      reason: InvalidPayload
      message: |-
        spec.payload, document 2, line 17, column 3: mapping values are not allowed here
        see the manual
  - member: paris
    context: null
    namespace: null
    role: Standby
    rank: 1
    ready: null
    payload: null
    seen:
      by: sheffield
      state: Down
      since: "2026-03-01T02:30:00Z"
    address: 172.18.100.103:9990
    leader: null
    term: null
    holder: null
    worstCaseFailover: null
    daemonDown: false
    mayLead: false
    forgotten: false
    conditions: []
  history:
  - time: "2026-03-01T02:59:10Z"
    member: sheffield
    type: Elected
    term: 7
    message: "took the lead under term 7: newyork was down"
  - time: "2026-03-01T02:59:11Z"
    member: sheffield
    type: PayloadApplied
    term: 7
    message: 2 objects applied
unreachable:
- context: paris
  reason: API server https://172.18.100.3:6443 timed out after 5s
empty:
- spare
