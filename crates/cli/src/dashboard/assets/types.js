// The shapes of /api/state, as grid.rs and detail.rs write them. Only the type checker reads this file.

/**
 * @typedef {({text: string} | {command: string})[]} Message
 * @typedef {"bad" | "moving" | "unknown" | "warn" | "good"} Tone
 * @typedef {"split" | "runsTwice" | "noLeader" | "commitsStopped" | "notServing" | "mayRunTwice" | "standbyAhead"
 *   | "failingOver" | "stopping" | "starting" | "unknown" | "noFailover"
 *   | "failoverUnknown" | "paused" | "degraded" | "certificate" | "healthy"} State
 * @typedef {"serving" | "starting" | "notServing" | "stopping" | "stillRunning" | "standby" | "drained" | "unfit"
 *   | "joining" | "candidate" | "daemonDown" | "unverified" | "noData"} Activity
 * @typedef {{expires: string, warnings: string[]}} Certificate
 * @typedef {{context: string, state: "connecting" | "live" | "stale" | "unreachable", readAt: string | null,
 *   error: Message | null}} Column
 * @typedef {{context: string, namespace: string, member: string, state: Activity, leader: boolean,
 *   pods: [number, number] | null, revision: string | null, differs: boolean, certificate: Certificate | null}} Cell
 * @typedef {{possible: boolean | null, successor: string | null, worstCaseSeconds: number | null}} Failover
 * @typedef {{member: string, witness: boolean, state: string | null}} Other
 * @typedef {{id: string, state: State, problem: string | null, mode: string | null, failover: Failover, cells: Cell[],
 *   others: Other[]}} Row
 * @typedef {{name: string, node: string | null, restarts: number, reason: string, failed: boolean}} Pod
 * @typedef {{kind: string, namespace: string, name: string, ready: number, desired: number, images: string[],
 *   problem: string | null, pods: Pod[], morePods: number, podsError: string | null}} Workload
 * @typedef {{kind: string, namespace: string, name: string, state: string}} PayloadObject
 * @typedef {{to: string, state: string, since: string | null, address: string | null}} Link
 * @typedef {{role: string, inSync: boolean | null, lagBytes: number | null, delay?: string, mayBeAhead?: boolean,
 *   warnings?: Message[]}} DatabaseCopy
 * @typedef {{rank: number, guard: {pods: number, guardedPods: number} | null, why: Message | null, stale: boolean,
 *   conditions: {name: string, reason: string, message: Message}[], certificateError: string | null, links: Link[],
 *   objects: PayloadObject[], workloads: Workload[], workloadsReadAt: string | null, database?: DatabaseCopy}} Member
 * @typedef {{detectedMs?: number, predecessorStoppedMs?: number, electedMs?: number, payloadCreatedMs?: number,
 *   payloadReadyMs?: number}} Phases
 * @typedef {{member: string, term: number, time: string, reason: string | null, phases: Phases, current: boolean}} Lead
 * @typedef {{time: string, member: string, kind: string, message: Message}} HistoryEvent
 * @typedef {{id: string, term: number | null, problems: Message[], outlook: Message, reasons: Message[],
 *   remedy: Message | null, members: Member[], leads: Lead[], events: HistoryEvent[]}} Detail
 * @typedef {{now: string, complete: boolean, clusters: Column[], fleets: Row[], detail: Detail | null}} Snapshot
 * @typedef {Cell & Member} Seat
 */

export {};
