/**
 * Declares the requests with which a member has its supervisor change the local PostgreSQL. References such
 * as F7 name the invariants in `roadmap/0002-failover.md`.
 */
import type { EpochToFollow } from "./adopt/existing-data.ts";
import { parseUnchecked } from "./host-call.ts";
import {
  ancestors,
  clusterId,
  defaulted,
  epoch,
  flag,
  ignoredBySupervisor,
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
  upstream,
  wholeNumber,
} from "./messages/fields.ts";
import { message, type RequestIn } from "./messages/message.ts";
import { managedSettings } from "./messages/settings-fields.ts";
import type { BackupToClone } from "./replication/backup-clone.ts";
import type { InitdbOptions } from "./state.ts";

const HOUR_MS = 3_600_000;
/**
 * How long a member waits for a shutdown that may continue while it makes progress. The limit can be this
 * long because the supervisor itself aborts a shutdown that makes no progress.
 */
export const PROGRESSING_STOP_MS_MAX = 24 * HOUR_MS;
const RESTART_FIELDS = {
  epoch,
  withinMs: wholeNumber,
  whileAdvancing: flag,
  needsLease: isTrue,
  fromLsn: optional(lsn),
};

/**
 * How carefully the saved copy of diverged WAL is protected. With `lasting`, the copy is never removed to
 * make way for later ones. `whole` means the same, and the request is also refused if the beginning of the
 * diverged WAL has already been removed.
 */
export type DivergedWalProtection = "lasting" | "whole";

/** Reads a field as `flag` does, but its type lets the sender pass `false`. */
const booleanFlag: Reader<boolean | undefined> = flag;
const divergedWalProtection = optional(oneOf<DivergedWalProtection>(["lasting", "whole"]));
const timelines = listOf(object({ timeline: timelineId, epoch }));

const PROMOTION_FIELDS = { needsLease: isTrue, takenTimeline: optional(timelineId) };

/** The setting `[postgres] wal-disk`, which the link to the supervisor adds to each request for new data. */
export const WAL_DISK_FIELD = { walDisk: optional(text) };

const initdbOptions: Reader<InitdbOptions> = object({
  encoding: text,
  locale: text,
  walSegmentMb: optional(wholeNumber),
  parameters: optional(parameters),
});

const adoptedStandby: Reader<EpochToFollow> = object({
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
  bytes: wholeNumber,
  source: kindAndValue(["directory", "command"]),
  systemIdentifier: text,
  restoreCommand: text,
  timeline: timelineId,
  ancestors,
  timelineMark: optional(text),
  parameters,
});

/**
 * The actions on one member's PostgreSQL. The code in `decision/` chooses them, and the supervisor carries
 * them out.
 *
 * Every action is idempotent. An action that could give PostgreSQL a role carries the epoch, which numbers
 * one primary's term of office. The supervisor stores the newest epoch that it has seen on disk, and refuses
 * older ones with `stale-epoch`. An action that lets in WAL of an epoch also carries that epoch's
 * `timelines`, which the supervisor stores in the fencing state (`cluster/safety/timelines.ts`).
 */
export const MACHINE_MESSAGES = {
  /**
   * Runs `initdb`, with data checksums enabled. The request is refused (`not-empty`) unless the data
   * directory is absent or empty.
   */
  initdb: message({
    request: { clusterId, options: initdbOptions, ...WAL_DISK_FIELD },
    deadlineMs: HOUR_MS,
    lane: "queue",
  }),
  /**
   * Adopts the data of a PostgreSQL that already ran on this host, and stops that server. The request is
   * refused if the data cannot become the cluster's.
   */
  "take-over": message({
    request: {
      clusterId,
      /** The names of the parameters that the spec sets for the whole cluster. */
      inSpec: defaulted(texts, []),
      /**
       * If set, the server becomes a standby of this epoch's primary with its existing data. If absent, the
       * server becomes the first primary.
       */
      asStandby: optional(adoptedStandby),
    },
    deadlineMs: HOUR_MS,
    lane: "queue",
  }),
  /**
   * Runs `pg_basebackup` from `source`. If the data directory has data, the request is refused (`not-empty`)
   * unless `replace` gives the reason why that data may be discarded (invariant F7).
   *
   * With `replace`, the copy is made next to the old directory. The old directory is then moved aside, and
   * retained until the new one streams (`discard-aside`). A standby that runs on the old data is stopped once
   * the copy is known to start.
   */
  clone: message({
    request: {
      clusterId,
      epoch,
      timelines,
      source: upstream,
      replace: nullable(text),
      ...WAL_DISK_FIELD,
      /**
       * If true, the old data may be removed before the copy is made when the disk has no space for both.
       * That is safe because the member is in none of the epoch's sets of synchronous standbys, so no
       * acknowledged commit depends on its data.
       */
      mayRemoveFirst: booleanFlag,
      /** If set, the diverged WAL from this position on is saved first, as before a rewind. */
      fork: optional(position),
      forkCare: divergedWalProtection,
      /**
       * The id of the data directory that the Raft log has recorded for this member, and that the copy
       * replaces. Absent if none is recorded.
       */
      formerDataId: optional(text),
      /**
       * The major version of the copy, if the present data has another one. The request is refused
       * (`program-failed`) unless that major version can start with `newParameters`.
       */
      newMajor: optional(wholeNumber),
      newParameters: optional(parameters),
      /**
       * The WAL archive directory to create for the new major version. If absent, the archive does not
       * change.
       */
      newArchive: optional(text),
      /** The maximum transfer rate in bytes per second. If absent, the rate is unlimited. */
      rateMax: optional(wholeNumber),
      /**
       * If set, the copy is restored from this backup and the archived WAL, and only the remaining WAL comes
       * from `source`, which is the primary. The request is refused (`program-failed`) if the backup is
       * unusable. If absent, everything is copied from `source`.
       */
      backup: optional(backupToClone),
      /** A text for people that explains why `backup` is absent although a clone from a backup was wanted. */
      whyNoBackup: ignoredBySupervisor<string>,
    },
    deadlineMs: 24 * HOUR_MS,
    lane: "queue",
  }),
  /**
   * Saves the diverged WAL from `forkLsn` on, and then runs `pg_rewind`. PostgreSQL must be stopped. After a
   * failure the supervisor reports `needsClone` for the data directory, and only a clone with `replace`
   * repairs it.
   */
  rewind: message({
    request: {
      epoch,
      timelines,
      source: upstream,
      forkTimeline: timelineId,
      forkLsn: lsn,
      forkCare: divergedWalProtection,
    },
    deadlineMs: 24 * HOUR_MS,
    lane: "queue",
  }),
  /**
   * Fetches WAL of this epoch's history from the archive, because the primary has removed it. The range goes
   * from the first segment that the member lacks to the first segment that the primary has. Then the
   * supervisor stops the standby if it runs, and installs the files. After a pledge the request is refused
   * with `pledged`. Any other refusal means that only a clone helps.
   */
  "fetch-wal": message({
    request: { epoch, restoreCommand: text, timeline: timelineId, ancestors, fromLsn: lsn, toLsn: lsn },
    deadlineMs: 24 * HOUR_MS,
    lane: "queue",
  }),
  /**
   * Writes guacamole's configuration files to temporary names, syncs them and renames them. The request is
   * refused (`pledged`) if the settings would make PostgreSQL receive WAL of a pledged epoch. `needsLease`
   * means that a primary is to acknowledge commits without standbys from now on, so the request is refused
   * (`no-lease`) unless the supervisor holds a valid lease for this epoch.
   *
   * `reloads` and `promotes` bundle the `reload` and `promote` requests that would follow, which saves round
   * trips during a failover. The answer has `wentOn` if the supervisor has carried them out too.
   *
   * `fork` is the position at which this epoch's history leaves the standby's timeline. The supervisor
   * terminates a torn WAL record there before the standby follows the new primary.
   */
  configure: message({
    request: {
      epoch,
      timelines,
      settings: managedSettings,
      needsLease: booleanFlag,
      reloads: flag,
      promotes: optional(object(PROMOTION_FIELDS)),
      fork: optional(position),
    },
    answer: parseUnchecked<{ readonly wentOn?: true }>,
    deadlineMs: 10_000,
  }),
  /**
   * Starts PostgreSQL as a standby. The answer comes once the postmaster process runs, which may be before
   * the server is ready.
   */
  start: message({ request: { epoch, dropsLogicalSlots: flag }, deadlineMs: 10_000, lane: "queue" }),
  /**
   * Shuts down the primary of `epoch` cleanly, and starts it again as the primary of the same epoch. The
   * request is refused if the server does not shut down cleanly within `withinMs`, or if the supervisor
   * pledges for the epoch meanwhile. The server can then only start as a standby, and wait to be appointed.
   *
   * With `whileAdvancing`, `withinMs` counts from the shutdown's last progress, as for a stop. With
   * `fromLsn`, the server has already shut down, and is started only if `fromLsn` is its shutdown checkpoint.
   */
  "restart-in-place": message({
    request: RESTART_FIELDS,
    deadlineMs: ({ whileAdvancing }) => (whileAdvancing ? PROGRESSING_STOP_MS_MAX : 60_000),
    lane: "queue",
  }),
  reload: message({ deadlineMs: 10_000 }),
  /**
   * Promotes the standby by creating the `promote` file and sending SIGUSR1, and answers once the signal is
   * sent. With `needsLease`, the request is refused (`no-lease`) unless the supervisor holds a valid lease
   * for this epoch. The new timeline gets a number above `takenTimeline`, or the next number if that field is
   * absent.
   */
  promote: message({
    request: { epoch, timelines, ...PROMOTION_FIELDS },
    deadlineMs: 10_000,
  }),
  /**
   * Lets PostgreSQL run as the primary of `epoch` without a lease from now on, because synchronous standbys
   * protect its commits again.
   */
  "release-lease": message({ request: { epoch }, deadlineMs: 10_000 }),
  /**
   * Pledges to receive no more WAL of `epoch` or an older epoch. The pledge is durable before the supervisor
   * answers. The supervisor writes the pledge, removes the key and the address for the upstream, reloads
   * PostgreSQL, and terminates the WAL receiver.
   */
  pledge: message({ request: { epoch }, deadlineMs: 10_000 }),
  /** Writes the timeline history files that this epoch's primary is missing. */
  "write-history": message({ request: { epoch, timeline: timelineId, ancestors }, deadlineMs: 10_000 }),
  /**
   * Deletes the old data directory that a clone has moved aside. The member requests this once the new data
   * directory streams.
   */
  "discard-aside": message({ deadlineMs: 10_000, lane: "queue" }),
};

export type MachineRequest = RequestIn<typeof MACHINE_MESSAGES, keyof typeof MACHINE_MESSAGES>;
