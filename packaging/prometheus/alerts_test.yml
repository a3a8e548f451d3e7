# Run with "make test-alerts". A check without exp_alerts expects that the alert does not fire.
rule_files: [alerts.yml]
tests:
  - name: a restart is tolerated, an outage is not
    interval: 1m
    input_series:
      - {series: 'up{job="skep", instance="a"}', values: 1 0 1 0x9}
      - {series: 'skep_node_ready{job="skep", instance="a"}', values: 0 0 1 0x9}
    alert_rule_test:
      - {alertname: SkepTargetDown, eval_time: 2m}
      - alertname: SkepTargetDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: skep, instance: a}
            exp_annotations:
              summary: "Prometheus cannot scrape swarmd at a."
              description: "Check 'systemctl status swarmd' there."
      - {alertname: SkepNodeNotReady, eval_time: 6m}
      - alertname: SkepNodeNotReady
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: warning, job: skep, instance: a}
            exp_annotations:
              summary: "swarmd at a is not ready."
              description: "Its /readyz gives the reason."

  - name: only the leader's node count matters
    interval: 1m
    input_series:
      - {series: 'swarm_manager_leader{job="skep", instance="a"}', values: 1x20}
      - {series: 'swarm_manager_nodes{job="skep", instance="a", state="down"}', values: 0x9 2x10}
      - {series: 'swarm_manager_leader{job="skep", instance="b"}', values: 0x20}
      - {series: 'swarm_manager_nodes{job="skep", instance="b", state="down"}', values: 3x20}
    alert_rule_test:
      - {alertname: SkepNodeDown, eval_time: 9m}
      - alertname: SkepNodeDown
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: skep}
            exp_annotations:
              summary: "Nodes down: 2."
              description: "Run 'swarmctl node ls'."

  - name: one isolated manager is not a lost quorum
    interval: 1m
    input_series:
      - {series: 'skep_manager_has_leader{job="skep", instance="a"}', values: 0x10}
      - {series: 'skep_manager_has_leader{job="skep", instance="b"}', values: 1x4 0x5}
    alert_rule_test:
      - {alertname: SkepNoLeader, eval_time: 4m}
      - alertname: SkepNoLeader
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: critical, job: skep}
            exp_annotations:
              summary: "The swarm has no leader and cannot be changed."
              description: "Start the missing managers."

  - name: an unreachable manager stays reported through a leader change
    interval: 1m
    input_series:
      - {series: 'skep_manager_reachable{job="skep", instance="a", manager="c"}', values: 0x4 stale}
      - {series: 'skep_manager_reachable{job="skep", instance="b", manager="c"}', values: _x6 0 1x9}
    alert_rule_test:
      - {alertname: SkepManagerUnreachable, eval_time: 1m}
      - alertname: SkepManagerUnreachable
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: skep, manager: c}
            exp_annotations:
              summary: "The leader cannot reach manager c."
              description: "Run 'swarmctl cluster health'."
      - {alertname: SkepManagerUnreachable, eval_time: 12m}

  - name: the quorum is at risk only after a failure
    interval: 1m
    input_series:
      - {series: 'skep_manager_voters{job="skep", instance="a"}', values: 1x9 5x19}
      - {series: 'skep_manager_reachable_voters{job="skep", instance="a"}', values: 1x9 4x9 3x9}
    alert_rule_test:
      - {alertname: SkepQuorumAtRisk, eval_time: 9m}
      - {alertname: SkepQuorumAtRisk, eval_time: 19m}
      - alertname: SkepQuorumAtRisk
        eval_time: 26m
        exp_alerts:
          - exp_labels: {severity: critical, job: skep}
            exp_annotations:
              summary: "The swarm loses its quorum if one more manager fails."
              description: "Run 'swarmctl cluster health'."

  - name: a disk fills
    interval: 1m
    input_series:
      - {series: 'skep_node_disk_size_bytes{job="skep", instance="a"}', values: 100x30}
      - {series: 'skep_node_disk_available_bytes{job="skep", instance="a"}', values: 11x14 5x15}
      - {series: 'skep_manager_disk_full{job="skep", instance="a"}', values: 0x27 1x2}
    alert_rule_test:
      - {alertname: SkepDiskLow, eval_time: 14m}
      - alertname: SkepDiskLow
        eval_time: 26m
        exp_alerts:
          - exp_labels: {severity: warning, job: skep, instance: a}
            exp_annotations:
              summary: "The disk of a has 5% free."
              description: "Free some space for the state directory."
      - {alertname: SkepDiskFull, eval_time: 26m}
      - alertname: SkepDiskFull
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, job: skep, instance: a}
            exp_annotations:
              summary: "The disk of manager a is full."
              description: "Free some space; it recovers without a restart."

  - name: certificates age
    interval: 1m
    input_series:
      - {series: 'skep_node_certificate_start_timestamp_seconds{job="skep", instance="a"}', values: 0x60}
      - {series: 'skep_node_certificate_expiry_timestamp_seconds{job="skep", instance="a"}', values: 3600x60}
      - {series: 'skep_node_root_certificate_expiry_timestamp_seconds{job="skep", instance="a"}', values: 7777800x60}
    alert_rule_test:
      - {alertname: SkepCertificateRenewalOverdue, eval_time: 54m}
      - alertname: SkepCertificateRenewalOverdue
        eval_time: 58m
        exp_alerts:
          - exp_labels: {severity: warning, job: skep, instance: a}
            exp_annotations:
              summary: "The certificate of a was not renewed in time."
              description: "Check its clock and its log."
      - {alertname: SkepRootCertificateExpiring, eval_time: 29m}
      - alertname: SkepRootCertificateExpiring
        eval_time: 37m
        exp_alerts:
          - exp_labels: {severity: warning, job: skep}
            exp_annotations:
              summary: "The root certificate expires within 90 days."
              description: "Run 'swarmctl cluster rotate-ca'."

  - name: jobs, finished tasks and services scaled to zero are not down
    interval: 1m
    input_series:
      - {series: 'skep_service_desired_tasks{job="skep", instance="a", service="web", mode="replicated"}', values: 3x30}
      - {series: 'skep_service_running_tasks{job="skep", instance="a", service="web", mode="replicated"}', values: 3x4 1x14 0x10}
      - {series: 'skep_service_completed_tasks{job="skep", instance="a", service="web", mode="replicated"}', values: 0x30}
      - {series: 'skep_service_desired_tasks{job="skep", instance="a", service="off", mode="replicated"}', values: 0x30}
      - {series: 'skep_service_running_tasks{job="skep", instance="a", service="off", mode="replicated"}', values: 0x30}
      - {series: 'skep_service_completed_tasks{job="skep", instance="a", service="off", mode="replicated"}', values: 0x30}
      - {series: 'skep_service_desired_tasks{job="skep", instance="a", service="once", mode="replicated"}', values: 1x30}
      - {series: 'skep_service_running_tasks{job="skep", instance="a", service="once", mode="replicated"}', values: 0x30}
      - {series: 'skep_service_completed_tasks{job="skep", instance="a", service="once", mode="replicated"}', values: 1x30}
      - {series: 'skep_service_desired_tasks{job="skep", instance="a", service="batch", mode="replicated-job"}', values: 9x30}
      - {series: 'skep_service_running_tasks{job="skep", instance="a", service="batch", mode="replicated-job"}', values: 2x14 0x15}
      - {series: 'skep_service_completed_tasks{job="skep", instance="a", service="batch", mode="replicated-job"}', values: 0x30}
    alert_rule_test:
      - {alertname: SkepServiceDegraded, eval_time: 14m}
      - alertname: SkepServiceDegraded
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: skep, service: web}
            exp_annotations:
              summary: "Service web is missing 2 of its tasks."
              description: "Run 'swarmctl service explain web'."
      - {alertname: SkepServiceDown, eval_time: 16m}
      - alertname: SkepServiceDown
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: critical, job: skep, service: web}
            exp_annotations:
              summary: "Service web has no running task."
              description: "Run 'swarmctl service explain web'."
      - {alertname: SkepServiceDegraded, eval_time: 25m}

  - name: a paused update raises one alert
    interval: 1m
    input_series:
      - {series: 'skep_service_state{job="skep", instance="a", service="web", state="failed"}', values: 1x9}
      - {series: 'skep_service_update_state{job="skep", instance="a", service="web", state="paused"}', values: 1x9}
      - {series: 'skep_service_state{job="skep", instance="a", service="db", state="failed"}', values: 0x4 1x4}
      - {series: 'skep_service_update_state{job="skep", instance="a", service="db", state="paused"}', values: 0x9}
    alert_rule_test:
      - {alertname: SkepServiceFailed, eval_time: 4m}
      - alertname: SkepServiceFailed
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: skep, service: db}
            exp_annotations:
              summary: "Service db has failed."
              description: "Run 'swarmctl service explain db'."
      - {alertname: SkepUpdatePaused, eval_time: 4m}
      - alertname: SkepUpdatePaused
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: skep, service: web}
            exp_annotations:
              summary: "The update of service web is paused."
              description: "Run 'swarmctl service explain web'."

  - name: addresses run low
    interval: 1m
    input_series:
      - {series: 'skep_address_pool_subnets{job="skep", instance="a", pool="10.0.0.0/22"}', values: 4x30}
      - {series: 'skep_address_pool_used_subnets{job="skep", instance="a", pool="10.0.0.0/22"}', values: 4x30}
      - {series: 'skep_address_pool_subnets{job="skep", instance="a", pool="10.1.0.0/22"}', values: 4x30}
      - {series: 'skep_address_pool_used_subnets{job="skep", instance="a", pool="10.1.0.0/22"}', values: 0x14 3x15}
      - {series: 'skep_network_addresses{job="skep", instance="a", network="back"}', values: 250x30}
      - {series: 'skep_network_used_addresses{job="skep", instance="a", network="back"}', values: 180x14 200x15}
    alert_rule_test:
      - {alertname: SkepAddressPoolLow, eval_time: 14m}
      - alertname: SkepAddressPoolLow
        eval_time: 26m
        exp_alerts:
          - exp_labels: {severity: warning, job: skep}
            exp_annotations:
              summary: "Networks have used 87.5% of the address pools."
              description: "Remove unused networks, or create networks with --subnet."
      - {alertname: SkepNetworkAddressesLow, eval_time: 14m}
      - alertname: SkepNetworkAddressesLow
        eval_time: 26m
        exp_alerts:
          - exp_labels: {severity: warning, job: skep, network: back}
            exp_annotations:
              summary: "Network back has used 80% of its addresses."
              description: "Move some services to a network with a larger subnet."

  - name: the last manager stops while a worker is still scraped
    interval: 1m
    input_series:
      - {series: 'skep_manager_has_leader{job="skep", instance="a"}', values: 1 1 stale}
      - {series: 'skep_manager_has_leader{job="skep", instance="b"}', values: 1x4 stale _x14 1x5}
      - {series: 'up{job="skep", instance="worker"}', values: 1x25}
    alert_rule_test:
      - {alertname: SkepManagersDown, eval_time: 4m}
      - {alertname: SkepManagersDown, eval_time: 5m}
      - alertname: SkepManagersDown
        eval_time: 19m
        exp_alerts:
          - exp_labels: {severity: critical, job: skep}
            exp_annotations:
              summary: "No manager is running, or Prometheus cannot reach any."
              description: "Check 'systemctl status swarmd' on the managers, and unlock them if they are locked."
      - {alertname: SkepManagersDown, eval_time: 21m}

  - name: a scheduled job fires when it has failed or is overdue
    interval: 1m
    input_series:
      - {series: 'skep_scheduled_job_failed{job="skep", service="backup"}', values: 0 1x8 0x20}
      - {series: 'skep_scheduled_job_overdue{job="skep", service="backup"}', values: 0x19 1x10}
    alert_rule_test:
      - {alertname: SkepScheduledJobFailing, eval_time: 4m}
      - alertname: SkepScheduledJobFailing
        eval_time: 7m
        exp_alerts: &backup
          - exp_labels: {severity: warning, job: skep, service: backup}
            exp_annotations:
              summary: "Scheduled job backup has failed or is overdue."
              description: "Run 'swarmctl job history backup'."
      - {alertname: SkepScheduledJobFailing, eval_time: 18m}
      - {alertname: SkepScheduledJobFailing, eval_time: 27m, exp_alerts: *backup}

  - name: a mass silence fires at once, and does not claim that services are down
    interval: 1m
    input_series:
      - {series: 'swarm_manager_leader{job="skep", instance="a"}', values: 1x15}
      - {series: 'swarm_manager_nodes{job="skep", instance="a", state="disconnected"}', values: 0 0 3 3 1 1 0x9}
      - {series: 'skep_service_desired_tasks{job="skep", service="web", mode="replicated"}', values: 3x15}
      - {series: 'skep_service_completed_tasks{job="skep", service="web", mode="replicated"}', values: 0x15}
      - {series: 'skep_service_running_tasks{job="skep", service="web", mode="replicated"}', values: 3 3 0x13}
      - {series: 'skep_service_unknown_tasks{job="skep", service="web", mode="replicated"}', values: 0 0 3 3 1 1 0x9}
    alert_rule_test:
      - {alertname: SkepNodesDisconnected, eval_time: 1m}
      - alertname: SkepNodesDisconnected
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: skep}
            exp_annotations:
              summary: "Many nodes went silent together, and the state of their tasks is unknown."
              description: "Run 'swarmctl cluster health'."
      - {alertname: SkepServiceDown, eval_time: 5m}
      - alertname: SkepServiceDown
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: critical, job: skep, service: web}
            exp_annotations:
              summary: "Service web has no running task."
              description: "Run 'swarmctl service explain web'."
      - {alertname: SkepNodesDisconnected, eval_time: 14m}
