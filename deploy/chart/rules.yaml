# Generated from deploy/observability/rules.yaml: UPDATE=1 cargo test --test chart
groups:
  - name: flagship
    rules:
      - record: member:flagship_condition:max
        expr: max by (cluster, callsign, member, condition, status, reason) (flagship_condition)
      - record: member:flagship_role:max
        expr: max by (cluster, callsign, member, role) (flagship_role == 1 and timestamp(flagship_role) > time() - 90)
      - record: callsign:flagship_leaders:count
        expr: |
          count by (callsign) (
            member:flagship_role:max{role="Leader"} unless on (cluster, callsign, member) flagship_role{role="Leader"} == 0
          )
      - record: callsign:flagship_payload_ready:max
        expr: max by (callsign) (flagship_payload_ready)
      - record: callsign:flagship_payload_serving:max
        expr: max by (callsign) (flagship_payload_serving or flagship_payload_ready)
      - record: callsign:flagship_term:max
        expr: max by (callsign) (flagship_term and ignoring (leader) flagship_leader_info)
      - record: job:flagship_processes:count
        expr: count by (cluster, job) (flagship_build_info)

      - alert: FlagshipNoLeader
        expr: |
          group by (callsign) (callsign:flagship_payload_ready:max or member:flagship_condition:max)
          unless on (callsign) (flagship_leader_info or member:flagship_role:max{role=~"Leader|Stopping"})
        for: 2m
        labels: {severity: critical, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: Fleet {{ $labels.callsign }} has no leader, according to the members that this Prometheus scrapes.
          runbook: docs/troubleshooting.md#flagshipnoleader
      - alert: FlagshipTwoLeaders
        expr: callsign:flagship_leaders:count > 1
        for: 2m
        labels: {severity: critical, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: Fleet {{ $labels.callsign }} has {{ $value }} leaders, and each is running the payload (split brain).
          runbook: docs/troubleshooting.md#flagshiptwoleaders
      - alert: FlagshipPayloadNowhere
        expr: |
          group by (cluster, callsign, member) (member:flagship_role:max{role="Leader"})
          and on (cluster, callsign, member) member:flagship_condition:max{condition="PayloadApplied", status="False"}
          and on (cluster, callsign, member) flagship_payload_objects == 0
          unless on (cluster, callsign, member) flagship_condition{condition="PayloadApplied", status="True"}
        for: 2m
        labels: {severity: critical, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: '{{ $labels.member }} is the leader of fleet {{ $labels.callsign }} but has not applied any of the payload.'
          runbook: docs/troubleshooting.md#flagshippayloadnowhere
      - alert: FlagshipPayloadNotReady
        expr: |
          callsign:flagship_payload_serving:max == 0
          or avg_over_time(callsign:flagship_payload_serving:max[15m]) < 0.5 and changes(callsign:flagship_payload_serving:max[15m]) >= 4
          or group by (callsign) (
            member:flagship_role:max{role="Leader"} and on (cluster, callsign, member) flagship_condition{reason="ApiUnreachable"}
          )
        for: 5m
        labels: {severity: critical, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: No cluster reports that the payload of fleet {{ $labels.callsign }} is serving.
          runbook: docs/troubleshooting.md#flagshippayloadnotready
      - alert: FlagshipBadRelease
        expr: |
          group by (cluster, callsign, member, reason) (
            max_over_time(member:flagship_condition:max{condition="Serving", reason=~"BadRelease|FailedInTwoClusters"}[3m])
          )
        labels: {severity: critical, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: The payload of fleet {{ $labels.callsign }} is not serving, and Flagship will not fail over because that would not help ({{ $labels.reason }}).
          runbook: docs/troubleshooting.md#flagshipbadrelease
      - alert: FlagshipDatabaseCommitsStopped
        expr: |
          group by (callsign) (
            flagship_database_commit_wait_seconds > 60
            and on (cluster, callsign, member) member:flagship_role:max{role="Leader"}
            unless on (cluster, callsign, member) (flagship_database_commit_wait_seconds <= 60 or flagship_role{role="Leader"} == 0)
          )
        for: 1m
        labels: {severity: critical, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: The database of fleet {{ $labels.callsign }} has been unable to commit for more than a minute.
          runbook: docs/troubleshooting.md#flagshipdatabasecommitsstopped
      - alert: FlagshipDatabaseStandbyAhead
        expr: |
          group by (callsign) (
            member:flagship_condition:max{condition="DatabaseInSync", reason="StandbyAhead"}
            unless on (cluster, callsign, member) flagship_condition{condition="DatabaseInSync", status="True"}
          )
        for: 2m
        labels: {severity: critical, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: The standby database of fleet {{ $labels.callsign }} may have acknowledged commits that the primary lacks. Do not discard its data.
          runbook: docs/troubleshooting.md#flagshipdatabasestandbyahead
      - alert: FlagshipHandoverStuck
        expr: group by (cluster, callsign, member) (member:flagship_role:max{role="Stopping"} or flagship_condition{reason="LeftBehind"})
        for: 5m
        labels: {severity: critical, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: '{{ $labels.member }} is giving up or has lost the leadership of fleet {{ $labels.callsign }}, but its payload has not stopped.'
          runbook: docs/troubleshooting.md#flagshiphandoverstuck
      - alert: FlagshipNotFollowed
        expr: |
          group by (cluster, callsign, member) (member:flagship_condition:max{condition="Followed", status="False", reason!="NoStandbyAddress"})
          unless on (cluster, callsign, member) flagship_condition{condition="Followed", status="True"}
        for: 5m
        labels: {severity: critical, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: A spec.follow Service on {{ $labels.member }} does not route to the leader of fleet {{ $labels.callsign }}.
          runbook: docs/troubleshooting.md#flagshipnotfollowed
      - alert: FlagshipDaemonDown
        expr: |
          (
            group by (cluster, job) (max_over_time(job:flagship_processes:count{job!="flagship-witness"}[1d]) or up{job="flagship"})
            unless on (cluster) job:flagship_processes:count{job!="flagship-witness"}
          )
          or up{job="flagship-federate"} == 0
          or on () absent(job:flagship_processes:count{job!="flagship-witness"})
        for: 2m
        labels: {severity: critical, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: No Flagship daemon is reachable{{ with or $labels.cluster $labels.instance }} in {{ . }}{{ end }}. Its payloads may keep running after a failover.
          runbook: docs/troubleshooting.md#flagshipdaemondown

      - alert: FlagshipRolloutStuck
        expr: |
          group by (cluster, callsign, member) (member:flagship_condition:max{condition="Serving", reason="RolloutStuck"})
          unless on (cluster, callsign, member) flagship_condition{condition="Ready", status="True", reason!="Suspended"}
        for: 2m
        labels: {severity: warning, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: A rollout in fleet {{ $labels.callsign }} is stuck. The old pods are still serving, but a failover would not recreate them.
          runbook: docs/troubleshooting.md#flagshiprolloutstuck
      - alert: FlagshipPayloadDegraded
        expr: |
          group by (cluster, callsign, member) (member:flagship_condition:max{condition="Serving", reason="Degraded"})
          unless on (cluster, callsign, member) flagship_condition{condition="Ready", status="True", reason!="Suspended"}
        for: 2m
        labels: {severity: warning, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: The payload of fleet {{ $labels.callsign }} is serving, but part of it is not ready.
          runbook: docs/troubleshooting.md#flagshippayloaddegraded
      - alert: FlagshipNoSuccessor
        expr: min by (callsign) (flagship_successors) == 0
        for: 5m
        labels: {severity: warning, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: Fleet {{ $labels.callsign }} cannot fail over because no standby is able to take over.
          runbook: docs/troubleshooting.md#flagshipnosuccessor
      - alert: FlagshipNotProtected
        expr: |
          group by (cluster, callsign, member) (member:flagship_condition:max{condition="SplitBrainProtected", status="False"})
          and on (cluster, callsign, member) flagship_mode{mode="Quorum"} == 1
          unless on (cluster, callsign, member) flagship_condition{condition="SplitBrainProtected", status="True"}
        for: 5m
        labels: {severity: warning, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: Fleet {{ $labels.callsign }} is in Quorum mode, but {{ $labels.member }} reports that it is not protected against split brain.
          runbook: docs/troubleshooting.md#flagshipnotprotected
      - alert: FlagshipNotGuarded
        expr: |
          group by (cluster, callsign, member) (member:flagship_condition:max{condition="Guarded", status!="True", reason!="Removing"})
          unless on (cluster, callsign, member) flagship_condition{condition="Guarded", status="True"}
        for: 15m
        labels: {severity: warning, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: The guard is on in fleet {{ $labels.callsign }}, but pods on {{ $labels.member }} are unguarded, or would be after a failover.
          runbook: docs/troubleshooting.md#flagshipnotguarded
      - alert: FlagshipNoStandbyInSync
        expr: |
          group by (callsign) (
            flagship_database_durability{durability="Asynchronous"} == 0
            unless on (cluster, callsign, member) (
              (flagship_database_role{role="Primary"} == 1 and ignoring (role) flagship_database_in_sync == 1)
              and on (cluster, callsign, member)
              (flagship_database_role{role="Standby"} == 1 and ignoring (role) flagship_database_in_sync == 1)
            )
          )
          unless on (callsign) (
            flagship_database_durability{durability="Asynchronous"} == 1
            and on (cluster, callsign, member) member:flagship_role:max{role="Leader"}
          )
        for: 5m
        labels: {severity: warning, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: The database of fleet {{ $labels.callsign }} has no standby that is known to be in sync, so it may not fail over. With Strict durability, commits may hang.
          runbook: docs/troubleshooting.md#flagshipnostandbyinsync
      - alert: FlagshipDatabaseMoveBlocked
        expr: |
          group by (callsign) (
            member:flagship_condition:max{condition="DatabaseInSync", reason="MoveBlocked"}
            unless on (cluster, callsign, member) flagship_condition{condition="DatabaseInSync", status="True"}
          )
        for: 5m
        labels: {severity: warning, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: The standby database of fleet {{ $labels.callsign }} cannot be promoted promptly, or the primary cannot archive its log. Planned moves are refused.
          runbook: docs/troubleshooting.md#flagshipdatabasemoveblocked
      - alert: FlagshipDatabaseDiverged
        expr: |
          group by (callsign, copy) (min by (cluster, callsign, member, copy) (flagship_database_role{role="Diverged"}) == 1)
          unless on (callsign) member:flagship_condition:max{condition="DatabaseInSync", reason="StandbyAhead"}
        for: 2m
        labels: {severity: warning, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: The database on {{ $labels.copy }} in fleet {{ $labels.callsign }} has changes that the primary lacks, so it cannot follow.
          runbook: docs/troubleshooting.md#flagshipdatabasediverged
      - alert: FlagshipMemberDown
        expr: group by (callsign, peer) (flagship_peer_down unless on (cluster, callsign, member) flagship_members{state="Down"} == 0)
        for: 2m
        labels: {severity: warning, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: Member {{ $labels.peer }} of fleet {{ $labels.callsign }} is down or unreachable.
          runbook: docs/troubleshooting.md#flagshipmemberdown
      - alert: FlagshipMemberStalled
        expr: |
          group by (cluster, callsign, member, reason) (member:flagship_condition:max{condition="Stalled", status="True"})
          or group by (cluster, callsign, member, reason) (member:flagship_condition:max{reason="NoStandbyAddress"})
          or group by (cluster, callsign, member) (
            member:flagship_condition:max{condition="Ready", reason=~"ApiUnreachable|ApiReadOnly|PayloadFailed"}
          )
        for: 5m
        labels: {severity: warning, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: 'Member {{ $labels.member }} of fleet {{ $labels.callsign }} is stalled: {{ or $labels.reason "its API requests are failing" }}.'
          runbook: docs/troubleshooting.md#flagshipmemberstalled
      - alert: FlagshipNoMember
        expr: job:flagship_processes:count unless on (cluster, job) (flagship_role or flagship_condition or flagship_witness_fleet_limit)
        for: 5m
        labels: {severity: warning, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: '{{ $labels.job }} is running{{ with $labels.cluster }} in {{ . }}{{ end }} but is not a member of any fleet.'
          runbook: docs/troubleshooting.md#flagshipnomember
      - alert: FlagshipWitnessFull
        expr: max by (cluster, job) (flagship_witness_fleets >= 0.8 * flagship_witness_fleet_limit)
        for: 5m
        labels: {severity: warning, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: The witness {{ $labels.job }} serves {{ $value }} fleets, at least 80 % of its --max-fleets limit.
          runbook: docs/troubleshooting.md#flagshipwitnessfull
      - alert: FlagshipPaused
        expr: max by (callsign) (flagship_paused) == 1
        for: 5m
        labels: {severity: info, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: Failover is paused for fleet {{ $labels.callsign }}.
          runbook: docs/troubleshooting.md#flagshippaused
      - alert: FlagshipCertificateExpiring
        expr: |
          min by (cluster, callsign, member) (
            flagship_certificate_expiry_timestamp_seconds - time() < clamp_max(flagship_certificate_lifetime_seconds * 0.15, 30 * 86400)
          )
        for: 2m
        labels: {severity: warning, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: The certificate of {{ $labels.member }} in fleet {{ $labels.callsign }} expires soon or has expired.
          runbook: docs/troubleshooting.md#flagshipcertificateexpiring
      - alert: FlagshipAuthorityExpiring
        expr: |
          min by (callsign) (
            flagship_authority_expiry_timestamp_seconds - time() < clamp_max(flagship_authority_lifetime_seconds * 0.1, 90 * 86400)
          )
        for: 2m
        labels: {severity: warning, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: A CA certificate of fleet {{ $labels.callsign }} expires soon or has expired.
          runbook: docs/troubleshooting.md#flagshipauthorityexpiring

      - alert: FlagshipFlapping
        expr: changes(callsign:flagship_term:max[1h]) > 4
        labels: {severity: warning, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: The leader of fleet {{ $labels.callsign }} changed {{ $value }} times in the last hour.
          runbook: docs/troubleshooting.md#flagshipflapping
      - alert: FlagshipHadTwoLeaders
        expr: sum by (callsign) (increase(flagship_splits_total[15m])) > 0
        labels: {severity: warning, namespace: kube-vip-multi-cluster-system}
        annotations:
          summary: Fleet {{ $labels.callsign }} recently had two leaders, so the payload ran in two clusters.
          runbook: docs/troubleshooting.md#flagshiphadtwoleaders
