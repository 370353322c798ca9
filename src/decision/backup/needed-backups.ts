/** Which of a cluster's backups a retention needs, and why. */

import type { Lsn } from "../../base/lsn.ts";
import { timelineOfWal } from "../../cluster/backup/archive.ts";
import { type Backup, setsOf } from "../../cluster/backup/backup.ts";
import type { Retention } from "../../cluster/backup/backups-spec.ts";
import type { KeepReason } from "../../cluster/backup/expiry.ts";
import { isOnHistory } from "../../cluster/backup/histories.ts";
import type { Lineage, ReplacedHistory } from "../../cluster/state.ts";

export interface NeedView {
  readonly retention: Retention;
  /** Oldest first. */
  readonly backups: readonly Backup[];
  readonly history: Lineage;
  readonly replaced: readonly ReplacedHistory[];
  /** Whether a backup of the present history may take the place of older ones. */
  readonly isSound: (backup: Backup) => boolean;
  readonly nowMs: number;
}

export interface Needs {
  /** By name. */
  readonly reasons: ReadonlyMap<string, KeepReason>;
  /** These backups alone fulfil the retention. Otherwise older ones may be needed that nobody sees now, and so may all WAL. */
  readonly isFulfilled: boolean;
}

export function neededBackups(view: NeedView): Needs {
  const { retention, backups, history, replaced, isSound, nowMs } = view;
  const reasons = new Map<string, KeepReason>();
  const keep = (reason: KeepReason, kept: readonly Backup[]) => {
    for (const { name } of kept) if (!reasons.has(name)) reasons.set(name, reason);
  };
  const present = backups.filter((each) => isOn(each, history));
  let isCovered = true;
  if (retention.windowMs !== undefined) {
    const startMs = nowMs - retention.windowMs;
    const coverAt = present.findLastIndex((each) => each.endedAtMs <= startMs && isSound(each));
    // Nobody checks the WAL of a replaced history, so none of its backups takes the place of another.
    const reaching = replaced.filter(({ untilMs }) => untilMs > startMs);
    isCovered = coverAt >= 0 && reaching.length === 0;
    keep(
      "window",
      backups.filter(({ endedAtMs }) => endedAtMs > startMs),
    );
    keep("cover", present.slice(Math.max(0, coverAt)));
    keep(
      "replaced-history",
      backups.filter((each) => reaching.some((old) => isOn(each, old))),
    );
  }
  const wanted = retention.fullBackups ?? 1;
  const counted = present.filter((each) => isFull(each) && isSound(each)).slice(-wanted);
  const [oldest] = counted.length === wanted ? counted : [];
  keep(retention.fullBackups === undefined ? "newest" : "count", counted);
  keep("newest", backups.slice(oldest === undefined ? 0 : backups.indexOf(oldest)).filter(isFull));
  for (const set of setsOf(backups)) if (set.some(({ name }) => reasons.has(name))) keep("chain", set);
  return { reasons, isFulfilled: isCovered && oldest !== undefined };
}

/** Whether it builds on no other backup. */
export function isFull({ type = "full" }: Backup): boolean {
  return type === "full";
}

/** As a restore judges it (`chooseBackup`). */
function isOn({ end, startWal }: Backup, history: Lineage): boolean {
  return isOnHistory(end ?? { timeline: timelineOfWal(startWal), lsn: 0 as Lsn }, history);
}
