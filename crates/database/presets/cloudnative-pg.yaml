# CloudNativePG's distributed topology. docs/databases.md describes the format.
object: {apiVersion: postgresql.cnpg.io/v1, kind: Cluster, resource: clusters}
pods: {cnpg.io/cluster: "${NAME}", cnpg.io/podRole: instance}

require:
- check: {path: /spec/replica/self, oneOf: [null, "${MEMBER}"]}
  remedy: set spec.replica.self to ${MEMBER}
- check: {path: /spec/replica/source, oneOf: [null, "${PEER}"]}
  remedy: set spec.replica.source to ${PEER}
- check: {path: /spec/replica/enabled, oneOf: [null]}
  remedy: remove the whole of spec.replica if this is the primary. In a replica, replace its enabled with self
- check: {path: /spec/replica/minApplyDelay, oneOf: [null]}
  remedy: remove spec.replica.minApplyDelay, because a delayed replica cannot be promoted
- check: {path: /spec/externalClusters, contains: [{name: "${MEMBER}"}]}
  remedy: add an entry named ${MEMBER} to spec.externalClusters
# The probe lists only this user, and only names that end like those of instances.
- check:
    path: /spec/externalClusters
    contains: [{name: "${PEER}", connectionParameters: {user: streaming_replica, application_name: "${MEMBER}-${NAME}-0"}}]
  remedy: >-
    give spec.externalClusters an entry named ${PEER} whose connectionParameters have user streaming_replica and
    application_name ${MEMBER}-${NAME}-0
- check: {path: /spec/smartShutdownTimeout, oneOf: [0]}
  remedy: set spec.smartShutdownTimeout to 0, or the restart after a promotion refuses connections for that long

warn:
- check: {not: {path: /metadata/annotations/cnpg.io~1hibernation, oneOf: ["on"]}}
  remedy: it is hibernated. To start it, remove its annotation cnpg.io/hibernation
# The WAL receiver ignores connect_timeout, so an attempt that goes to the primary's old pod lasts as long as the kernel retries.
- check:
    not:
      path: /spec/externalClusters
      anyItem: {all: [{path: /name, oneOf: ["${PEER}"]}, {path: /connectionParameters/tcp_user_timeout, oneOf: [null, "0"]}]}
  remedy: >-
    add tcp_user_timeout: "5000" to the connectionParameters of ${PEER} in spec.externalClusters, or the standby can take
    2 min to reconnect after a restart of the primary

role:
  field: /spec/replica/primary
  lead: {spec: {replica: {self: "${MEMBER}", source: "${PEER}", primary: "${MEMBER}"}}}
  follow: {spec: {replica: {self: "${MEMBER}", source: "${PEER}", primary: "${PEER}"}}}
  halt: {metadata: {annotations: {cnpg.io/fencedInstances: '["*"]'}}}
  primary:
    any:
    - {path: /spec/replica, oneOf: [null]}
    - {path: /spec/replica/enabled, oneOf: [false]}
    - {path: /spec/replica/primary, oneOf: ["${MEMBER}"]}
  changing: {path: /status/switchReplicaClusterStatus/inProgress, oneOf: [true]}

token: {from: /status/demotionToken, to: /spec/replica/promotionToken}

status:
  hasData: {not: {path: /status/currentPrimary, oneOf: [null, ""]}}
  running: {path: /status/conditions, contains: [{type: Ready, status: "True"}]}
  identity: /status/systemID
  # These change before another instance takes over.
  instance: [/status/targetPrimary, /status/targetPrimaryTimestamp]
  unready: {path: /status/readyInstances, oneOf: [null, 0]}
  # The condition is also False for a while after a change of role, even without an archive.
  archiveFailing:
    all:
    - {path: /status/conditions, contains: [{type: ContinuousArchiving, status: "False"}]}
    - not: {path: /status/conditions, contains: [{message: "switchover in progress, refusing archiving"}]}
    - not: {all: [{path: /spec/backup/barmanObjectStore, oneOf: [null]}, {path: /spec/plugins, oneOf: [null, []]}]}

# A standby with a lower value than the primary stops its replay.
limits:
- {path: /spec/postgresql/parameters/max_connections, default: 100}
- {path: /spec/postgresql/parameters/max_locks_per_transaction, default: 64}
- {path: /spec/postgresql/parameters/max_worker_processes, default: 32}
- {path: /spec/postgresql/parameters/max_wal_senders, default: 10}
- {path: /spec/postgresql/parameters/max_prepared_transactions, default: 0}

synchronous:
  field: /spec/postgresql/synchronous
  require:
  - check: {path: /spec/postgresql/parameters/synchronous_commit, oneOf: [null, "on", remote_apply]}
    remedy: remove synchronous_commit from spec.postgresql.parameters, or set it to "on" or remote_apply
  - check: {path: /spec/postgresql/synchronous/standbyNamesPost, oneOf: [null]}
    remedy: remove spec.postgresql.synchronous.standbyNamesPost
  - check: {all: [{path: /spec/minSyncReplicas, oneOf: [null, 0]}, {path: /spec/maxSyncReplicas, oneOf: [null, 0]}]}
    remedy: remove spec.minSyncReplicas and spec.maxSyncReplicas
  supported:
    check: {not: {path: /spec/instances, oneOf: [2]}}
    remedy: set spec.instances to 1, or to at least 3. With 2, commits hang while either is down
  # The operator names a Ready replica in the list, and by default one that does not stream stays Ready. This cannot be set
  # permanently: without a primary no replica would be Ready, and the operator would promote none. It restarts no pod.
  excludeReplicas: {field: /spec/probes/readiness/type, value: streaming}
  recommend:
  - check:
      any:
      - {path: /spec/instances, oneOf: [1]}
      - {path: /spec/probes/readiness/periodSeconds, oneOf: [1, 2, 3]}
    remedy: >-
      set spec.probes.readiness.periodSeconds to 3, or commits hang for up to 45 s when a local replica stops streaming
  layouts:
  - name: single
    when: {path: /spec/instances, oneOf: [1]}
    wait: {method: first, number: 1, maxStandbyNamesFromCluster: 0, standbyNamesPre: ["${PEER}-${NAME}-0"]}
  # The list has one local name only. With two, they could acknowledge a commit without the other cluster.
  - name: replicated
    when: {path: /spec/instances, atLeast: 2}
    enterWhen: {path: /status/readyInstances, atLeast: 2}
    localReplica: true
    wait:
      {method: first, number: 2, maxStandbyNamesFromCluster: 1, standbyNamesPre: ["${PEER}-${NAME}-0"], failoverQuorum: true}
    alone: {method: first, number: 1, maxStandbyNamesFromCluster: 1, failoverQuorum: true}

found:
  when:
    all:
    - {path: /spec/bootstrap/pg_basebackup/source, oneOf: ["${PEER}"]}
    - {path: /status/phase, oneOf: [Setting up primary]}
  replace: /spec/bootstrap/pg_basebackup
  with: /spec/bootstrap/initdb
  keep: [database, owner, secret]
  jobs: {cnpg.io/cluster: "${NAME}", cnpg.io/jobRole: pgbasebackup}

probe:
  pod: /status/currentPrimary
  scheme: https
  port: 8000
  path: /pg/status
  primary: /isPrimary
  stopped:
    any:
    - {not: {path: /mightBeUnavailableMaskedError, oneOf: [null]}}
    - {path: /isPgRewindRunning, oneOf: [true]}
  restartPending: {path: /pendingRestart, oneOf: [true]}
  written: /currentLsn
  received: /receivedLsn
  streams: /replicationInfo
  peer: {path: "", contains: {applicationName: "${PEER}-${NAME}-0", state: streaming}}
  synchronous: {path: /syncState, oneOf: [sync]}
  flushed: /flushLsn
  # The second is that of the last checkpoint, so it can be outdated.
  timeline: [/currentWAL, /timeLineID]
  session: /sessionID
  replayed: /replayLsn
  replayPaused: {path: /replayPaused, oneOf: [true]}
  disconnected: {path: /isWalReceiverActive, oneOf: [false]}
  recommend:
  - check:
      any:
      - {path: /instanceManagerVersion, oneOf: [null, ""]}
      - {path: /instanceManagerVersion, minVersion: 1.30.2}
    remedy: >-
      upgrade the CloudNativePG operator to 1.30.2 or later. With an older one, commits can hang after a promotion

rebuild:
- check: {path: /spec/bootstrap/pg_basebackup/source, oneOf: ["${PEER}"]}
  remedy: replace spec.bootstrap in your manifest with pg_basebackup from the source ${PEER}
# The operator lets a new Cluster archive only to an empty destination.
- check:
    any:
    - {path: /metadata/annotations/kube-vip.io~1rebuild-confirmed, oneOf: [empty-archive]}
    - {path: /metadata/annotations/cnpg.io~1skipEmptyWalArchiveCheck, oneOf: [enabled]}
    - all:
      - {path: /spec/backup/barmanObjectStore, oneOf: [null]}
      - {not: {path: /spec/plugins, contains: [{isWALArchiver: true}]}}
  remedy: >-
    give its WAL archive an empty destination, such as a new serverName, or the new copy cannot archive and fills its volume.
    Then annotate the Cluster with kube-vip.io/rebuild-confirmed=empty-archive

rewind:
  container: postgres
  # They have the same extra records, and the operator would leave them Ready and never following. It copies these again.
  replicas: {pods: /status/instanceNames, annotations: {alpha.cnpg.io/unrecoverable: "true"}}
  # What the primary no longer has can come from its archive.
  checkUnless:
    any:
    - {path: /spec/externalClusters, contains: [{name: "${PEER}", barmanObjectStore: {}}]}
    - {path: /spec/externalClusters, contains: [{name: "${PEER}", plugin: {}}]}
  check:
  - bash
  - -ec
  - |
    set -o pipefail
    cd "$PGDATA"
    export LC_ALL=C PGCONNECT_TIMEOUT=10
    ask() { psql -XAtc "$1" "$(postgres -C primary_conninfo)"; }
    own=$(pg_controldata | awk '/^(Latest checkpoint.s TimeLineID|Min recovery ending loc.s timeline):/ && $NF > n {n = $NF} END {print n}')
    # The copy resumes where the primary's history leaves the copy's timeline.
    fork=$(ask "select convert_from(pg_read_binary_file('pg_wal/' || max(f)), 'LATIN1') from pg_ls_dir('pg_wal', true, false) f
      where f ~ '^[0-9A-F]{8}[.]history$'" | awk -v own="$own" '$1 == own {print $2}')
    [[ $fork =~ ^[0-9A-F]+/[0-9A-F]+$ ]] || exit 0
    kept=$(ask "select count(*) from pg_ls_dir('pg_wal', true, false) f
      where f ~ '^[0-9A-F]{24}$' and right(f, 16) <= right(pg_walfile_name('$fork'::pg_lsn + 1), 16)")
    if [ "$kept" = 0 ]; then echo "the primary no longer has the WAL from $fork, where the copies diverged" >&2; exit 3; fi
  command:
  - bash
  - -ec
  - |
    cd "$PGDATA"
    exec 9>/controller/flagship-rewind.lock
    flock -n 9 || { echo "another rewind is running" >&2; exit 1; }
    for _ in $(seq 120); do pg_ctl status >/dev/null || break; sleep 1; done
    if pg_ctl status; then echo "PostgreSQL is still running" >&2; exit 1; fi
    # An earlier run has finished, and PostgreSQL has not started since.
    if grep -qs pg_rewind backup_label && LC_ALL=C pg_controldata | grep -q 'state: *in archive recovery'; then
      touch standby.signal
      exit 0
    fi
    source=$(postgres -C primary_conninfo)
    # pg_rewind copies the primary's settings over this instance's.
    cp override.conf custom.conf /controller/
    trap 'cp /controller/override.conf /controller/custom.conf .; touch standby.signal' EXIT
    chmod u+w postgresql.auto.conf
    pg_rewind --target-pgdata=. --source-server="$source"
