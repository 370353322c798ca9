import type { StandbyToBe } from "./adopt/existing-data.ts";
import { trusted } from "./host-call.ts";
import {
  ancestors,
  clusterId,
  defaulted,
  epoch,
  flag,
  isTrue,
  kindAndValue,
  listOf,
  lsn,
  nullable,
  object,
  oneOf,
  optional,
  parameters,
  position,
  type Reader,
  text,
  texts,
  timelineId,
  unread,
  upstream,
  whole,
} from "./messages/fields.ts";
import { message, type RequestIn } from "./messages/message.ts";
import { managedSettings } from "./messages/settings-fields.ts";
import type { BackupToClone } from "./replication/backup-clone.ts";
import type { InitdbOptions } from "./state.ts";

const HOUR_MS = 3_600_000;
/** How long a member waits for a stop that the supervisor itself ends when it stands still. */
export const ADVANCING_MS = 24 * HOUR_MS;
const RESTART = { epoch, withinMs: whole, whileAdvancing: flag, needsLease: isTrue, fromLsn: optional(lsn) };

/** `lasting`: later forks never push this one out. `whole`: the same, and the request is refused if its first WAL is gone. */
export type ForkCare = "lasting" | "whole";

/** Unlike `flag`, it lets the sender say `false`. */
const mayBeTrue: Reader<boolean | undefined> = flag;
const forkCare = optional(oneOf<ForkCare>(["lasting", "whole"]));
const timelines = listOf(object({ timeline: timelineId, epoch }));

const PROMOTION = { needsLease: isTrue, takenTimeline: optional(timelineId) };

const initdbOptions: Reader<InitdbOptions> = object({
  encoding: text,
  locale: text,
  walSegmentMb: optional(whole),
  parameters: optional(parameters),
});

const standbyToBe: Reader<StandbyToBe> = object({
  systemIdentifier: text,
  epoch,
  timelines,
  timeline: timelineId,
  ancestors,
  source: upstream,
  staleSlots: optional(texts),
});

const backupToClone: Reader<BackupToClone> = object({
  name: text,
  bytes: whole,
  source: kindAndValue(["directory", "command"]),
  systemIdentifier: text,
  restoreCommand: text,
  timeline: timelineId,
  ancestors,
  timelineMark: optional(text),
  parameters,
});

/**
 * What can be done to one member's PostgreSQL: decided in `decision/`, carried out by the supervisor.
 *
 * Each is idempotent; each that could give PostgreSQL a role carries the epoch, and one older than the newest seen (kept on
 * disk) is refused with `stale-epoch`. Each that lets WAL of a reign in carries the reign's `timelines` too, which are kept
 * in the fencing state (`cluster/failover/timelines.ts`).
 */
export const MACHINE_MESSAGES = {
  /** Refused (`not-empty`) unless the data directory is absent or empty. Data checksums are on. */
  initdb: message({ request: { clusterId, options: initdbOptions }, deadlineMs: HOUR_MS, lane: "queue" }),
  /** Makes the data of a PostgreSQL that ran here before the cluster's, and stops that server. Refused where it cannot be one. */
  "take-over": message({
    request: {
      clusterId,
      /** The parameters that the spec has for the whole cluster. */
      inSpec: defaulted(texts, []),
      /** It follows the primary of a reign as it is. Absent: it becomes the first primary. */
      asStandby: optional(standbyToBe),
    },
    deadlineMs: HOUR_MS,
    lane: "queue",
  }),
  /**
   * `pg_basebackup` from `source`. Refused (`not-empty`) where data stands, unless `replace` says why it may go (F7): then
   * the copy is made beside it, the old directory is moved aside and kept until the new one streams (`discard-aside`). A standby that
   * runs there is ended once the copy is known to begin. (A supervisor of an older release refuses (`running`) until it was stopped.)
   */
  clone: message({
    request: {
      clusterId,
      epoch,
      timelines,
      source: upstream,
      replace: nullable(text),
      /**
       * Without room for both, what stands there may be removed before the copy is made: no rule of the reign names this member, so
       * nothing that was acknowledged rests on it.
       */
      mayRemoveFirst: mayBeTrue,
      /** The WAL from here on is copied aside first, as for a rewind. Absent: none is. */
      fork: optional(position),
      forkCare,
      /** The directory that the Raft log has noted for this member: the copy takes its place. Absent: none. */
      formerDataId: optional(text),
      /** The copy is of this major, and the present data of another. Refused (`program-failed`) unless it starts with `newParameters`. */
      newMajor: optional(whole),
      newParameters: optional(parameters),
      /** The directory of that major's archive, which is made. Absent: the archive stays. */
      newArchive: optional(text),
      /** In bytes a second. Absent: as fast as it can. */
      rateMax: optional(whole),
      /**
       * The copy is this backup with the archive's WAL, and only the rest comes from `source`, the primary. Refused (`program-failed`) if
       * it is of no use. Absent: all comes from `source`.
       */
      backup: optional(backupToClone),
      /** For people: why there is no `backup`, although one is wanted. */
      whyNoBackup: unread<string>,
    },
    deadlineMs: 24 * HOUR_MS,
    lane: "queue",
  }),
  /**
   * Copies the WAL from `forkLsn` on aside, then `pg_rewind`. PostgreSQL must be stopped. On failure the directory is
   * marked: a look says `needsClone`, and only a clone with `replace` mends it.
   */
  rewind: message({
    request: { epoch, timelines, source: upstream, forkTimeline: timelineId, forkLsn: lsn, forkCare },
    deadlineMs: HOUR_MS,
    lane: "queue",
  }),
  /**
   * Brings WAL of this reign's history, which the primary no longer has, from the archive: from the first segment that the member lacks
   * to the first that the primary has. Then a standby that runs is stopped, and the files are put in place. Refused (`pledged`) after a
   * pledge; any other refusal means that only a clone helps.
   */
  "fetch-wal": message({
    request: { epoch, restoreCommand: text, timeline: timelineId, ancestors, fromLsn: lsn, toLsn: lsn },
    deadlineMs: 24 * HOUR_MS,
    lane: "queue",
  }),
  /**
   * Writes our configuration aside, syncs, renames. Refused (`pledged`) if it would receive under a pledged epoch. With `needsLease` a
   * primary is to acknowledge alone from now on: refused (`no-lease`) unless a lease of this epoch stands.
   *
   * `reloads` and `promotes` are the requests that come next, which saves a failover their ways. The answer has `wentOn` if they are done, too:
   * releases before 0.5.0 ignore them. `fork` is where this epoch's history leaves the standby's timeline: a torn record there is ended
   * before the standby follows. Releases before 0.6.0 ignore it.
   */
  configure: message({
    request: {
      epoch,
      timelines,
      settings: managedSettings,
      needsLease: mayBeTrue,
      reloads: flag,
      promotes: optional(object(PROMOTION)),
      fork: optional(position),
    },
    answer: trusted<{ readonly wentOn?: true }>,
    deadlineMs: 10_000,
  }),
  /** Starts the postmaster, as a standby. Resolves once the process runs, not when it is ready. */
  start: message({ request: { epoch, dropsLogicalSlots: flag }, deadlineMs: 10_000, lane: "queue" }),
  /**
   * Ends the primary of `epoch` cleanly and starts it again as the primary of that very reign. Refused, and left to be a
   * standby that waits to be appointed, where it did not end cleanly in `withinMs`, or its reign was pledged away meanwhile.
   * `whileAdvancing`: as of a stop. With `fromLsn` it has ended already, and is started only if that is its shutdown checkpoint.
   */
  "restart-in-place": message({
    request: RESTART,
    deadlineMs: ({ whileAdvancing }) => (whileAdvancing ? ADVANCING_MS : 60_000),
    lane: "queue",
  }),
  reload: message({ deadlineMs: 10_000 }),
  /**
   * `promote` file + SIGUSR1. Resolves once signalled. With `needsLease` it is refused (`no-lease`) unless a lease of this epoch stands.
   * The new timeline gets a higher number than `takenTimeline`; without that, the next.
   */
  promote: message({
    request: { epoch, timelines, ...PROMOTION },
    deadlineMs: 10_000,
  }),
  /** PostgreSQL may reign under `epoch` without a lease from now on: commits are guarded by standbys again. */
  "release-lease": message({ request: { epoch }, deadlineMs: 10_000 }),
  /**
   * Pledges, durably and before answering, to receive no WAL under `epoch` or an older one: writes the pledge, takes
   * the upstream's key and address away, reloads, ends the WAL receiver.
   */
  pledge: message({ request: { epoch }, deadlineMs: 10_000 }),
  /** Writes the history files of this epoch's primary that are missing. Releases before 0.6.0 never report that any is. */
  "write-history": message({ request: { epoch, timeline: timelineId, ancestors }, deadlineMs: 10_000 }),
  /** The new data directory streams: what was kept aside may go. */
  "discard-aside": message({ deadlineMs: 10_000, lane: "queue" }),
};

export type MachineRequest = RequestIn<typeof MACHINE_MESSAGES, keyof typeof MACHINE_MESSAGES>;
