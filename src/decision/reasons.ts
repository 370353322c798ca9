/**
 * Every reason for which guacamole acts or waits, with the sentence that explains it to users. The code uses
 * the key, and the log and the API show it as a field, so the keys keep their released spelling. Every hold
 * has a reason (invariant F10 in `roadmap/0002-failover.md`).
 */
export const REASONS = {
  // Reasons for the decisions of the Raft leader.
  "not-initialized": "PostgreSQL is not initialized yet.",
  initializing: "PostgreSQL is being initialized.",
  "initialization-given-up":
    "Initialization has failed: the data directory holds data of another origin, or initdb refuses its options.",
  initialized: "initdb is done.",
  "first-primary": "The initialized member becomes the first primary.",
  steady: "No failover or switchover is in progress.",
  "source-moved": "The source of this standby cluster has a new primary, or a new timeline.",
  "source-away": "This standby cluster cannot replicate: it reaches no primary at its source.",
  "source-set-back":
    "Replication from the source has stopped: the source lacks WAL that this standby cluster has, as after a restore from an older copy.",
  "followed-data-kept":
    "This member cannot replicate from the source. Its data is kept, because it may be the only copy of some commits.",
  "head-moved": "Another member becomes the standby leader, which streams from the source.",
  "head-connecting": "The standby leader is not streaming from the source yet.",
  "site-ceded":
    "This site has stopped for a site switchover, and does not know yet whether the other site has taken over.",
  "offer-awaiting-wal": "Site switchover: the other site has stopped, and its last WAL is being received.",
  "offer-taken": "Enough members have all WAL of the other site, so this site takes over.",
  "offer-refused": "Too few members have all WAL of the other site, so that site stays the primary site.",
  "promotion-waiting":
    "The promotion of this site waits for a member that may become primary, has the required WAL, and has stopped replicating.",
  "site-promoted": "This site was promoted, and no longer replicates from its source.",
  "major-upgrading": "pg_upgrade is running, and PostgreSQL is stopped on all members.",
  "major-relinking":
    "The standbys are hard-linking their files for the new major version, and PostgreSQL is stopped on all members.",
  "major-undoing": "The major upgrade is being undone, and the old version of PostgreSQL starts again.",
  "major-ending": "The rollback of the major upgrade waits until the primary with the new version is fenced.",
  "major-stopped": "PostgreSQL is stopped for a major upgrade.",
  "major-switching": "PostgreSQL is switching to the data directory of the other major version.",
  "major-way-back":
    "PostgreSQL stays stopped on this member, which keeps the old version's data for a rollback of the major upgrade.",
  "site-way-back":
    "The primary site has a newer major version. This site keeps its old data until the rollback window ends.",
  "major-copying":
    "The primary site has another major version. One member is cloning it, while the others keep their data.",
  "major-upgrade": "PostgreSQL was upgraded to a new major version.",
  "major-rollback": "A major upgrade was rolled back.",
  "way-back-ended": "The rollback window of the major upgrade has ended.",
  "promotion-under-way": "The new primary is being promoted.",
  "promotion-stuck": "The new primary did not leave recovery in time.",
  "primary-goes-on": "The Raft group was recovered. The primary keeps running, without a restart.",
  "promotion-seen": "The new primary left recovery; its timeline is recorded.",
  "postmaster-died": "PostgreSQL crashed or stopped on the primary.",
  "lease-ended":
    "The primary could not reach the Raft leader before its lease expired, so its PostgreSQL was stopped.",
  "promises-missing":
    "The directory PGDATA.guacamole, which holds this member's fencing state, is missing beside its data directory.",
  "delayed-data-kept": "This delayed standby can no longer replicate. Its older data is kept.",
  "lost-commits-kept":
    "A member's data may have commits that a failover has lost, so it is kept until an operator decides.",
  "meeting-others": "PostgreSQL starts once another member has confirmed that this host is not a copy.",
  "departure-noted": "A member is unreachable. Its last WAL and Raft log positions are recorded.",
  "log-noted": "A member's positions in the WAL and in the Raft log are recorded.",
  "member-lost": "The primary's host stopped responding, and no standby streams from it.",
  "member-gone": "The primary's host refused or closed connections, and no standby streams from it.",
  "primary-silent": "The primary's host is not responding. The heartbeat timeout has not passed yet.",
  "primary-silent-but-streaming":
    "guacamole does not answer on the primary's host, but PostgreSQL runs there: a standby still streams from it.",
  "primary-outlives-lease":
    "The primary's lease has expired, and its PostgreSQL still runs: a standby streams from it, and nothing on its host stops it.",
  "primary-not-answering": "PostgreSQL or its supervisor does not answer on the primary.",
  "postmaster-frozen": "The primary's postmaster process is suspended, and accepts no connections.",
  "not-taking-connections": "The primary accepts no new connections.",
  "restarting-sick": "PostgreSQL refuses new sessions until it restarts, so it is being restarted.",
  "successor-unfit":
    "The failover waits briefly for a better standby: some applications would not work on the only one that can take over now.",
  "writes-stalled": "Writes hang on the primary.",
  "disk-stalled": "The primary's disk does not respond.",
  "disk-full": "The disk is full.",
  "commits-stalled": "Commits are blocked: the standbys are running, but receive no WAL from the primary.",
  "replay-awaited": "Commits are blocked until a synchronous standby has replayed its WAL and reconnects.",
  "cohort-name-shared":
    "Two servers replicate under the same application_name. Commits do not wait for that standby until only one does.",
  paused: "Automatic failover is paused.",
  "crash-loop": "Each new primary has crashed soon after its promotion, so the next failover is delayed.",
  "waiting-for-lease-end":
    "The failover waits until the old primary's lease expires, because that primary may accept writes until then.",
  "primary-restarting": "The failover waits briefly for the old primary to restart: it has every commit.",
  "standbys-pledging": "The failover waits briefly for more standbys to disconnect from the old primary.",
  "successor-too-far-behind":
    "Every standby that may be promoted lacks more of the old primary's WAL than `--max-lag` allows. During a change to `quorum`, it may lack none.",
  "successor-diverged": "Every standby has WAL that the old primary never had, and lacks some of its WAL.",
  "primary-started-again": "The primary is being restarted in place, as planned.",
  "primary-shutting-down": "The primary is shutting down, and no other member could take over.",
  "primary-ended": "The primary was stopped for its host's shutdown, and no other member could take over.",
  "primary-awaited": "After a clean shutdown of the members, the failover waits for their primary to start.",
  "primary-set-back": "The primary's data is an older copy, such as a snapshot of its last shutdown.",
  "resume-comparing":
    "The primary was shut down cleanly. It starts again once the standbys have reported their WAL positions.",
  "primary-resuming": "The primary was shut down cleanly, and starts again with its unlogged tables intact.",
  "primary-resumed": "The primary is running again after its clean shutdown.",
  "restart-awaits-site":
    "The primary's restart with higher limits waits until the standby cluster runs with those limits.",
  "restart-waiting": "The rolling restart waits until the cluster is healthy.",
  "restart-under-way": "A member is being restarted, as planned.",
  "restart-member": "The rolling restart continues with the next member.",
  "restart-member-back": "A restarted member is back.",
  "restart-pricing":
    "The rolling restart has reached the primary, and checks whether a switchover would lose unlogged rows or replication slots.",
  "restart-by-switchover":
    "The rolling restart has reached the primary, and switches over: that interrupts clients less than a restart in place.",
  "restart-ended": "The rolling restart has ended.",
  "zone-return": "The primary returns to its preferred zone.",
  "window-awaited": "A restart is pending, and waits for the maintenance window.",
  "window-open": "The maintenance window is open: the pending restart begins.",
  "window-waiting": "The maintenance window is open, but the pending restart is blocked.",
  "window-missed": "A maintenance window has passed, and the restart is still pending.",
  "window-needless": "The restart that was waiting for the maintenance window is no longer needed.",
  restarting: "PostgreSQL is being restarted, as planned.",
  "stop-by-switchover": "The primary is being stopped, so a switchover comes first.",
  "stop-waiting": "The stop of the primary waits briefly for a standby that can take over.",
  "stop-ended": "The operation that stops or starts a member has finished.",
  operator: "An operator started the failover.",
  recovered: "The cluster was recovered from one member.",
  "loss-accepted": "An operator accepted the loss of commits that the new primary lacks.",
  "history-told": "The failover history was updated.",
  "most-members-silent":
    "The Raft leader cannot reach a majority of the voters. Its own network may be at fault, so it starts no failover.",
  "majority-lost": "A failover needs a majority of the Raft voters, and too few of them are left.",
  "standbys-recovering":
    "The failover waits for standbys that are still replaying their WAL, because they may have more commits than the old primary.",
  "switchover-undoing":
    "The switchover is being undone: no standby has received all commits, so the old primary starts again.",
  "restored-data-missing":
    "No reachable member has the restored data, and the cluster has already switched away from the data from before the restore.",
  "waiting-for-pledges":
    "Too few members have confirmed that they stopped writing or receiving the old primary's WAL, so the promotion waits.",
  "successor-checking-wal":
    "A standby is replaying the WAL that it has received. It is promoted once that shows the WAL to be intact.",
  "confirmed-wal-damaged":
    "No reachable member can replay a part of the WAL, which was damaged or had disappeared from the old primary. That part may contain acknowledged commits.",
  "standbys-not-eligible":
    "Too few standbys have confirmed that they stopped receiving WAL from the old primary, and those that have are excluded from failover.",
  "most-advanced-not-eligible": "The only standby with every acknowledged commit is excluded from failover.",
  "most-advanced-appointed": "A member that has every acknowledged commit was chosen for promotion.",
  switchover: "A planned switchover.",
  "switchover-stopping": "The old primary writes a checkpoint, and then shuts down cleanly.",
  "switchover-scheduled": "A scheduled switchover is due.",
  "switchover-due": "A scheduled switchover is due, but is blocked for now.",
  "switchover-asking":
    "A scheduled switchover is due; the hook before-switchover runs on the primary's host.",
  "switchover-given-up": "A scheduled switchover was cancelled, because it was not possible when it was due.",
  "switchover-target-lost": "The target of the switchover can no longer take over.",
  "break-glass-over": "Break-glass access has expired.",
  "cohort-growing": "A standby is streaming, and is added to the synchronous standbys.",
  "cohort-shrinking": "A synchronous standby is down, so commits wait for the remaining ones.",
  "cohort-replacing": "A synchronous standby is replaced: its supervisor or its disk hangs.",
  "cohort-strengthening": "Enough standbys are streaming, so each commit now waits for more of them.",
  "cohort-easing": "Commits wait for fewer standbys, as configured.",
  "cohort-weakening": "Standbys were lost, so each commit waits for fewer of them (`onQuorumLoss: degrade`).",
  "cohort-leasing":
    "Replication becomes asynchronous: commits no longer wait for standbys, and a lease fences the primary.",
  "cohort-leaving-lease": "Replication becomes synchronous: commits wait for standbys again.",
  "cohort-settling": "The primary is changing its synchronous standbys.",
  "cohort-settled": "The new synchronous standbys are in effect.",
  "quorum-lost": "Too few synchronous standbys are streaming, so commits cannot be acknowledged.",
  "data-ready": "The member is streaming, and its copy of the data is complete.",
  "leader-beside-primary":
    "Raft leadership moves away from the primary's host, so that the loss of that host does not delay a failover.",
  "leader-in-maintenance": "Raft leadership moves away from a host that is in maintenance.",
  "authority-trusted": "Every member trusts both CAs, so the new one signs certificates from now on.",
  "authority-unused": "No member uses a certificate of the old CA.",
  "slots-dropped": "Replication slots that were removed from the spec have been dropped on every member.",
  "operation-progress": "An operation has made progress.",
  "operation-done": "An operation has finished.",
  "operation-overdue": "An operation has failed, because it made no progress for too long.",
  "cohort-releasing": "A member leaves the synchronous standbys: commits no longer wait for it.",
  "removal-would-block":
    "A member cannot leave the synchronous standbys yet: too few others are streaming, so commits would be blocked.",
  "reign-abandoned":
    "The cluster was recovered without its primary: nothing is promoted until an operator chooses ('guacamole recover force-new-group --make-primary').",
  // Reasons for decisions on the Raft voters and learners.
  "voters-changing": "A change of the Raft voters is in progress.",
  "voters-settled": "The Raft voters need no change.",
  "voters-even": "To keep the number of Raft voters odd, one member does not vote until another joins.",
  "voters-catching-up": "A member receives the Raft log, and will vote once it has caught up.",
  "voters-unheard": "The Raft voters stay unchanged, because too few of the new voters can be reached.",
  "voters-growing": "A member has caught up with the Raft log, and becomes a voter.",
  "voters-shrinking": "A member stops being a Raft voter.",
  "voters-replacing": "One Raft voter is being replaced by another member.",
  "voters-removing": "A member is being removed from the Raft group.",
  "learners-growing": "A new member receives the Raft log first, without a vote.",
  "leader-leaving": "The Raft leader is being removed; another member takes over first.",
  "member-removed": "The member is permanently removed, also from the Raft group.",
  "feature-level-rising": "Every member runs the new release: its features become available.",
  // Reasons for what a member does with its own PostgreSQL.
  witness: "This member has no PostgreSQL.",
  "supervisor-unreachable": "guacamole's supervisor process, which controls PostgreSQL, is not responding.",
  "data-directory-foreign": "The data directory holds data that this member cannot use; it is not touched.",
  "data-directory-missing":
    "The data directory is missing, although this member had data. Mount it again, or rebuild the member with 'guacamole member reinit NAME'.",
  "waiting-for-initialization": "This member waits until PostgreSQL is initialized on another member.",
  initdb: "initdb is running on this member.",
  "taking-over": "guacamole is taking over the existing PostgreSQL on this host.",
  "taking-over-others": "guacamole is taking over the existing standbys, one at a time.",
  "initdb-done": "initdb is done. This member waits to become the first primary.",
  "cut-off":
    "This primary is isolated: it can reach neither a Raft majority nor a standby, so no commit can be acknowledged. It disconnects its clients, and is read-only until it reaches one of them.",
  "waiting-for-primary": "There is no primary to replicate from yet.",
  cloning: "The data is being cloned from the primary.",
  "listing-backups": "This member must be cloned, and is looking for a backup to start from.",
  "leaving-cohort":
    "The member leaves the synchronous standbys before it is cloned from a backup or a standby.",
  "giving-up-backup": "The clone from a backup is being cancelled. A running server is cloned instead.",
  "cloning-from-backup": "The data is being cloned from a backup and the archive.",
  "clone-failed": "The clone has failed from every source. It is tried again after a pause.",
  "fetching-wal": "WAL that the primary no longer has is fetched from the archive.",
  recloning: "This standby's data can no longer replicate from the primary, so it is being cloned again.",
  "ended-cleanly":
    "PostgreSQL was shut down cleanly as the primary. It stays stopped until the Raft leader has decided whether it remains the primary.",
  starting: "PostgreSQL is starting.",
  shutdown: "This member's host or pod is shutting down, so PostgreSQL is not started.",
  "remedy-failed":
    "An automatic restart or clone has failed to help twice. Find the cause in PostgreSQL's log; 'guacamole member restart NAME' or 'guacamole member reinit NAME' tries again immediately.",
  "not-answering": "PostgreSQL runs, but does not answer.",
  pledging: "The primary is being replaced, so this standby stops receiving WAL from it.",
  "replaying-own-wal":
    "PostgreSQL is replaying its local WAL. The failover waits until that shows how much WAL this member has.",
  "restarting-stuck":
    "The standby waits for WAL that it will not get without a restart, so PostgreSQL is restarted.",
  "limit-too-low":
    "PostgreSQL has paused replay, because a limit such as max_connections is lower than on the primary. The restart that raises it has to wait.",
  "raising-limit":
    "PostgreSQL is being restarted with the primary's value of a limit such as max_connections.",
  "wal-damaged": "This standby cannot replay WAL that it has received, so it is cloned again.",
  "wal-vanished":
    "WAL files have disappeared from the primary's pg_wal. It stays primary, and guacamole is making it crash-safe again.",
  "freeing-replay":
    "Commits are waiting for this standby, so guacamole ends the pause or the query that blocks its WAL replay.",
  "replaying-first":
    "Commits are waiting for this standby. It connects to the primary once it has replayed its local WAL.",
  draining: "The primary is shutting down; this standby receives the rest of its WAL.",
  pledged: "This member has stopped receiving WAL from the old primary, and waits for the new one.",
  superseded:
    "PostgreSQL is running as a primary here, but another member was chosen as primary, so it is stopped immediately.",
  promoting: "PostgreSQL is being promoted.",
  "waiting-for-lease": "The primary cannot accept writes without a lease from the Raft leader.",
  "handing-over": "Switchover: PostgreSQL is shutting down cleanly.",
  provisioning: "The roles for replication are being created.",
  configuring: "The configuration is being updated.",
  checkpointing: "A checkpoint records the new timeline, which pg_rewind needs on other members.",
  "cleaning-up": "The old data that was kept during a rebuild is being removed.",
  connecting: "Connecting to the primary.",
  streaming: "Streaming from the primary.",
  delayed: "Replays WAL with a delay, as configured.",
  serving: "Running as the primary.",
  rewinding: "The data has diverged from the primary, and pg_rewind is repairing it.",
  restored:
    "The data directory does not hold the data that this member had; it may be a restored backup. The member waits for an operator.",
  stopping: "PostgreSQL is being stopped, as an operator asked.",
  "stopped-by-operator":
    "An operator stopped PostgreSQL: it stays stopped until 'guacamole member start NAME'.",
  leaving: "This member is being removed: PostgreSQL is stopped, and its data stays.",
  "primary-left-behind":
    "The primary is not a member of the recovered cluster. This PostgreSQL is left unchanged, and receives no WAL.",
  "waiting-for-lineage": "The timeline of the new primary is not known yet.",

  // Reasons for which a pooler is paused.
  "primary-asks": "The pooler is paused, because a planned stop of the primary is about to begin.",
  "primary-stopped": "The pooler is paused during a planned stop of the primary.",
  "primary-changes": "The pooler is paused until the new primary accepts writes.",
} as const satisfies Readonly<Record<string, string>>;

export type Reason = keyof typeof REASONS;

/**
 * Checks whether this release knows the reason. The log, or a member that runs another release, may name an
 * unknown one.
 */
export function isReason(reason: string): reason is Reason {
  return Object.hasOwn(REASONS, reason);
}
