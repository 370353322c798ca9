import type { Reason } from "./reasons.ts";

/** What an operator can do about each hold: every hold has a way out (F10). */
export const WAYS_OUT: Partial<Readonly<Record<Reason, string>>> = {
  "not-initialized": "Run 'guacamole init'.",
  initializing: "It continues by itself; 'guacamole operation list' shows the progress.",
  "promotion-under-way": "It continues by itself. A promotion that makes no progress is given up after 30 s.",
  "primary-started-again":
    "It continues by itself, or is given up after 30 s without progress; then a failover may follow.",
  "primary-shutting-down":
    "It continues by itself, or is ended by force: after 30 s without progress, or at the deadline of its host's shutdown.",
  "primary-ended": "It starts again with its host, or after 'guacamole shutdown --cancel' there.",
  "primary-awaited":
    "Start that member. Otherwise a failover follows, which empties unlogged tables; 'guacamole pause --reason TEXT' holds it.",
  "resume-comparing": "It continues by itself, within a minute.",
  "primary-resuming":
    "It continues by itself. If PostgreSQL does not start, mend what its member reports; a standby that can take over does.",
  "restart-waiting":
    "It continues by itself, or is given up after its timeout. 'guacamole operation pause ID' or 'guacamole operation cancel ID' stops it.",
  "restart-pricing": "It continues within seconds.",
  "restart-under-way": "It continues by itself.",
  "stop-waiting":
    "It continues within seconds, or is given up. 'guacamole member start NAME' cancels the stop.",
  "source-away":
    "Check the source, and the way to it. If it is lost, 'guacamole site promote' says what would be lost, and gives this site a primary.",
  "source-set-back":
    "If this site has the right data, 'guacamole site promote' gives it a primary. Otherwise 'guacamole site set --anew' copies the source again.",
  "head-connecting": "It continues by itself; 'guacamole status' shows what that member waits for.",
  "site-ceded":
    "Restore the connection to the other site: the rest happens by itself. If that site is lost, or you are sure that it accepts no writes, 'guacamole site promote' goes on here.",
  "major-upgrading": "It continues by itself. 'guacamole operation cancel ID' goes back to the old major.",
  "major-relinking": "It continues by itself. 'guacamole operation cancel ID' goes back to the old major.",
  "site-way-back":
    "'guacamole postgres finish' on the other site ends that, and this one copies anew. So does the end of its time.",
  "major-copying": "It continues by itself; 'guacamole status' shows what that member waits for.",
  "major-switching": "It continues within ten seconds.",
  "major-undoing": "It continues within ten seconds.",
  "major-ending":
    "Start guacamole on the primary's host, or on its standbys' hosts. 'guacamole operation cancel ID' goes on with the new major.",
  "offer-awaiting-wal": "It is decided within three seconds.",
  "promotion-waiting":
    "Start the missing members. If they are lost, 'guacamole site promote' says what would be lost without them.",
  "primary-silent": "It is decided in less than a second.",
  "primary-silent-but-streaming":
    "Start guacamole on the primary's host: 'journalctl -u guacamole' says there why it does not answer. PostgreSQL works meanwhile. Only if guacamole cannot start, replace the primary by hand: 'guacamole failover'.",
  "primary-outlives-lease":
    "Stop the old primary on its host: start guacamole there (it stops PostgreSQL), run 'pg_ctl -m immediate stop', or switch the host off. Then another member takes over by itself. Before that, two primaries would accept writes.",
  "primary-not-answering":
    "Check the primary's host. If the supervisor hangs, kill it: the member starts another one, and PostgreSQL keeps running. 'guacamole failover' replaces the primary by hand.",
  "postmaster-frozen":
    "Repair a standby that can take over: 'guacamole status' shows what each one waits for.",
  "not-taking-connections":
    "Repair a standby that can take over, or the primary: its log says why it refuses.",
  "successor-unfit": "It continues by itself within five seconds, if need be with that member.",
  "writes-stalled": "Repair a standby that can take over, or the disk with the primary's WAL.",
  "disk-stalled": "Repair the disk. Once PostgreSQL stops working, a standby takes over if one can.",
  "disk-full": "Free space on the disk, or repair a standby whose disk has space.",
  "commits-stalled": "Repair the network between the primary and its standbys.",
  "replay-awaited":
    "It continues by itself: guacamole ends a pause or a query that holds up the replay ('guacamole events'). Any other standby that you start helps, too.",
  "most-members-silent": "Check the network of the Raft leader ('guacamole consensus').",
  "majority-lost":
    "Start members until more than half of the voters run: the rest happens by itself. If they are lost for good, 'guacamole recover force-new-group' continues from one that is left.",
  paused: "'guacamole resume' ends the pause. 'guacamole failover' works during it.",
  "crash-loop":
    "Find out why each primary crashes: see the last lines of its log. The next attempt comes by itself; 'guacamole failover' starts it now.",
  "restored-data-missing":
    "Start the member that has the restored data; if 'guacamole status' calls that data unknown, run 'guacamole restore adopt NAME' again. If it is lost for good, restore on another member: 'guacamole restore begin --member NAME', with the same target. Or 'guacamole failover --accept-loss' goes back to the data from before the restore.",
  "waiting-for-pledges":
    "Start one of the missing members; its supervisor is enough. If 'guacamole status' finds other data on one, put the right data back. If they are lost for good, 'guacamole failover --accept-loss' shows which commits would be lost, and continues without them.",
  "successor-checking-wal": "It continues by itself when the standby has replayed that WAL.",
  "confirmed-wal-damaged":
    "Start the old primary, which has those commits. If it is lost for good or cannot start, 'guacamole failover --accept-loss' shows which commits would be lost, and continues without them.",
  "standbys-recovering": "It continues by itself when they have, or after a minute.",
  "switchover-undoing":
    "It continues by itself when the old primary has replayed its WAL. If it never does, 'guacamole failover --accept-loss' shows which commits would be lost, and continues without them.",
  "waiting-for-lease": "Start members until more than half of them run: only they can grant a lease.",
  "waiting-for-lease-end": "It continues by itself when the lease expires.",
  "primary-restarting": "It continues by itself: the primary comes back, or another one is appointed.",
  "standbys-pledging": "It continues by itself in a moment.",
  "standbys-not-eligible":
    "Start a member that is missing. If none will come back, allow a failover to this one: 'guacamole member set NAME --failover yes'. If it replays with a delay, end that: 'guacamole topology set --apply-delay NAME=0'.",
  "most-advanced-not-eligible":
    "Allow its failover: 'guacamole member set NAME --failover yes'. If it replays with a delay, end that: 'guacamole topology set --apply-delay NAME=0'.",
  "successor-diverged": "Start the old primary, or accept the loss: 'guacamole failover --accept-loss'.",
  "successor-too-far-behind":
    "Start the old primary, raise the limit ('guacamole topology set --max-lag'), or accept the loss: 'guacamole failover --accept-loss'.",
  "switchover-stopping":
    "It continues by itself, also without a checkpoint that stands still. 'guacamole operation cancel ID' cancels it.",
  "switchover-due":
    "It begins when that has passed, or is given up within five minutes. 'guacamole switchover --cancel' cancels it.",
  "switchover-asking": "It continues when the hook before-switchover has ended.",
  "cohort-settling": "It continues when enough standbys have every commit.",
  "quorum-lost":
    "Start a standby, or let commits continue with fewer copies: 'guacamole topology set --on-quorum-loss degrade'.",
  "removal-would-block":
    "Start another standby first, or require fewer: 'guacamole topology set --synchronous-standbys'.",
  "reign-abandoned": "'guacamole recover force-new-group --make-primary' makes this member the primary.",
};

const NOBODY_TO_OFFER =
  "Start one of the missing members, with its data. No other member can take over now, not even with a loss: 'guacamole status' shows what each one waits for. If no member with its own data is left, only a backup helps, or data that it names for 'guacamole restore adopt NAME'.";

/** @param hasOffer some member could be appointed with a loss. Otherwise the command for that is refused, so it is not named (F10). */
export function wayOutOf(reason: Reason, hasOffer: boolean): string | null {
  return reason === "waiting-for-pledges" && !hasOffer ? NOBODY_TO_OFFER : (WAYS_OUT[reason] ?? null);
}
