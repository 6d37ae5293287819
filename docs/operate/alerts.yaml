# Rules for Prometheus. The scrape job is called `hanse`. `critical` should wake somebody; `warning` can wait for the morning.
groups:
- name: hanse
  rules:
  - alert: HanseNoLeader
    expr: max by (group) (hanse_raft_has_leader) == 0
    for: 10s
    labels: {severity: critical}
    annotations: {summary: 'Region {{ $labels.group }} cannot write. `hanse status` says which daemons are missing.'}
  - alert: HanseRegionDown
    expr: max by (region) (hanse_region_reachable) == 0
    for: 30s
    labels: {severity: critical}
    annotations: {summary: 'No other region reaches {{ $labels.region }}. Type `hanse status`, and follow docs/operate/disaster.md.'}
  - alert: HanseRegionSilent
    expr: max by (target_region) (up{job="hanse"}) == 0
    for: 30s
    labels: {severity: critical}
    annotations: {summary: 'No daemon of {{ or $labels.target_region "Hanse" }} answers. Start them, or follow docs/operate/disaster.md.'}
  - alert: HanseStandbyDown
    expr: hanse_standby_up == 0
    for: 1m
    labels: {severity: warning}
    annotations: {summary: 'The standby {{ $labels.name }} gets no writes of {{ $labels.region }}. Start it, or mend the network to site {{ $labels.site }}.'}
  - alert: HanseStandbyBehind
    expr: hanse_standby_lag_seconds > 10
    for: 1m
    labels: {severity: warning}
    annotations: {summary: 'A takeover at {{ $labels.name }} would lose the writes of {{ $value | humanizeDuration }}. Look at its disk and its link.'}
  - alert: HanseRootAtOneSite
    expr: max(hanse_root_sites) < 2
    for: 1h
    labels: {severity: warning}
    annotations: {summary: 'After the loss of one site, only a backup brings `root` back. `hanse explain root` says how to add a standby.'}
  - alert: HanseReplicasDiffer
    expr: hanse_replicas_differing > 0
    labels: {severity: critical}
    annotations: {summary: 'The daemons of region {{ $labels.group }} hold different data. `hanse status` names them and the way out.'}
  - alert: HanseDaemonDown
    expr: up{job="hanse"} == 0
    for: 1m
    labels: {severity: warning}
    annotations: {summary: '{{ $labels.instance }} does not answer. Read its log. Its region works while a majority lives.'}
  - alert: HansePeerDown
    expr: (hanse_link_up{lane="control"} == 0) * on (job, instance, daemon) group_left (name) hanse_peer_info
    for: 1m
    labels: {severity: warning}
    annotations: {summary: '{{ $labels.instance }} does not reach {{ $labels.name }}. Check that daemon and UDP between them.'}
  - alert: HanseLinkDownOneWay
    expr: label_replace(hanse_link_up == 1, "other", "$1", "daemon", "(.*)") * on (job, instance) group_left (daemon, name) hanse_build_info and on (daemon, other, lane) (hanse_link_up == 0) * on (job, instance) group_left (other) label_replace(hanse_build_info, "other", "$1", "daemon", "(.*)")
    for: 1m
    labels: {severity: warning}
    annotations: {summary: 'A link of {{ $labels.name }} is down in one direction. `hanse status` names the pair; check firewall and routes.'}
  - alert: HanseLeaderChangesOften
    expr: increase(hanse_raft_leader_changes_total[10m]) > 3
    labels: {severity: warning}
    annotations: {summary: 'Look for a slow disk, a starved machine, or lost packets.'}
  - alert: HanseDiskSlow
    expr: histogram_quantile(0.99, rate(hanse_raft_sync_duration_seconds_bucket[5m])) > 0.1
    for: 5m
    labels: {severity: warning}
    annotations: {summary: 'Every write waits for this disk. Look for other load on it.'}
  - alert: HanseDiskFills
    expr: hanse_disk_bytes{of="free"} / ignoring (of) hanse_disk_bytes{of="total"} < 0.1
    labels: {severity: critical}
    annotations: {summary: 'Make room. Below reserve_mb, writes that add data get 507.'}
  - alert: HanseDiskStalls
    expr: increase(hanse_raft_disk_stalls_total[1h]) > 0
    labels: {severity: warning}
    annotations: {summary: 'The disk did not answer for more than a second. Replace it.'}
  - alert: HanseMemoryFills
    expr: hanse_memory_bytes{of="used"} / ignoring (of) hanse_memory_bytes{of="limit"} > 0.33
    for: 1m
    labels: {severity: warning}
    annotations: {summary: 'From 40 % of its limit, the daemon refuses workspaces that grow much. Look at `hanse top`, or give it more memory.'}
  - alert: HanseMemoryShort
    expr: hanse_memory_level{level="ample"} == 0
    labels: {severity: critical}
    annotations: {summary: 'The region takes no new workspaces, and writes that add data may get 507. `hanse status` says what to do.'}
  - alert: HanseFollowerLags
    expr: (hanse_raft_follower_lag_entries > 10000) * on (job, instance, daemon) group_left (name) hanse_peer_info
    for: 1m
    labels: {severity: warning}
    annotations: {summary: '{{ $labels.name }} is behind, so its region can lose one daemon less.'}
  - alert: HanseOutcomesUnknown
    expr: rate(hanse_raft_proposals_total{outcome="unknown"}[5m]) > 0
    for: 5m
    labels: {severity: critical}
    annotations: {summary: 'Clients get 500 or 504 for writes that may have happened. Leaders change, or a majority is slow.'}
  - alert: HanseErrors
    expr: sum(rate(hanse_api_requests_total{code=~"5.."}[5m])) / sum(rate(hanse_api_requests_total[5m])) > 0.01
    for: 5m
    labels: {severity: warning}
    annotations: {summary: 'The log has a line for each failed request.'}
  - alert: HanseRegionOutOfReach
    expr: rate(hanse_api_requests_carried_total{outcome!="answered"}[5m]) > 0
    for: 2m
    labels: {severity: critical}
    annotations: {summary: 'Requests for another region get 503. `hanse status` names it.'}
  - alert: HanseTreeNotFollowed
    expr: hanse_tree_session_up == 0
    for: 1m
    labels: {severity: warning}
    annotations: {summary: 'Changes of workspaces in {{ $labels.group }} do not arrive here.'}
  - alert: HanseTreeBehind
    expr: hanse_tree_behind_changes > 1000
    for: 5m
    labels: {severity: warning}
    annotations: {summary: 'Changes of workspaces in {{ $labels.group }} arrive too slowly.'}
  - alert: HanseCopyStuck
    expr: hanse_publications_lag_seconds > 30 or hanse_publications_left_out_objects > 0
    for: 1m
    labels: {severity: warning}
    annotations: {summary: 'The access rules and exports of {{ $labels.group }} do not all arrive here. `hanse status` says why.'}
  - alert: HanseCopyAges
    expr: time() - hanse_publications_confirmed_timestamp_seconds > 1800
    labels: {severity: warning}
    annotations: {summary: '{{ $labels.group }} has not confirmed its access rules here for half an hour. At copy_age_s_max they decide no more.'}
  - alert: HanseWatchesExpire
    expr: rate(hanse_api_watches_ended_total{why="expired"}[5m]) > 1
    labels: {severity: warning}
    annotations: {summary: 'Clients read too slowly, and list again.'}
  - alert: HanseWebhooksFail
    expr: rate(hanse_webhook_calls_total{outcome!="answered"}[5m]) > 0
    for: 10m
    labels: {severity: warning}
    annotations: {summary: 'The webhook of a tenant hangs or is denied, and its workspaces refuse writes.'}
  - alert: HanseCertificateExpires
    expr: hanse_certificate_end_seconds{purpose!="peers"} - time() < 30 * 86400
    labels: {severity: warning}
    annotations: {summary: 'The certificate for {{ $labels.purpose }} expires. `hanse status` says what to do.'}
  - alert: HanseCertificateNotRenewed
    expr: hanse_certificate_end_seconds{purpose="peers"} - time() < 4 * 3600
    labels: {severity: critical}
    annotations: {summary: 'The daemon loses its links within four hours. Its log says why it cannot renew.'}
  - alert: HanseCredentialsNotReloaded
    expr: hanse_credential_files_broken > 0
    for: 1m
    labels: {severity: warning}
    annotations: {summary: 'A removed user may still get in. `hanse status` names the file and the mistake.'}
  - alert: HanseLoginsFail
    expr: hanse_authenticators_failing > 0
    for: 5m
    labels: {severity: warning}
    annotations: {summary: 'The {{ $labels.kind }} does not answer, so its users may get 401. The log says why.'}
  - alert: HanseAuditBehind
    expr: hanse_audit_queued_bytes > 8e6 or increase(hanse_audit_events_total{outcome="dropped"}[10m]) > 0
    labels: {severity: warning}
    annotations: {summary: 'The disk of the audit log is full, or its webhook fails.'}
  - alert: HansePanics
    expr: increase(hanse_api_request_panics_total[1h]) > 0
    labels: {severity: warning}
    annotations: {summary: 'This is a bug. Report it with the log.'}
