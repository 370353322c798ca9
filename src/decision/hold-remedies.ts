import type { Reason } from "./reasons.ts";

/**
 * What an operator can do about each hold. Every hold has a remedy (invariant F10 in
 * `roadmap/0002-failover.md`).
 */
export const HOLD_REMEDIES: Partial<Readonly<Record<Reason, string>>> = {
  "not-initialized": "Run 'guacamole init'.",
  initializing: "Wait; 'guacamole operation list' shows the progress.",
  "promotion-under-way": "Wait. A promotion that makes no progress for 30 s is abandoned.",
  "primary-started-again": "Wait. After 30 s without progress the restart fails, and a failover may follow.",
  "primary-shutting-down":
    "Wait. The shutdown is forced after 30 s without progress, or at the deadline of the host's shutdown.",
  "primary-ended": "Start the primary's host. If it is still up, run 'guacamole shutdown --cancel' there.",
  "primary-awaited":
    "Start the former primary. Otherwise a failover follows, which empties unlogged tables; 'guacamole pause --reason TEXT' prevents that.",
  "resume-comparing":
    "Start the named standbys if they are off. One that runs takes a minute at most. If one is lost for good, 'guacamole failover' goes on, which loses commits only if the primary's volume was restored from a snapshot.",
  "primary-resuming":
    "Wait. If PostgreSQL does not start, fix the cause that 'guacamole status' shows; a standby is promoted if one can take over.",
  "restart-waiting":
    "Wait: the restart continues, or fails after its timeout. 'guacamole operation pause ID' or 'guacamole operation cancel ID' stops it.",
  "restart-pricing": "Wait a few seconds.",
  "restart-under-way": "Wait until the member has restarted.",
  "stop-waiting": "Wait briefly: the stop continues, or fails. 'guacamole member start NAME' cancels it.",
  "source-away":
    "Check the source and the network to it. If the source is lost, 'guacamole site promote' shows the possible data loss, and promotes this site.",
  "source-set-back":
    "If this site has the right data, promote it with 'guacamole site promote'. Otherwise 'guacamole site set --anew' clones the source again.",
  "head-connecting": "'guacamole status' shows what the standby leader is waiting for. It keeps trying.",
  "site-ceded":
    "Restore the connection to the other site; the site switchover then ends automatically. If that site is lost, or you are sure that it accepts no writes, 'guacamole site promote' resumes writes here.",
  "major-upgrading": "Wait, or return to the old version with 'guacamole operation cancel ID'.",
  "major-relinking": "Wait, or return to the old version with 'guacamole operation cancel ID'.",
  "site-way-back":
    "Wait until the rollback window ends, or end it with 'guacamole postgres finish' on the primary site. This site is then cloned again.",
  "major-copying": "Wait; 'guacamole status' shows the state of the member that is cloning.",
  "major-switching": "Wait: the Raft leader continues after 10 s at most.",
  "major-undoing": "Wait: the Raft leader continues after 10 s at most.",
  "major-ending":
    "Start guacamole on the primary's host, or on its standbys' hosts. 'guacamole operation cancel ID' keeps the new version.",
  "offer-awaiting-wal": "Wait: this takes 3 s at most.",
  "promotion-waiting":
    "Start the missing members. If they are lost, 'guacamole site promote' shows the possible data loss without them.",
  "primary-silent":
    "Check the primary's host, and the network to it. A failover is decided once the heartbeat timeout has passed ('guacamole topology show'); soon after another failover, that timeout is doubled.",
  "primary-silent-but-streaming":
    "Start guacamole on the primary's host; 'journalctl -u guacamole' there shows why it is not responding. If it runs, check the network between that host and the Raft leader, also with large packets (MTU). Only if commits hang, or guacamole cannot start, replace the primary with 'guacamole failover'.",
  "primary-outlives-lease":
    "Stop the old primary on its host: start guacamole there (it stops PostgreSQL), run 'pg_ctl -m immediate stop', or switch the host off. The failover then continues automatically. Until then, a promotion would leave two primaries accepting writes.",
  "primary-not-answering":
    "Check the primary's host. If the process 'guacamole supervise' hangs there, kill it: guacamole starts a new one, and PostgreSQL keeps running. 'guacamole failover' replaces the primary.",
  "postmaster-frozen":
    "Resume the postmaster ('kill -CONT PID'), or repair a standby so that it can take over: 'guacamole status' shows the state of each.",
  "not-taking-connections":
    "Repair the primary, whose PostgreSQL log shows why it refuses connections, or repair a standby so that it can take over.",
  "successor-unfit": "Wait: after 5 s at most, the best available standby is promoted.",
  "writes-stalled": "Repair the disk with the primary's WAL, or repair a standby so that it can take over.",
  "disk-stalled": "Repair the disk. Once PostgreSQL stops working, a standby takes over if one can.",
  "disk-full": "Free space on the primary's disk, or repair a standby that has space and can take over.",
  "commits-stalled":
    "Read the warnings about the standbys, or else PostgreSQL's log there, to see whether their replay is stuck or their connection fails.",
  "replay-awaited":
    "Wait: guacamole ends any pause or query that blocks the replay ('guacamole events' shows it). Starting another standby also helps.",
  "most-members-silent": "Check the network of the Raft leader ('guacamole consensus').",
  "majority-lost":
    "Start members until more than half of the voters are running and can reach each other; the cluster then recovers automatically. If they are permanently lost, 'guacamole recover force-new-group' continues from a remaining member.",
  paused: "'guacamole resume' turns automatic failover back on. 'guacamole failover' works during the pause.",
  "crash-loop":
    "Find the cause of the crashes in PostgreSQL's log. The next failover follows automatically; 'guacamole failover' starts it now.",
  "restored-data-missing":
    "Start the member that has the restored data; if 'guacamole status' reports that data as unknown, run 'guacamole restore adopt NAME' again. If that member is permanently lost, restore to the same target on another one: 'guacamole restore begin --member NAME'. Or return to the data from before the restore: 'guacamole failover --accept-loss'.",
  "waiting-for-pledges":
    "Start guacamole on one of the missing members; its supervisor is enough. If 'guacamole status' reports unknown data on one, put the right data directory back. If they are permanently lost, 'guacamole failover --accept-loss' shows which commits would be lost, and continues without them.",
  "successor-checking-wal": "Wait until the standby has replayed its WAL.",
  "confirmed-wal-damaged":
    "Start the old primary, which has those commits, or the missing standbys if the damage is its own. If they are permanently lost or cannot start, 'guacamole failover --accept-loss' shows which commits would be lost, and continues without them.",
  "standbys-recovering": "Wait until they have replayed it, for a minute at most.",
  "switchover-undoing":
    "Wait until the old primary has replayed its WAL. If it cannot, 'guacamole failover --accept-loss' shows which commits would be lost, and continues without them.",
  "waiting-for-lease":
    "Start members until more than half of the voters are running: only a Raft majority can grant a lease.",
  "waiting-for-lease-end": "Wait until the lease expires.",
  "primary-restarting": "Wait: the old primary comes back, or a standby is promoted.",
  "standbys-pledging": "Wait a few seconds.",
  "standbys-not-eligible":
    "Start a missing member. If none will come back, allow the remaining standby's promotion: 'guacamole member set NAME --failover yes'. If it is a delayed standby, remove the delay: 'guacamole topology set --apply-delay NAME=0'.",
  "most-advanced-not-eligible":
    "Allow that standby's promotion: 'guacamole member set NAME --failover yes'. If it is a delayed standby, remove the delay: 'guacamole topology set --apply-delay NAME=0'.",
  "successor-diverged": "Start the old primary, or accept the loss: 'guacamole failover --accept-loss'.",
  "successor-too-far-behind":
    "Start the old primary, or accept the loss: 'guacamole failover --accept-loss'.",
  "switchover-stopping":
    "Wait: if the checkpoint stalls, the switchover continues without it. 'guacamole operation cancel ID' cancels the switchover.",
  "switchover-due":
    "Wait: the switchover starts once it is possible, or is cancelled within five minutes. 'guacamole switchover --cancel' cancels it now.",
  "switchover-asking": "Wait until the hook before-switchover has finished.",
  "cohort-settling": "Wait until enough standbys have every commit; 'guacamole status' shows their lag.",
  "quorum-lost":
    "Start a stopped standby, or let a running one connect to the primary: 'guacamole status' shows why each is not streaming. Or let commits continue with fewer copies: 'guacamole topology set --on-quorum-loss degrade'.",
  "removal-would-block":
    "Start another standby first, or require fewer: 'guacamole topology set --synchronous-standbys N'.",
  "reign-abandoned":
    "Run 'guacamole recover force-new-group --make-primary' on the member that is to become the primary.",
};

/** The remedy for `waiting-for-pledges` if no member could be promoted, not even with data loss. */
const NO_CANDIDATE_REMEDY =
  "Start one of the missing members, with its data. No other member can take over now, not even with a loss: 'guacamole status' shows the state of each. If no member with its own data is left, restore a backup, or use a data directory that 'guacamole status' reports as unknown: 'guacamole restore adopt NAME'.";

/**
 * Returns the remedy for a hold, or null if the reason has none.
 * @param hasLossOffer whether some member could be promoted with data loss. If none could, `failover
 * --accept-loss` would be refused, so the remedy must not suggest it (invariant F10).
 */
export function holdRemedyOf(reason: Reason, hasLossOffer: boolean): string | null {
  return reason === "waiting-for-pledges" && !hasLossOffer
    ? NO_CANDIDATE_REMEDY
    : (HOLD_REMEDIES[reason] ?? null);
}
