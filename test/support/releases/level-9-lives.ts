/** Lives with what release 0.7.0 has added to the log, and with each sentence that its rules write into the cluster state. */
import type { ChangeOf } from "../../../src/cluster/applied.ts";
import type { Change } from "../../../src/cluster/command.ts";
import type { KeptData } from "../../../src/cluster/member.ts";
import { DEFAULT_POOLER } from "../../../src/cluster/pooler/pooler-spec.ts";
import { NO_SITE_DECISIONS } from "../../../src/cluster/site/link.ts";
import { DEFAULT_SPEC } from "../../../src/cluster/spec/spec.ts";
import {
  appointed,
  epoch,
  FOR_EVER_MS,
  fenced,
  formed,
  id,
  joined,
  Life,
  member,
  position,
  timeline,
} from "../first-release/life.ts";
import { SERVING } from "../operation-steps.ts";
import { FOUND, LINK, WEST } from "./later-lives.ts";
import { recovered, specAt } from "./level-7-lives.ts";

export function livesOfLevel9(): Readonly<Record<string, Life>> {
  return {
    "kept-data": keptDataLife(),
    "old-primary-end": oldPrimaryEndLife(),
    "unpromoted-successor": unpromotedSuccessorLife(),
    "late-lineage": lateLineageLife(),
    "no-guarantee": noGuaranteeLife(),
    "awaited-rules": awaitedRulesLife(),
    "kept-prepared": keptPreparedLife(),
  };
}

const RAISE: Change = { kind: "raise-feature-level", level: 9 };

/** m1 is the primary of four members. */
function serving(): Life {
  return new Life().leader(...SERVING, RAISE);
}

/** The epoch `previous` ends, and m1 and m2 change places. Each epoch has the timeline with its number. */
function succeeded(
  previous: number,
  lsn: number,
  more: Partial<ChangeOf<"appoint">> = {},
): readonly Change[] {
  const [successor, former] = previous % 2 === 1 ? [2, 1] : [1, 2];
  const appointedAt = more.position ?? position(previous, lsn);
  const timelines = Array.from({ length: appointedAt.timeline }, (_, at) => ({
    timeline: timeline(at + 1),
    epoch: epoch(at + 1),
  }));
  return [
    fenced(previous),
    appointed(successor, previous, [former, 3, 4], { position: appointedAt, timelines, ...more }),
  ];
}

/** @param endLsns where the timelines before that of the epoch `number` end, from the first one on. */
function promotedAfter(number: number, ...endLsns: readonly number[]): Change {
  const ancestors = endLsns.map((lsn, at) => ({ timeline: timeline(at + 1), endLsn: position(1, lsn).lsn }));
  return { kind: "record-lineage", epoch: epoch(number), timeline: timeline(number), ancestors };
}

/** The member has replayed the first timeline up to `lsn`, beyond where the first failover has ended it. */
function kept(number: number, lsn: number, more: Partial<KeptData> = {}): Change {
  const replayed = { ...position(1, lsn), epoch: epoch(1) };
  const data = { dataId: `data of m${number}`, failover: 1, position: replayed, ...more };
  return { kind: "keep-data", memberId: id(number), kept: data };
}

/** A timeline begins too early. Two members have the lost WAL, and one is released for the other. A recovery forgets the survivor's. */
function keptDataLife(): Life {
  return serving()
    .leader(...succeeded(1, 32_768), promotedAfter(2, 30_000))
    .leader(kept(9, 31_000), kept(2, 31_000), kept(3, 31_000, { releasedBy: id(4) }))
    .leader(kept(3, 31_000), kept(4, 32_768), kept(3, 31_000, { releasedBy: id(4) }))
    .leader(kept(3, 31_000), kept(4, 32_768, { releasedBy: id(3) }), kept(3, 31_000, { dataId: "other" }))
    .leader(recovered(4, {}));
}

/** A standby has WAL beyond the end that the old primary has pledged. */
function oldPrimaryEndLife(): Life {
  return serving()
    .leader(...succeeded(1, 20_000, { isOldPrimaryEnd: true }), promotedAfter(2, 20_000))
    .leader(kept(3, 25_000), kept(4, 26_000));
}

/** A successor is lost before its promotion, so the next one may have less WAL. */
function unpromotedSuccessorLife(): Life {
  return serving()
    .leader(...succeeded(1, 20_000), ...succeeded(2, 15_000, { position: position(1, 15_000) }))
    .leader(promotedAfter(3, 15_000), kept(3, 20_000));
}

/** A successor is lost before its short timeline is recorded, which only the next promotion reveals. */
function lateLineageLife(): Life {
  return serving().leader(...succeeded(1, 50_000), ...succeeded(2, 60_000), promotedAfter(3, 40_000, 60_000));
}

/** Timelines begin too early before the level is raised, after an accepted loss, and with asynchronous commits. */
function noGuaranteeLife(): Life {
  const accepted: Change = {
    ...{ kind: "accept-loss", epoch: epoch(2), memberId: id(1) },
    ...{ position: position(2, 65_536), expiresAtMs: FOR_EVER_MS },
  };
  const cohort = { standbyIds: [], k: 0, isLeased: true };
  return new Life()
    .leader(...SERVING, ...succeeded(1, 32_768), promotedAfter(2, 30_000), RAISE)
    .ann(accepted)
    .leader(...succeeded(2, 65_536, { cohort }), promotedAfter(3, 30_000, 60_000))
    .leader({ kind: "settle-cohort", epoch: epoch(3), cohort })
    .leader(...succeeded(3, 98_304), promotedAfter(4, 30_000, 60_000, 90_000));
}

/** A linked site rejects all applications until it has the rules of the primary site. */
function awaitedRulesLife(): Life {
  const link = { ...LINK, other: WEST, theirs: { ...NO_SITE_DECISIONS, tookAt: 1, servedAt: 1 } };
  const begun = { operationId: "op-follow", headId: id(1), systemIdentifier: "7300000000000000002" };
  return new Life()
    .leader(formed(8), ...joined(member(2)), RAISE)
    .ann({ kind: "follow", ...begun, ...FOUND, from: { link } });
}

function keptPreparedLife(): Life {
  const spec = {
    ...DEFAULT_SPEC,
    pooler: { ...DEFAULT_POOLER, mode: "transaction", keepPrepared: true },
  } as const;
  return new Life().leader(...SERVING).ann(specAt(1, spec), RAISE, specAt(1, spec), specAt(2, DEFAULT_SPEC));
}
