import { expect, test } from "bun:test";
import type { TimelineId } from "../../../../src/base/ids.ts";
import type { Lsn } from "../../../../src/base/lsn.ts";
import { type StandbyData, whyDataCannotFollowPrimary } from "../../../../src/cluster/adopt/existing-data.ts";
import { wording } from "../../../support/wording/wording.ts";

const timeline = (number: number) => number as TimelineId;
const lsn = (at: number) => at as Lsn;

/** It was promoted twice: at 100 and at 200. */
const PRIMARY = {
  systemIdentifier: "7",
  timeline: timeline(3),
  ancestors: [
    { timeline: timeline(1), endLsn: lsn(100) },
    { timeline: timeline(2), endLsn: lsn(200) },
  ],
};

const FOLLOWER: StandbyData = {
  systemIdentifier: "7",
  checkpoint: { timeline: timeline(3), lsn: lsn(250) },
  beganAt: lsn(200),
  newestTimeline: timeline(3),
  isPrimary: false,
  ancestors: PRIMARY.ancestors,
  redoLsn: lsn(240),
  isBackup: false,
  isToRecover: false,
  marker: null,
  pages: [],
  consistentAt: { timeline: timeline(3), lsn: lsn(260) },
  continuesAfter: () => false,
};

/** It has not heard of the second promotion yet. */
const BEHIND: Partial<StandbyData> = {
  checkpoint: { timeline: timeline(2), lsn: lsn(150) },
  newestTimeline: timeline(2),
  ancestors: PRIMARY.ancestors.slice(0, 1),
  consistentAt: { timeline: timeline(2), lsn: lsn(190) },
};

test.each<readonly [string, Partial<StandbyData>, string | null]>([
  ["follows the primary", {}, null],
  ["is on the timeline before", BEHIND, null],
  [
    "has WAL beyond the point at which the primary left that",
    { ...BEHIND, continuesAfter: () => true },
    wording("it-has-wal-after"),
  ],
  [
    "has files from beyond that point",
    { ...BEHIND, consistentAt: { timeline: timeline(2), lsn: lsn(201) } },
    wording("it-has-wal-after"),
  ],
  ["is of another server", { systemIdentifier: "8" }, wording("it-is-data-of-another")],
  ["was a primary", { isPrimary: true }, wording("it-was-primary-itself")],
  ["is a backup", { isBackup: true }, wording("it-is-backup")],
  [
    "left a timeline elsewhere",
    { ancestors: [{ timeline: timeline(1), endLsn: lsn(90) }] },
    wording("it-left-timeline-elsewhere", "1"),
  ],
  [
    "is on a timeline of its own",
    { ...BEHIND, newestTimeline: timeline(4) },
    wording("it-is-on-timeline", "4"),
  ],
])("a standby that %s", (_title, over, why) => {
  const found = whyDataCannotFollowPrimary({ ...FOLLOWER, ...over }, PRIMARY);
  if (why === null) expect(found).toBeNull();
  else expect(found).toStartWith(why);
});
