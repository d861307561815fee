# promtool test rules rules-test.yaml
# Samples are a minute apart. Each check lists all that fires, so an alert that fires by mistake fails it too,
# and so does one without the `namespace` label.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
  - name: nobody leads one fleet, one cannot start, and one is led from another cluster
    interval: 1m
    input_series:
      - &daemon {series: 'flagship_build_info{job="flagship"}', values: 1x70}
      - &served {series: 'flagship_role{job="flagship"}', values: 0x70}
      - {series: 'flagship_payload_ready{callsign="lost"}', values: 0x9}
      - {series: 'flagship_condition{callsign="new", condition="Stalled", status="True", reason="NoCertificate"}', values: 1x9}
      - {series: 'flagship_payload_ready{callsign="well", member="b"}', values: 0x9}
      - {series: 'flagship_payload_serving{callsign="well", member="b"}', values: 1x9}
      - {series: 'flagship_leader_info{callsign="well", member="b", leader="a"}', values: 1x9}
      - {series: 'flagship_payload_ready{callsign="well", member="cut-off"}', values: 0x9}
    promql_expr_test:
      - eval_time: 1m
        expr: &firing group without (alertstate, severity, namespace) (ALERTS{alertstate="firing", namespace="kube-vip-multi-cluster-system"})
        exp_samples: []
      - eval_time: 2m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipNoLeader", callsign="lost"}', value: 1}
          - {labels: '{alertname="FlagshipNoLeader", callsign="new"}', value: 1}
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipNoLeader", callsign="lost"}', value: 1}
          - {labels: '{alertname="FlagshipNoLeader", callsign="new"}', value: 1}
          - {labels: '{alertname="FlagshipPayloadNotReady", callsign="lost"}', value: 1}
          - {labels: '{alertname="FlagshipMemberStalled", callsign="new", reason="NoCertificate"}', value: 1}

  - name: two members lead, but two replicas are one leader, and the last sample of a lost cluster is none
    interval: 1m
    input_series:
      - *daemon
      - *served
      - {series: 'flagship_role{callsign="split", cluster="a", role="Leader"}', values: 1x4 0x9}
      - {series: 'flagship_role{callsign="split", cluster="b", role="Leader"}', values: 1x30}
      - {series: 'flagship_splits_total{callsign="split", cluster="b"}', values: 0x4 1x30}
      - {series: 'flagship_role{callsign="rolling", pod="old", role="Leader"}', values: 1x9}
      - {series: 'flagship_role{callsign="rolling", pod="new", role="Leader"}', values: 1x9}
      - {series: 'flagship_role{callsign="lost", cluster="a", role="Leader"}', values: 1 _}
      - {series: 'flagship_role{callsign="lost", cluster="b", role="Leader"}', values: 0 1x9}
    promql_expr_test:
      - eval_time: 1m
        expr: *firing
        exp_samples: []
      - eval_time: 4m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipTwoLeaders", callsign="split"}', value: 1}
      - eval_time: 6m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipHadTwoLeaders", callsign="split"}', value: 1}
      - eval_time: 21m
        expr: *firing
        exp_samples: []

  - name: a leader has applied nothing, unlike a standby or one whose edit is refused
    interval: 1m
    input_series:
      - *daemon
      - *served
      - {series: 'flagship_role{member="blocked", role="Leader"}', values: 1x9}
      - {series: 'flagship_role{callsign="edited", role="Leader"}', values: 1x9}
      - {series: 'flagship_role{member="standby", role="Leader"}', values: 0x9}
      - {series: 'flagship_condition{member="blocked", condition="PayloadApplied", status="False"}', values: 1x9}
      - {series: 'flagship_condition{callsign="edited", condition="PayloadApplied", status="False"}', values: 1x9}
      - {series: 'flagship_condition{member="standby", condition="PayloadApplied", status="False"}', values: 1x9}
      - {series: 'flagship_payload_objects{member="blocked"}', values: 0x9}
      - {series: 'flagship_payload_objects{callsign="edited"}', values: 3x9}
      - {series: 'flagship_payload_objects{member="standby"}', values: 0x9}
    promql_expr_test:
      - eval_time: 1m
        expr: *firing
        exp_samples: []
      - eval_time: 2m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipPayloadNowhere", member="blocked"}', value: 1}

  - name: a handover is stuck through a change of replicas, and another is only slow
    interval: 1m
    input_series:
      - *daemon
      - *served
      - {series: 'flagship_role{callsign="stuck", pod="old", role="Stopping"}', values: 1x2 stale}
      - {series: 'flagship_role{callsign="stuck", pod="new", role="Stopping"}', values: _x3 1x9}
      - {series: 'flagship_role{callsign="slow", role="Stopping"}', values: 1x3 0x9}
      - {series: 'flagship_payload_ready{callsign="slow"}', values: 0x4 1x9}
      - {series: 'flagship_leader_info{callsign="slow"}', values: _x4 1x9}
    promql_expr_test:
      - eval_time: 3m
        expr: *firing
        exp_samples: []
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipHandoverStuck", callsign="stuck"}', value: 1}

  - name: protection is missed in mode Quorum only, whatever the reason; a Service does not follow
    interval: 1m
    input_series:
      - *daemon
      - *served
      - {series: 'flagship_leader_info{leader="a"}', values: 1x9}
      - {series: 'flagship_mode{member="a", mode="Quorum"}', values: 1x9}
      - {series: 'flagship_mode{member="b", mode="Quorum"}', values: 0x9}
      - {series: 'flagship_condition{member="a", condition="SplitBrainProtected", status="False", reason="OneNode"}', values: 1x2 stale}
      - {series: 'flagship_condition{member="a", condition="SplitBrainProtected", status="False", reason="OneReplica"}', values: _x3 1x9}
      - {series: 'flagship_condition{member="b", condition="SplitBrainProtected", status="False"}', values: 1x9}
      - {series: 'flagship_condition{member="a", condition="Followed", status="True"}', values: 1x9}
      - {series: 'flagship_condition{member="b", condition="Followed", status="False"}', values: 1x9}
    promql_expr_test:
      - eval_time: 4m
        expr: *firing
        exp_samples: []
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipNotProtected", member="a"}', value: 1}
          - {labels: '{alertname="FlagshipNotFollowed", member="b"}', value: 1}

  - name: an API server fails in changing ways
    interval: 1m
    input_series:
      - *daemon
      - *served
      - {series: 'flagship_leader_info{leader="a"}', values: 1x9}
      - {series: 'flagship_condition{member="a", condition="Ready", reason="ApiReadOnly"}', values: 1x2 stale}
      - {series: 'flagship_condition{member="a", condition="Ready", reason="ApiUnreachable"}', values: _x3 1x9}
    promql_expr_test:
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipMemberStalled", member="a"}', value: 1}

  - name: series that ended while a Prometheus restarted are federated on
    interval: 1m
    input_series:
      - *daemon
      - *served
      - {series: 'flagship_leader_info{leader="b"}', values: 1x5}
      - {series: 'flagship_role{member="a", pod="gone", role="Leader"}', values: 1x5}
      - {series: 'flagship_role{member="a", pod="new", role="Leader"}', values: 0x5}
      - {series: 'flagship_role{member="b", role="Leader"}', values: 1x5}
      - {series: 'flagship_peer_down{member="b", peer="a"}', values: 1x5}
      - {series: 'flagship_members{member="b", state="Down"}', values: 0x5}
      - {series: 'flagship_mode{member="b", mode="Quorum"}', values: 1x5}
      - {series: 'flagship_payload_objects{member="b", pod="gone"}', values: 0x5}
      - {series: 'flagship_condition{member="b", condition="SplitBrainProtected", status="False"}', values: 1x5}
      - {series: 'flagship_condition{member="b", condition="SplitBrainProtected", status="True"}', values: 1x5}
      - {series: 'flagship_condition{member="b", condition="Followed", status="False"}', values: 1x5}
      - {series: 'flagship_condition{member="b", condition="Followed", status="True"}', values: 1x5}
      - {series: 'flagship_condition{member="b", condition="PayloadApplied", status="False"}', values: 1x5}
      - {series: 'flagship_condition{member="b", condition="PayloadApplied", status="True"}', values: 1x5}
    promql_expr_test:
      - eval_time: 5m
        expr: *firing
        exp_samples: []

  - name: what several members see is one alert
    interval: 1m
    input_series:
      - *daemon
      - *served
      - {series: 'flagship_peer_down{callsign="db", member="a", peer="witness"}', values: 1x9}
      - {series: 'flagship_peer_down{callsign="db", member="b", peer="witness"}', values: 1x9}
      - {series: 'flagship_successors{callsign="db", member="a"}', values: 0x9}
      - {series: 'flagship_successors{callsign="db", member="b"}', values: 0x9}
      - {series: 'flagship_successors{callsign="web", member="a"}', values: 1x9}
      - {series: 'flagship_paused{callsign="db", member="a"}', values: 0x9}
      - {series: 'flagship_paused{callsign="web", member="a"}', values: 1x9}
      - {series: 'flagship_paused{callsign="web", member="b"}', values: 1x9}
    promql_expr_test:
      - eval_time: 1m
        expr: *firing
        exp_samples: []
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipMemberDown", callsign="db", peer="witness"}', value: 1}
          - {labels: '{alertname="FlagshipNoSuccessor", callsign="db"}', value: 1}
          - {labels: '{alertname="FlagshipPaused", callsign="web"}', value: 1}

  - name: the lead flaps, but claims that fail move nothing
    interval: 1m
    input_series:
      - *daemon
      - *served
      - {series: 'flagship_term{callsign="flaky"}', values: 1+1x5 6x64}
      - {series: 'flagship_leader_info{callsign="flaky", leader="a"}', values: 1x70}
      - {series: 'flagship_term{callsign="well", member="a"}', values: 1x70}
      - {series: 'flagship_leader_info{callsign="well", member="a", leader="a"}', values: 1x70}
      - {series: 'flagship_term{callsign="well", member="cut-off"}', values: 1+1x70}
    promql_expr_test:
      - eval_time: 4m
        expr: *firing
        exp_samples: []
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipFlapping", callsign="flaky"}', value: 1}
      - eval_time: 65m
        expr: *firing
        exp_samples: []

  - name: certificates and authorities are judged by what is left of their lifetime
    interval: 1m
    input_series:
      - *daemon
      - *served
      - {series: 'flagship_certificate_expiry_timestamp_seconds{callsign="25-of-60-minutes"}', values: 1500x9}
      - {series: 'flagship_certificate_lifetime_seconds{callsign="25-of-60-minutes"}', values: 3600x9}
      - {series: 'flagship_certificate_expiry_timestamp_seconds{callsign="8-of-60-minutes"}', values: 480x9}
      - {series: 'flagship_certificate_lifetime_seconds{callsign="8-of-60-minutes"}', values: 3600x9}
      - {series: 'flagship_certificate_expiry_timestamp_seconds{callsign="29-of-90-days"}', values: 2505600x9}
      - {series: 'flagship_certificate_lifetime_seconds{callsign="29-of-90-days"}', values: 7776000x9}
      - {series: 'flagship_certificate_expiry_timestamp_seconds{callsign="29-of-365-days"}', values: 2505600x9}
      - {series: 'flagship_certificate_lifetime_seconds{callsign="29-of-365-days"}', values: 31536000x9}
      - {series: 'flagship_certificate_expiry_timestamp_seconds{callsign="31-of-365-days"}', values: 2678400x9}
      - {series: 'flagship_certificate_lifetime_seconds{callsign="31-of-365-days"}', values: 31536000x9}
      - {series: 'flagship_certificate_expiry_timestamp_seconds{callsign="expired"}', values: 0x9}
      - {series: 'flagship_certificate_lifetime_seconds{callsign="expired"}', values: 3600x9}
      - {series: 'flagship_authority_expiry_timestamp_seconds{callsign="3-of-24-hours"}', values: 10800x9}
      - {series: 'flagship_authority_lifetime_seconds{callsign="3-of-24-hours"}', values: 86400x9}
      - {series: 'flagship_authority_expiry_timestamp_seconds{callsign="2-of-24-hours"}', values: 7200x9}
      - {series: 'flagship_authority_lifetime_seconds{callsign="2-of-24-hours"}', values: 86400x9}
      - {series: 'flagship_authority_expiry_timestamp_seconds{callsign="91-of-3650-days"}', values: 7862400x9}
      - {series: 'flagship_authority_lifetime_seconds{callsign="91-of-3650-days"}', values: 315360000x9}
      - {series: 'flagship_authority_expiry_timestamp_seconds{callsign="89-of-3650-days"}', values: 7689600x9}
      - {series: 'flagship_authority_lifetime_seconds{callsign="89-of-3650-days"}', values: 315360000x9}
    promql_expr_test:
      - eval_time: 2m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipCertificateExpiring", callsign="8-of-60-minutes"}', value: 1}
          - {labels: '{alertname="FlagshipCertificateExpiring", callsign="29-of-365-days"}', value: 1}
          - {labels: '{alertname="FlagshipCertificateExpiring", callsign="expired"}', value: 1}
          - {labels: '{alertname="FlagshipAuthorityExpiring", callsign="2-of-24-hours"}', value: 1}
          - {labels: '{alertname="FlagshipAuthorityExpiring", callsign="89-of-3650-days"}', value: 1}

  - name: daemons vanish, never answer or serve nobody; one replica is enough
    interval: 1m
    input_series:
      - {series: 'flagship_build_info{job="flagship", cluster="gone"}', values: 1 stale}
      - {series: 'up{job="flagship", cluster="silent"}', values: 0x20}
      - {series: 'flagship_build_info{job="flagship", cluster="idle"}', values: 1x20}
      - {series: 'up{job="flagship", cluster="well", pod="dead"}', values: 0x20}
      - {series: 'flagship_build_info{job="flagship", cluster="well", pod="waits"}', values: 1x20}
      - {series: 'flagship_build_info{job="flagship", cluster="well", pod="acts"}', values: 1x20}
      - {series: 'flagship_role{job="flagship", cluster="well", pod="acts", role="Standby"}', values: 1x20}
      # A witness that no cluster has asked for a fleet yet.
      - {series: 'flagship_build_info{job="flagship-witness", cluster="third"}', values: 1x20}
      - {series: 'flagship_witness_fleet_limit{job="flagship-witness", cluster="third"}', values: 1000x20}
    promql_expr_test:
      - eval_time: 1m
        expr: *firing
        exp_samples: []
      - eval_time: 20m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipDaemonDown", job="flagship", cluster="gone"}', value: 1}
          - {labels: '{alertname="FlagshipDaemonDown", job="flagship", cluster="silent"}', value: 1}
          - {labels: '{alertname="FlagshipNoMember", job="flagship", cluster="idle"}', value: 1}

  - name: no daemon was ever found
    interval: 1m
    input_series:
      - {series: 'up{job="another"}', values: 1x9}
      - {series: 'flagship_build_info{job="flagship-witness"}', values: 1x9}
    promql_expr_test:
      - eval_time: 2m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipDaemonDown"}', value: 1}

  - name: a cluster was never federated, and another has only renamed its job
    interval: 1m
    input_series:
      - *daemon
      - *served
      - {series: 'flagship_build_info{job="old"}', values: 1 stale}
      - {series: 'up{job="flagship-federate", instance="typo"}', values: 0x9}
    promql_expr_test:
      - eval_time: 9m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipDaemonDown", job="flagship-federate", instance="typo"}', value: 1}

  - name: a payload keeps crashing, is out of sight or was left behind; one has recovered; a standby has no address
    interval: 1m
    input_series:
      - *daemon
      - *served
      - {series: 'flagship_payload_ready{callsign="crashing"}', values: 1 0x4 1 0x4 1 0x4 1 0x4}
      - {series: 'flagship_leader_info{callsign="crashing"}', values: 1x30}
      - {series: 'flagship_payload_ready{callsign="recovered"}', values: 0x17 1x9}
      - {series: 'flagship_leader_info{callsign="recovered"}', values: 1x30}
      - {series: 'flagship_role{callsign="blind", member="a", role="Leader"}', values: 1x30}
      - {series: 'flagship_condition{callsign="blind", member="a", condition="Ready", reason="ApiUnreachable"}', values: 1x30}
      - {series: 'flagship_leader_info{leader="a"}', values: 1x30}
      - {series: 'flagship_condition{member="b", condition="PayloadApplied", status="False", reason="LeftBehind"}', values: 1x30}
      - {series: 'flagship_condition{member="c", condition="Followed", status="False", reason="NoStandbyAddress"}', values: 1x30}
    promql_expr_test:
      - eval_time: 19m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipPayloadNotReady", callsign="crashing"}', value: 1}
          - {labels: '{alertname="FlagshipPayloadNotReady", callsign="blind"}', value: 1}
          - {labels: '{alertname="FlagshipMemberStalled", callsign="blind", member="a"}', value: 1}
          - {labels: '{alertname="FlagshipHandoverStuck", member="b"}', value: 1}
          - {labels: '{alertname="FlagshipMemberStalled", member="c", reason="NoStandbyAddress"}', value: 1}

  - name: trouble that moves no lead raises an alert, and a rollout in progress does not
    interval: 1m
    input_series:
      - *daemon
      - *served
      - {series: 'flagship_leader_info{leader="a"}', values: 1x20}
      - {series: 'flagship_condition{member="stuck", condition="Serving", status="True", reason="RolloutStuck"}', values: 1x5 stale}
      - {series: 'flagship_condition{member="degraded", condition="Serving", status="True", reason="Degraded"}', values: 1x5 stale}
      - {series: 'flagship_condition{member="crashing", condition="Serving", status="False", reason="BadRelease"}', values: 1x3 stale 1 stale}
      - {series: 'flagship_condition{member="twice", condition="Serving", status="False", reason="FailedInTwoClusters"}', values: 1x5 stale}
      - {series: 'flagship_condition{member="rolling", condition="Serving", status="False", reason="RollingOut"}', values: 1x5 stale}
      - {series: 'flagship_condition{member="standby", condition="Serving", status="False", reason="NotLeading"}', values: 1x20}
      - {series: 'flagship_condition{member="fixed", condition="Serving", status="True", reason="RolloutStuck"}', values: 1 _}
      - {series: 'flagship_condition{member="fixed", condition="Ready", status="True", reason="Leading"}', values: _ 1x20}
    promql_expr_test:
      - eval_time: 4m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipRolloutStuck", member="stuck"}', value: 1}
          - {labels: '{alertname="FlagshipPayloadDegraded", member="degraded"}', value: 1}
          - {labels: '{alertname="FlagshipBadRelease", member="crashing", reason="BadRelease"}', value: 1}
          - {labels: '{alertname="FlagshipBadRelease", member="twice", reason="FailedInTwoClusters"}', value: 1}
      - eval_time: 10m
        expr: *firing
        exp_samples: []

  - name: one witness nears its limit of fleets
    interval: 1m
    input_series:
      - *daemon
      - *served
      - {series: 'flagship_witness_fleets{job="full"}', values: 800x9}
      - {series: 'flagship_witness_fleet_limit{job="full"}', values: 1000x9}
      - {series: 'flagship_witness_fleets{job="well"}', values: 799x9}
      - {series: 'flagship_witness_fleet_limit{job="well"}', values: 1000x9}
    promql_expr_test:
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipWitnessFull", job="full"}', value: 1}

  - name: a guard that stays incomplete raises an alert, and its rollout or removal does not
    interval: 1m
    input_series:
      - *daemon
      - *served
      - {series: 'flagship_leader_info{leader="a"}', values: 1x20}
      - {series: 'flagship_condition{member="leader", condition="Guarded", status="False", reason="NoPodsCounted"}', values: 1x5 stale}
      - {series: 'flagship_condition{member="leader", condition="Guarded", status="False", reason="UnguardedPods"}', values: _x6 1x14}
      - {series: 'flagship_condition{member="standby", condition="Guarded", status="False", reason="GuardUnavailable"}', values: 1x20}
      - {series: 'flagship_condition{member="rolled", condition="Guarded", status="False", reason="UnguardedPods"}', values: 1x13}
      - {series: 'flagship_condition{member="rolled", condition="Guarded", status="True", reason="AllPodsGuarded"}', values: _x14 1x6}
      - {series: 'flagship_condition{member="off", condition="Guarded", status="False", reason="Removing"}', values: 1x20}
    promql_expr_test:
      - eval_time: 14m
        expr: *firing
        exp_samples: []
      - eval_time: 16m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipNotGuarded", member="leader"}', value: 1}
          - {labels: '{alertname="FlagshipNotGuarded", member="standby"}', value: 1}

  - name: a standby is out of the set and does not know it, or the probe of either copy fails
    interval: 1m
    input_series:
      - *daemon
      - *served
      - {series: 'flagship_database_durability{callsign="out", member="a", durability="Asynchronous"}', values: 0x9}
      - {series: 'flagship_database_role{callsign="out", member="a", copy="a", role="Primary"}', values: 1x9}
      - {series: 'flagship_database_role{callsign="out", member="a", copy="b", role="Standby"}', values: 1x9}
      - {series: 'flagship_database_in_sync{callsign="out", member="a", copy="a"}', values: 1x9}
      - {series: 'flagship_database_in_sync{callsign="out", member="a", copy="b"}', values: 0x9}
      - {series: 'flagship_database_durability{callsign="out", member="b", durability="Asynchronous"}', values: 0x9}
      - {series: 'flagship_database_role{callsign="out", member="b", copy="a", role="Primary"}', values: 1x9}
      - {series: 'flagship_database_role{callsign="out", member="b", copy="b", role="Standby"}', values: 1x9}
      - {series: 'flagship_database_in_sync{callsign="out", member="b", copy="a"}', values: 1x9}
      - {series: 'flagship_database_in_sync{callsign="out", member="b", copy="b"}', values: 1x9}
      - {series: 'flagship_database_durability{callsign="primary-unknown", member="a", durability="Asynchronous"}', values: 0x9}
      - {series: 'flagship_database_role{callsign="primary-unknown", member="a", copy="a", role="Primary"}', values: 0x9}
      - {series: 'flagship_database_role{callsign="primary-unknown", member="a", copy="b", role="Standby"}', values: 1x9}
      - {series: 'flagship_database_in_sync{callsign="primary-unknown", member="a", copy="a"}', values: 1x9}
      - {series: 'flagship_database_in_sync{callsign="primary-unknown", member="a", copy="b"}', values: 1x9}
      - {series: 'flagship_database_durability{callsign="standby-unknown", member="a", durability="Asynchronous"}', values: 0x9}
      - {series: 'flagship_database_role{callsign="standby-unknown", member="a", copy="a", role="Primary"}', values: 1x9}
      - {series: 'flagship_database_role{callsign="standby-unknown", member="a", copy="b", role="Standby"}', values: 0x9}
      - {series: 'flagship_database_in_sync{callsign="standby-unknown", member="a", copy="a"}', values: 1x9}
      - {series: 'flagship_database_in_sync{callsign="standby-unknown", member="a", copy="b"}', values: 1x9}
    promql_expr_test:
      - eval_time: 4m
        expr: *firing
        exp_samples: []
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipNoStandbyInSync", callsign="out"}', value: 1}
          - {labels: '{alertname="FlagshipNoStandbyInSync", callsign="primary-unknown"}', value: 1}
          - {labels: '{alertname="FlagshipNoStandbyInSync", callsign="standby-unknown"}', value: 1}

  - name: a database's switchover, a restart of its standby and Asynchronous durability raise no alert
    interval: 1m
    input_series:
      - *daemon
      - *served
      - {series: 'flagship_database_durability{callsign="move", member="a", durability="Asynchronous"}', values: 0x9}
      - {series: 'flagship_database_role{callsign="move", member="a", copy="a", role="Primary"}', values: 1 0x8}
      - {series: 'flagship_database_role{callsign="move", member="a", copy="b", role="Standby"}', values: 1 0x8}
      - {series: 'flagship_database_in_sync{callsign="move", member="a", copy="a"}', values: 1 1 0 0 1x5}
      - {series: 'flagship_database_in_sync{callsign="move", member="a", copy="b"}', values: 1x9}
      - {series: 'flagship_database_role{callsign="move", member="a", copy="b", role="Primary"}', values: 0 0 1x7}
      - {series: 'flagship_database_role{callsign="move", member="a", copy="a", role="Standby"}', values: 0 0 0 1x6}
      - {series: 'flagship_database_durability{callsign="restart", member="a", durability="Asynchronous"}', values: 0x9}
      - {series: 'flagship_database_role{callsign="restart", member="a", copy="a", role="Primary"}', values: 1x9}
      - {series: 'flagship_database_role{callsign="restart", member="a", copy="b", role="Standby"}', values: 1 0 0 1x6}
      - {series: 'flagship_database_in_sync{callsign="restart", member="a", copy="a"}', values: 1x9}
      - {series: 'flagship_database_in_sync{callsign="restart", member="a", copy="b"}', values: 1 0x3 1x4}
      - {series: 'flagship_database_durability{callsign="async", member="a", durability="Asynchronous"}', values: 1x9}
      - {series: 'flagship_database_durability{callsign="async-leader", member="a", durability="Asynchronous"}', values: 1x9}
      - {series: 'flagship_database_durability{callsign="async-leader", member="b", durability="Asynchronous"}', values: 0x9}
      - {series: 'flagship_role{callsign="async-leader", member="a", role="Leader"}', values: 1x9}
    promql_expr_test:
      - eval_time: 3m
        expr: *firing
        exp_samples: []
      - eval_time: 4m
        expr: *firing
        exp_samples: []
      - eval_time: 9m
        expr: *firing
        exp_samples: []

  - name: a diverged copy raises one alert until it is rewound, and a stale series raises none
    interval: 1m
    input_series:
      - *daemon
      - *served
      - {series: 'flagship_database_role{callsign="forked", member="a", copy="b", role="Diverged"}', values: 1x3 0x5}
      - {series: 'flagship_database_role{callsign="forked", member="b", copy="b", role="Diverged"}', values: 1x3 0x5}
      - {series: 'flagship_database_role{callsign="rewound", member="a", copy="b", role="Diverged", pod="old"}', values: 1 _}
      - {series: 'flagship_database_role{callsign="rewound", member="a", copy="b", role="Diverged", pod="new"}', values: _ 0x8}
    promql_expr_test:
      - eval_time: 1m
        expr: *firing
        exp_samples: []
      - eval_time: 2m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipDatabaseDiverged", callsign="forked", copy="b"}', value: 1}
      - eval_time: 4m
        expr: *firing
        exp_samples: []

  - name: commits stay stopped, but not in a switchover, a restart, a lost cluster or a stale series
    interval: 1m
    input_series:
      - *daemon
      - *served
      - {series: 'flagship_role{callsign="stopped", member="a", role="Leader"}', values: 1x9}
      - {series: 'flagship_database_commit_wait_seconds{callsign="stopped", member="a"}', values: 0 30 90 150 210 0x4}
      - {series: 'flagship_role{callsign="restarts", member="a", role="Leader"}', values: 1x9}
      - {series: 'flagship_database_commit_wait_seconds{callsign="restarts", member="a"}', values: 0 40 35 44 0x5}
      - {series: 'flagship_role{callsign="moved", member="a", role="Leader"}', values: 1 1 0x7}
      - {series: 'flagship_role{callsign="moved", member="b", role="Leader"}', values: 0 0 1x7}
      - {series: 'flagship_database_commit_wait_seconds{callsign="moved", member="a"}', values: 0 65 _}
      - {series: 'flagship_database_commit_wait_seconds{callsign="moved", member="b"}', values: _ _ 20 0x6}
      - {series: 'flagship_role{callsign="lost", member="a", role="Leader"}', values: _ 1 _}
      - {series: 'flagship_database_commit_wait_seconds{callsign="lost", member="a"}', values: _ 70 _}
      - {series: 'flagship_role{callsign="resumed", member="a", role="Leader"}', values: 1x9}
      - {series: 'flagship_database_commit_wait_seconds{callsign="resumed", member="a", pod="old"}', values: 70 _}
      - {series: 'flagship_database_commit_wait_seconds{callsign="resumed", member="a", pod="new"}', values: _ 0x8}
    promql_expr_test:
      - eval_time: 1m
        expr: *firing
        exp_samples: []
      - eval_time: 3m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipDatabaseCommitsStopped", callsign="stopped"}', value: 1}
      - eval_time: 5m
        expr: *firing
        exp_samples: []

  - name: a standby stays slow to promote, one catches up, and a diverged one may be ahead
    interval: 1m
    input_series:
      - *daemon
      - *served
      - {series: 'flagship_leader_info{callsign="paused"}', values: 1x9}
      - {series: 'flagship_condition{callsign="paused", condition="DatabaseInSync", status="False", reason="MoveBlocked"}', values: 1x9}
      - {series: 'flagship_leader_info{callsign="behind"}', values: 1x9}
      - {series: 'flagship_condition{callsign="behind", condition="DatabaseInSync", status="False", reason="MoveBlocked"}', values: 1x2 _}
      - {series: 'flagship_condition{callsign="behind", condition="DatabaseInSync", status="True", reason="StandbyInSync"}', values: _x3 1x6}
      - {series: 'flagship_leader_info{callsign="ahead"}', values: 1x9}
      - {series: 'flagship_condition{callsign="ahead", condition="DatabaseInSync", status="False", reason="StandbyAhead"}', values: 1x9}
      - {series: 'flagship_database_role{callsign="ahead", member="a", copy="b", role="Diverged"}', values: 1x9}
    promql_expr_test:
      - eval_time: 1m
        expr: *firing
        exp_samples: []
      - eval_time: 2m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipDatabaseStandbyAhead", callsign="ahead"}', value: 1}
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="FlagshipDatabaseStandbyAhead", callsign="ahead"}', value: 1}
          - {labels: '{alertname="FlagshipDatabaseMoveBlocked", callsign="paused"}', value: 1}
