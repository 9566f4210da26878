# `promtool test rules ringside.rules.test.yaml`: that the alerts fire when they should, and not before.
rule_files: [ringside.rules.yaml]
evaluation_interval: 15s
tests:
  - interval: 15s
    input_series:
      - {series: 'up{job="ringside", instance="a"}', values: "1x40"}
      - {series: 'up{job="ringside", instance="b"}', values: "1x8 0x31"}
      - {series: 'ringside_ring_servers{job="ringside", instance="a"}', values: "3x40"}
      - {series: 'ringside_ring_servers{job="ringside", instance="b"}', values: "3x8 2x31"}
    alert_rule_test:
      - {eval_time: 2m, alertname: RingsideGone}
      - {eval_time: 2m, alertname: RingsideViewsDiffer}
      - eval_time: 6m
        alertname: RingsideGone
        exp_alerts:
          - exp_labels: {severity: page, job: ringside, instance: b}
            exp_annotations:
              summary: b is not scraped
              runbook: Its keys are with other members already. See whether the host or only the daemon is gone (systemctl status ringside), and start it.
      - eval_time: 6m
        alertname: RingsideViewsDiffer
        exp_alerts:
          - exp_labels: {severity: page, job: ringside}
            exp_annotations:
              summary: The members of ringside disagree about who owns keys
              runbook: A partition, or a member that cannot be reached by all. Compare with `ringside status OTHER...` from both sides, then look at the network between them.

  - interval: 15s
    input_series: # a has 2 % errors, b has none; c has no app and no store, and is not asked about them
      - {series: 'ringside_requests_total{job="ringside", instance="a", path="local"}', values: "0+100x80"}
      - {series: 'ringside_errors_total{job="ringside", instance="a", executed="no"}', values: "0+2x80"}
      - {series: 'ringside_requests_total{job="ringside", instance="b", path="local"}', values: "0+100x80"}
      - {series: 'ringside_errors_total{job="ringside", instance="b", executed="no"}', values: "0x80"}
      - {series: 'ringside_app_up{job="ringside", instance="b"}', values: "0x80"}
      - {series: 'ringside_app_probes_total{job="ringside", instance="b", result="failed"}', values: "0+5x80"}
      - {series: 'ringside_app_up{job="ringside", instance="c"}', values: "0x80"}
      - {series: 'ringside_app_probes_total{job="ringside", instance="c", result="failed"}', values: "0x80"}
      - {series: 'ringside_state_store_up{job="ringside", instance="b"}', values: "0x80"}
      - {series: 'ringside_state_store_failures_total{job="ringside", instance="b"}', values: "0+5x80"}
      - {series: 'ringside_state_store_up{job="ringside", instance="c"}', values: "0x80"}
      - {series: 'ringside_state_store_failures_total{job="ringside", instance="c"}', values: "0x80"}
      - {series: 'ringside_state_lost_total{job="ringside", instance="a"}', values: "0x20 3x60"}
      - {series: 'ringside_state_lost_total{job="ringside", instance="b"}', values: "0x80"}
      - {series: 'ringside_state_clock_offset_seconds{job="ringside", instance="a"}', values: "1x80"}
      - {series: 'ringside_state_clock_offset_seconds{job="ringside", instance="b"}', values: "-600x80"}
    promql_expr_test:
      - expr: ringside:errors:ratio5m{instance="a"}
        eval_time: 15m
        exp_samples: [{labels: 'ringside:errors:ratio5m{job="ringside", instance="a"}', value: 0.02}]
    alert_rule_test:
      - eval_time: 15m
        alertname: RingsideErrors
        exp_alerts:
          - exp_labels: {severity: page, job: ringside, instance: a}
            exp_annotations:
              summary: a answers 2% of its requests with an error of its own
              runbook: The access log (observability.access_log) names them in `error`; the problem in each answer says the cause and the remedy.
      - eval_time: 15m
        alertname: RingsideAppDown
        exp_alerts:
          - exp_labels: {severity: page, job: ringside, instance: b}
            exp_annotations:
              summary: The app beside b does not answer
              runbook: Its keys have moved to other members. /v1/app has the cause; look at the app.
      - eval_time: 15m
        alertname: RingsideStateLost
        exp_alerts:
          - exp_labels: {severity: page, job: ringside, instance: a}
            exp_annotations:
              summary: The store of a has lost confirmed changes
              runbook: The log lines state_lost name the keys. Check their data. To prevent it, use a synchronous standby.
      - eval_time: 15m
        alertname: RingsideClockDiffers
        exp_alerts:
          - exp_labels: {severity: ticket, job: ringside, instance: b}
            exp_annotations:
              summary: The clocks of b and its store differ
              runbook: Lifetimes and alarms follow the store's clock. Synchronize both.
      - eval_time: 15m
        alertname: RingsideStoreDown
        exp_alerts:
          - exp_labels: {severity: page, job: ringside, instance: b}
            exp_annotations:
              summary: b cannot reach the store of its keys' state
              runbook: Requests that change state get 503 store_unreachable. The log line store_failed has the cause and the remedy.

  - interval: 15s
    input_series: # a: one slow key among many short waits; b: only short waits; c: a handler hangs; d: idle; e: one long wait
      - {series: 'ringside_turn_wait_seconds_count{job="ringside", instance="a"}', values: "0+5000x40"}
      - {series: 'ringside_turn_wait_seconds_bucket{job="ringside", instance="a", le="1.048576"}', values: "0+4985x40"}
      - {series: 'ringside_turn_waiting{job="ringside", instance="a"}', values: "3x40"}
      - {series: 'ringside_turn_wait_seconds_count{job="ringside", instance="b"}', values: "0+5000x40"}
      - {series: 'ringside_turn_wait_seconds_bucket{job="ringside", instance="b", le="1.048576"}', values: "0+5000x40"}
      - {series: 'ringside_turn_waiting{job="ringside", instance="b"}', values: "3x40"}
      - {series: 'ringside_turn_wait_seconds_count{job="ringside", instance="c"}', values: "7x40"}
      - {series: 'ringside_turn_wait_seconds_bucket{job="ringside", instance="c", le="1.048576"}', values: "7x40"}
      - {series: 'ringside_turn_waiting{job="ringside", instance="c"}', values: "3x40"}
      - {series: 'ringside_turn_wait_seconds_count{job="ringside", instance="d"}', values: "7x40"}
      - {series: 'ringside_turn_wait_seconds_bucket{job="ringside", instance="d", le="1.048576"}', values: "7x40"}
      - {series: 'ringside_turn_waiting{job="ringside", instance="d"}', values: "0x40"}
      - {series: 'ringside_turn_wait_seconds_count{job="ringside", instance="e"}', values: "0x8 1x31"}
      - {series: 'ringside_turn_wait_seconds_bucket{job="ringside", instance="e", le="1.048576"}', values: "0x40"}
      - {series: 'ringside_turn_waiting{job="ringside", instance="e"}', values: "0x40"}
    alert_rule_test:
      - {eval_time: 4m, alertname: RingsideTurnsSlow}
      - eval_time: 8m
        alertname: RingsideTurnsSlow
        exp_alerts:
          - exp_labels: {severity: ticket, job: ringside, instance: a}
            exp_annotations:
              summary: Requests at a wait more than a second for the turn of their key
              runbook: "`ringside top` names the slowest keys. `ringside inspect KEY` shows the queue and the running request."
          - exp_labels: {severity: ticket, job: ringside, instance: c}
            exp_annotations:
              summary: Requests at c wait more than a second for the turn of their key
              runbook: "`ringside top` names the slowest keys. `ringside inspect KEY` shows the queue and the running request."
  # Two members count the same messages, so each alert comes once. All is repaired after 100 minutes.
  # The messages of another cluster fail only for a while.
  - interval: 1m
    input_series:
      - {series: 'ringside_messages_dead{job="ringside", instance="a"}', values: "0x29 1x70 0x5"}
      - {series: 'ringside_messages_dead{job="ringside", instance="b"}', values: "0x29 1x70 0x5"}
      - {series: 'ringside_messages_failing{job="ringside", instance="a"}', values: "0 2x99 0x5"}
      - {series: 'ringside_messages_failing{job="ringside", instance="b"}', values: "0 2x99 0x5"}
      - {series: 'ringside_messages_oldest_due_seconds{job="ringside", instance="a"}', values: "0x14 0+60x85 0x5"}
      - {series: 'ringside_messages_oldest_due_seconds{job="ringside", instance="b"}', values: "0x14 0+60x85 0x5"}
      - {series: 'ringside_messages_failing{job="other", instance="c"}', values: "0x79 50x20 0x5"}
    alert_rule_test:
      - {eval_time: 29m, alertname: RingsideMessagesDead}
      - eval_time: 32m
        alertname: RingsideMessagesDead
        exp_alerts: &dead
          - exp_labels: {severity: ticket, job: ringside}
            exp_annotations:
              summary: ringside has dead messages
              runbook: The log line message_dead has the cause. `ringside messages --state dead` lists the messages. Retry or cancel them.
      - {eval_time: 100m, alertname: RingsideMessagesDead, exp_alerts: *dead}
      - {eval_time: 102m, alertname: RingsideMessagesDead}
      - {eval_time: 29m, alertname: RingsideMessagesFailing}
      - eval_time: 32m
        alertname: RingsideMessagesFailing
        exp_alerts: &failing
          - exp_labels: {severity: ticket, job: ringside}
            exp_annotations:
              summary: ringside has messages that keep failing
              runbook: The log line message_failed has the cause, and `ringside messages --state failing` lists the messages. By default they are dead after 24 hours.
      - {eval_time: 100m, alertname: RingsideMessagesFailing, exp_alerts: *failing}
      - {eval_time: 102m, alertname: RingsideMessagesFailing}
      - {eval_time: 29m, alertname: RingsideMessagesLate}
      - eval_time: 32m
        alertname: RingsideMessagesLate
        exp_alerts: &late
          - exp_labels: {severity: ticket, job: ringside}
            exp_annotations:
              summary: ringside has a message that has been due for 15 minutes
              runbook: An app is down or too slow, a job is long, or a path is paused. See `ringside status` and `ringside messages --state running`.
      - {eval_time: 100m, alertname: RingsideMessagesLate, exp_alerts: *late}
      - {eval_time: 102m, alertname: RingsideMessagesLate}
