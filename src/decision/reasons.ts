/**
 * Why something is done, or not done. A key in code, a sentence here, a field in log and API: no hold without a reason
 * (F10).
 */
export const REASONS = {
  // The leader's side.
  "not-initialized": "PostgreSQL is not initialized yet.",
  initializing: "PostgreSQL is being initialized.",
  "initialization-given-up":
    "Initialization was given up: the data directory holds data of another origin, or initdb refuses its options.",
  initialized: "initdb is done.",
  "first-primary": "The initialized member becomes the first primary.",
  steady: "Nothing to do.",
  "source-moved": "The source has another primary, or another timeline.",
  "source-away": "No host of the source accepts writes, or none can be reached.",
  "source-set-back": "The source has lost WAL that this site has, so it is not followed any further.",
  "followed-data-kept":
    "The member cannot follow the source, and keeps data that may be the only copy of some commits.",
  "head-moved": "Another member streams from the source.",
  "head-connecting": "The member that is to stream from the source does not do so yet.",
  "site-ceded": "This site has stopped for the other one, and waits for its answer: it may have taken over.",
  "offer-awaiting-wal": "The other site has stopped. Members are receiving its last WAL.",
  "offer-taken": "Enough members have the other site's last record.",
  "offer-refused": "Too few members have the other site's last record, so that site goes on.",
  "promotion-waiting":
    "No member that may become primary has stopped receiving with the WAL that this promotion needs.",
  "site-promoted": "This site has stopped following.",
  "major-upgrading": "pg_upgrade runs, and PostgreSQL is stopped on all members.",
  "major-relinking": "Standbys link their files for the new major, and PostgreSQL is stopped on all members.",
  "major-undoing": "The upgrade is being undone, and the old major starts again.",
  "major-ending": "The old major takes over once the new one can acknowledge nothing any more.",
  "major-stopped": "PostgreSQL is stopped for a major upgrade.",
  "major-switching": "The data of the other major is put in place, and its server starts.",
  "major-way-back": "PostgreSQL stays stopped with the old major's data, as the way back.",
  "site-way-back": "The other site has a newer major, and this one keeps the old data as the way back.",
  "major-copying":
    "The other site has another major, and one member copies it while the others keep their data.",
  "major-upgrade": "PostgreSQL was upgraded to another major.",
  "major-rollback": "A major upgrade was rolled back.",
  "way-back-ended": "The way back from a major upgrade has ended.",
  "promotion-under-way": "The new primary is being promoted.",
  "promotion-stuck": "The new primary did not leave recovery in time.",
  "primary-goes-on": "The cluster was recovered: its primary goes on in a new epoch, without a restart.",
  "promotion-seen": "The new primary left recovery; its timeline is recorded.",
  "postmaster-died": "PostgreSQL died on the primary.",
  "lease-ended": "The primary heard no leader until its lease ended, and was stopped.",
  "promises-missing":
    "The directory PGDATA.guacamole, with what this member promised, is missing beside its data.",
  "delayed-data-kept": "The delayed standby cannot follow the primary any more, and keeps its older data.",
  "meeting-others": "PostgreSQL starts once another member has confirmed that this host is not a copy.",
  "departure-noted": "A member is away; it is noted how far its log and its WAL reached.",
  "log-noted": "It is noted how far a member's log and its WAL reach.",
  "member-lost": "Nothing is heard from the primary's host, and no standby streams from it.",
  "member-gone":
    "The primary's host has refused or closed the connections to it, and no standby streams from it.",
  "primary-silent": "Nothing is heard from the primary's host, but not for long enough to act.",
  "primary-silent-but-streaming":
    "guacamole does not answer on the primary's host, but PostgreSQL works there: a standby still streams from it.",
  "primary-outlives-lease":
    "The primary's lease has expired, and its PostgreSQL still runs: a standby streams from it, and nothing on its host stops it.",
  "primary-not-answering": "PostgreSQL does not answer on the primary.",
  "postmaster-frozen": "PostgreSQL is frozen on the primary: it accepts no connections.",
  "not-taking-connections": "The primary accepts no new connections.",
  "restarting-sick": "PostgreSQL refuses new sessions until it is restarted, so it is restarted.",
  "successor-unfit":
    "Some applications would not work on the only member that could take over, so a better one gets a moment to come back.",
  "writes-stalled": "Writes hang on the primary.",
  "disk-stalled": "The primary's disk does not respond.",
  "disk-full": "The disk is full.",
  "commits-stalled": "Commits wait: the standbys run, but cannot reach the primary.",
  "replay-awaited":
    "Commits wait for a standby that has to replay its WAL before it can connect to the primary.",
  "cohort-name-shared":
    "Two servers use the same standby name; commits do not wait for it until only one does.",
  paused: "Automatic failover is paused.",
  "crash-loop": "Each new primary crashes soon after its promotion: another failover would not help.",
  "waiting-for-lease-end":
    "The old primary may still accept writes until its lease expires; only then is a new primary appointed.",
  "primary-restarting": "The old primary gets a moment to come back: it has every commit.",
  "standbys-pledging":
    "The failover waits a moment until other standbys have stopped receiving from the old primary, too.",
  "successor-too-far-behind": "Every standby is behind the old primary by more than `maxLagBytes`.",
  "successor-diverged": "Every standby has WAL that the old primary never had, and lacks some of its WAL.",
  "primary-started-again": "The primary is being restarted in place, as planned.",
  "primary-shutting-down": "The primary shuts down, and no other member could take over.",
  "primary-ended": "The primary has stopped for the end of its host, and no other member could take over.",
  "primary-awaited": "The members were stopped cleanly. Their primary gets time to come back.",
  "resume-comparing":
    "The primary has ended cleanly. Before it starts again, standbys show where their WAL ends.",
  "primary-resuming": "The primary has ended cleanly, and starts again with its unlogged tables.",
  "primary-resumed": "The primary runs again after its clean end.",
  "restart-awaits-site": "The primary restarts with higher limits once the site that follows runs with them.",
  "restart-waiting": "The rolling restart waits until the cluster is healthy.",
  "restart-under-way": "A member is being restarted, as planned.",
  "restart-member": "The rolling restart goes on with the next member.",
  "restart-member-back": "A restarted member is back.",
  "restart-pricing":
    "The rolling restart reaches the primary, and looks whether a switchover would lose rows or slots.",
  "restart-by-switchover":
    "The rolling restart reaches the primary: a switchover interrupts clients less than its restart.",
  "restart-ended": "The rolling restart has ended.",
  "zone-return": "The primary returns to its preferred zone.",
  "window-awaited": "A restart is pending, and waits for the maintenance window.",
  "window-open": "The maintenance window is open: the pending restart begins.",
  "window-waiting": "The maintenance window is open, but something is in the way of the pending restart.",
  "window-missed": "A maintenance window has passed, and the restart is still pending.",
  "window-needless": "No restart waits for the maintenance window any more.",
  restarting: "PostgreSQL is being restarted, as planned.",
  "stop-by-switchover": "The primary is to be stopped: another member takes over first.",
  "stop-waiting": "The primary is to be stopped, and waits a moment for a standby that can take over.",
  "stop-ended": "The stop or start of a member has ended.",
  operator: "An operator started the failover.",
  recovered: "The cluster was recovered from one member.",
  "loss-accepted": "An operator accepted the loss of commits that the new primary lacks.",
  "history-told": "The failover history has a new entry.",
  "most-members-silent":
    "Nothing is heard from most members at once: the leader's own network may be at fault.",
  "majority-lost": "Too few members reach each other to decide anything.",
  "standbys-recovering":
    "Standbys that may have more commits than the old primary are still replaying their WAL.",
  "switchover-undoing": "No standby has received all commits, so the old primary starts again.",
  "restored-data-missing":
    "No member that answers has the restored data, and the data from before the restore was given up.",
  "waiting-for-pledges": "Too few standbys have confirmed that they stopped receiving from the old primary.",
  "successor-checking-wal":
    "Files had vanished from the old primary's pg_wal, so a standby first has to replay the WAL of that time.",
  "confirmed-wal-damaged":
    "No member that answers can replay WAL that was damaged, or had vanished from the old primary: acknowledged commits may be in it.",
  "standbys-not-eligible":
    "Too few standbys have confirmed that they stopped receiving from the old primary, and those are excluded from failover.",
  "most-advanced-not-eligible": "The only standby with every acknowledged commit is excluded from failover.",
  "most-advanced-appointed": "The new primary has every acknowledged commit.",
  switchover: "A planned switchover.",
  "switchover-stopping": "The old primary writes a checkpoint, and then shuts down cleanly.",
  "switchover-scheduled": "A scheduled switchover is due.",
  "switchover-due": "A scheduled switchover is due, and waits for an obstacle to pass.",
  "switchover-asking":
    "A scheduled switchover is due; the hook before-switchover runs on the primary's host.",
  "switchover-given-up": "A scheduled switchover was given up: it was not possible at its time.",
  "switchover-target-lost": "The target of the switchover can no longer take over.",
  "break-glass-over": "Break-glass access has expired.",
  "cohort-growing": "A standby streams, and becomes synchronous.",
  "cohort-shrinking": "A synchronous standby is lost: commits no longer wait for it.",
  "cohort-replacing": "A synchronous standby is replaced: its supervisor or its disk hangs.",
  "cohort-strengthening": "Commits wait for more standbys, now that enough stream.",
  "cohort-easing": "Commits wait for fewer standbys, as configured.",
  "cohort-weakening": "Standbys were lost: commits wait for fewer (`onQuorumLoss: degrade`).",
  "cohort-leasing": "Replication becomes asynchronous: the primary acknowledges alone, under a lease.",
  "cohort-leaving-lease": "Replication becomes synchronous: commits wait for standbys again.",
  "cohort-settling": "The primary is changing its synchronous standbys.",
  "cohort-settled": "The new synchronous standbys are in effect.",
  "quorum-lost": "Too few synchronous standbys are left: commits wait (`onQuorumLoss: block`).",
  "data-ready": "The member streams; its data is complete.",
  "leader-beside-primary":
    "The Raft leader moves away from the primary's host, so that the loss of one host does not delay a failover.",
  "leader-in-maintenance": "The Raft leader moves away from a host that is under maintenance.",
  "authority-trusted": "Every member trusts both CAs: the new one signs from now on.",
  "authority-unused": "No member uses a certificate of the old CA.",
  "slots-dropped": "Replication slots that were taken out of the spec are dropped on every member.",
  "operation-progress": "An operation has advanced.",
  "operation-done": "An operation has finished.",
  "operation-overdue": "An operation has made no progress for too long, and is given up.",
  "cohort-releasing": "A member leaves the synchronous standbys: commits no longer wait for it.",
  "removal-would-block":
    "A member is to leave the synchronous standbys, but too few others stream: commits would wait.",
  "reign-abandoned":
    "The cluster was recovered without its primary: nothing is promoted until an operator chooses ('guacamole recover force-new-group --make-primary').",
  // Who votes.
  "voters-changing": "The voters are changing already.",
  "voters-settled": "The voters are as they should be.",
  "voters-even": "The number of voters stays odd: one member does not vote until there is another.",
  "voters-catching-up": "A member receives the Raft log, and will vote once it has caught up.",
  "voters-unheard": "Too few of the new voters are heard now: the voters stay as they are.",
  "voters-growing": "A member has caught up, and votes from now on.",
  "voters-shrinking": "A member no longer votes.",
  "voters-replacing": "Another member votes in its place.",
  "voters-removing": "A member is being removed from the Raft group.",
  "learners-growing": "A new member receives the Raft log first, without a vote.",
  "leader-leaving": "The Raft leader is being removed; another member takes over first.",
  "member-removed": "The member is removed for good: no configuration names it any more.",
  "feature-level-rising": "Every member runs the new release: its features become available.",
  // The member's side.
  witness: "This member has no PostgreSQL.",
  "supervisor-unreachable": "The supervisor does not answer.",
  "data-directory-foreign": "The data directory holds data that this member cannot use; it is not touched.",
  "data-directory-missing":
    "The data directory is missing, although this member had data. Mount it again, or rebuild the member with 'guacamole member reinit NAME'.",
  "waiting-for-initialization": "Another member is initialized first.",
  initdb: "initdb runs here.",
  "taking-over": "The PostgreSQL that ran here before is being taken over.",
  "taking-over-others": "The standbys that ran before are taken over one after the other.",
  "initdb-done": "initdb is done; waiting to become the first primary.",
  "cut-off":
    "This primary hears neither a majority nor a standby, so no commit can be acknowledged: it is read-only until it hears one, and disconnects the clients that use it.",
  "waiting-for-primary": "There is no primary to follow yet.",
  cloning: "The data is being cloned from the primary.",
  "listing-backups": "The member needs a clone, and looks for a backup to begin with.",
  "leaving-cohort":
    "The member leaves the synchronous standbys before it is cloned from a backup or a standby.",
  "giving-up-backup": "The clone from a backup is being ended. A running server is copied instead.",
  "cloning-from-backup": "The data is being cloned from a backup and the archive.",
  "clone-failed": "The clone has failed from every source. It is tried again after a pause.",
  "fetching-wal": "WAL that the primary no longer has is fetched from the archive.",
  recloning: "The data cannot follow the primary, and is being cloned again.",
  "ended-cleanly":
    "PostgreSQL has ended cleanly as primary. It stays stopped until the leader has decided whether it still is.",
  starting: "PostgreSQL is starting.",
  shutdown: "The member's host or pod shuts down, so nothing starts there.",
  "remedy-failed":
    "A restart or a clone has not helped twice. Find the cause in PostgreSQL's log; 'guacamole member restart NAME' and 'guacamole member reinit NAME' work at once.",
  "not-answering": "PostgreSQL runs, but does not answer.",
  pledging: "The old primary is being replaced: this standby stops receiving from it.",
  "replaying-own-wal":
    "PostgreSQL replays the WAL that it had at its start; the failover waits until its end is known.",
  "restarting-stuck":
    "The standby waits for WAL that the new primary will never send, so PostgreSQL is restarted.",
  "wal-damaged":
    "The standby has received WAL that it cannot replay. It receives no more, and is cloned again.",
  "wal-vanished":
    "Files have vanished from the primary's pg_wal. It stays primary, and is made safe against a crash again.",
  "freeing-replay": "Commits need this standby, so the pause or the query that holds up its replay is ended.",
  "replaying-first":
    "Commits need this standby. It connects to the primary when it has replayed the WAL that it has.",
  draining: "The primary is shutting down; this standby receives the rest of its WAL.",
  pledged: "No longer receives from the old primary; waits for the new one.",
  superseded: "This PostgreSQL runs as primary, but another one was appointed: it is stopped at once.",
  promoting: "PostgreSQL is being promoted.",
  "waiting-for-lease": "Appointed primary, and waits for its lease.",
  "handing-over": "Switchover: PostgreSQL is shutting down cleanly.",
  provisioning: "The roles for replication are being created.",
  configuring: "The configuration is being updated.",
  checkpointing: "A checkpoint records the new timeline, so that others can be rewound to it.",
  "cleaning-up": "The old data that was kept during a rebuild is being removed.",
  connecting: "Connecting to the primary.",
  streaming: "Streaming from the primary.",
  delayed: "Replays WAL with a delay, as configured.",
  serving: "Primary.",
  rewinding: "The data has diverged from the primary, and is being rewound.",
  restored: "This is other data than the member had, such as a restored backup. It waits for an operator.",
  stopping: "PostgreSQL is being stopped, as an operator asked.",
  "stopped-by-operator":
    "An operator stopped PostgreSQL: it stays stopped until 'guacamole member start NAME'.",
  leaving: "This member is being removed: PostgreSQL is stopped, and its data stays.",
  "primary-left-behind":
    "The primary is not a member of the recovered cluster: this PostgreSQL stays as it is, and receives nothing.",
  "waiting-for-lineage": "The timeline of the new primary is not known yet.",

  // A pooler's side.
  "primary-asks": "The pooler is paused: the primary is about to stop on purpose.",
  "primary-stopped": "The pooler is paused: the primary has stopped on purpose.",
  "primary-changes": "The pooler is paused until the new primary takes writes.",
} as const satisfies Readonly<Record<string, string>>;

export type Reason = keyof typeof REASONS;

/** The log, or a member of another release, may name a reason that this release lacks. */
export function isReason(reason: string): reason is Reason {
  return Object.hasOwn(REASONS, reason);
}
