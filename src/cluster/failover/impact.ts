/**
 * The impact of a planned change, which the API calls `impact`, and the sentences that describe it.
 * `decision/failover/impact.ts` computes the impact.
 */
import { renderDuration } from "../../base/duration.ts";
import { describeForecast, type ReplayForecast } from "./replay-forecast.ts";

export const CHANGE_KINDS = [
  "standbys",
  "switchover",
  "in-place",
  "handover",
  "upgrade",
  "takeover",
] as const;

/**
 * The kind of a planned change, by what happens to the primary:
 * - `standbys`: only standbys stop, and the primary is untouched.
 * - `switchover`: the primary moves to another member.
 * - `in-place`: the primary restarts in place.
 * - `handover`: the primary moves to the other site.
 * - `upgrade`: the primary changes its major version.
 * - `takeover`: a running server is adopted as the primary.
 */
export type ChangeKind = (typeof CHANGE_KINDS)[number];

export const DOWNTIME_ESTIMATE_SOURCES = ["none", "measured", "forecast", "unknown"] as const;

export interface ChangeImpact {
  readonly kind: ChangeKind;
  /** Whether unlogged rows or replication slots are known to be lost. */
  readonly isLoss: boolean;
  /** The unlogged tables and sequences that lose their contents. Null if they are unknown. */
  readonly emptied: {
    readonly count: number;
    readonly first: string[];
    readonly unreadDatabases: number;
  } | null;
  /** The number of sessions that are disconnected on each server. `count` is null if it is unknown. */
  readonly sessions: {
    readonly member: string;
    readonly isPrimary: boolean;
    readonly count: number | null;
  }[];
  /**
   * The number of clients of all poolers, and whether they wait (`held`), are disconnected (`cut`), or do
   * either depending on their role's pool mode (`by-role`). Null if there is no pooler.
   */
  readonly pooled: { readonly clients: number; readonly fate: "held" | "cut" | "by-role" } | null;
  /**
   * The replication slots that are lost. `lostOn` names the possible next primaries that lack the slot, and
   * is empty if the slot is lost in any case.
   */
  readonly slots: { readonly name: string; readonly isLogical: boolean; readonly lostOn: string[] }[];
  /** False if more slots may be lost than `slots` lists. */
  readonly areSlotsKnown: boolean;
  readonly pause: WriteDowntime;
  /**
   * The warnings that predict a failure of the change (`risks.ts`), one sentence each. Absent if there are
   * none.
   */
  readonly risks?: string[];
  /** The name of the linked site, if it has to be cloned again after the change. */
  readonly siteToCopy?: string;
}

/** The downtime for writes that a planned change causes. */
export interface WriteDowntime {
  /** The estimated downtime. Null if it is unknown. */
  readonly ms: number | null;
  readonly basis: (typeof DOWNTIME_ESTIMATE_SOURCES)[number];
  /** The slowest WAL replay that the next commit has to wait for. Its time is included in `ms`. */
  readonly replay: (ReplayForecast & { readonly member: string }) | null;
  /**
   * Whether removing the member unblocks commits. Set only for a removal while commits are already waiting
   * for standbys.
   */
  readonly endsWait?: boolean;
}

/** Returns sentences that describe the whole impact. */
export function describeImpact(impact: ChangeImpact): string[] {
  const siteSentences =
    impact.siteToCopy === undefined
      ? []
      : [
          `There is no up-to-date standby cluster until ${impact.siteToCopy} has been cloned again, which begins when the rollback window ends.`,
        ];
  return [
    ...(impact.risks ?? []),
    ...describeKnownLosses(impact),
    ...describeUnknownLosses(impact),
    ...siteSentences,
    ...describeClientImpact(impact),
    describeDowntime(impact),
  ];
}

/** Returns sentences about the unlogged rows and slots that are known to be lost. */
export function describeKnownLosses({
  kind,
  emptied,
  slots,
}: Pick<ChangeImpact, "kind" | "emptied" | "slots">): string[] {
  const slotNames = (isLogical: boolean) =>
    slots
      .filter((slot) => slot.isLogical === isLogical)
      .map(({ name, lostOn }) => (lostOn.length === 0 ? name : `${name} (on ${lostOn.join(", ")})`))
      .join("; ");
  const [logical, physical] = [slotNames(true), slotNames(false)];
  const unlistedCount = emptied === null ? 0 : emptied.count - emptied.first.length;
  const tables = `${emptied?.first.join(", ")}${unlistedCount > 0 ? `, and ${unlistedCount} more` : ""}`;
  return [
    ...(emptied === null || emptied.count === 0
      ? []
      : [
          `${CHANGE_SUBJECTS[kind]} empties these unlogged tables: ${tables}. ALTER TABLE … SET LOGGED keeps a table's rows.`,
        ]),
    ...(logical === ""
      ? []
      : [
          `These consumers of logical replication could not continue, and would have to copy all data again: ${logical}.`,
        ]),
    ...(physical === ""
      ? []
      : [`These physical replication slots are lost, with the WAL that they keep: ${physical}.`]),
  ];
}

/** Returns sentences about the possible losses that could not be queried. */
export function describeUnknownLosses({
  kind,
  emptied,
  areSlotsKnown,
}: Pick<ChangeImpact, "kind" | "emptied" | "areSlotsKnown">): string[] {
  return [
    ...(emptied === null
      ? [`${CHANGE_SUBJECTS[kind]} empties unlogged tables. It is not known whether there are any.`]
      : emptied.unreadDatabases > 0
        ? [`Databases that were not searched for unlogged tables: ${emptied.unreadDatabases}.`]
        : []),
    ...(areSlotsKnown ? [] : ["It is not known whether the primary has other slots that would be lost."]),
  ];
}

const CHANGE_SUBJECTS: Readonly<Record<ChangeKind, string>> = {
  standbys: "The stop",
  switchover: "A failover or switchover",
  "in-place": "The restart",
  handover: "The site switchover",
  upgrade: "The upgrade",
  takeover: "The takeover",
};

const POOLED_CLIENT_OUTCOMES = {
  held: "wait meanwhile, and stay connected",
  cut: "lose their sessions",
  "by-role": "wait if their role uses transaction pooling, and otherwise lose their sessions",
} as const;

function describeClientImpact({ sessions, pooled }: ChangeImpact): string[] {
  const servers = sessions
    .filter(({ count }) => count !== 0)
    .map(
      ({ member, isPrimary, count }) =>
        `${count ?? "an unknown number"} on ${isPrimary ? "the primary" : "the standby"} ${member}`,
    );
  const sessionSentences =
    servers.length === 0 ? [] : [`Sessions that are disconnected: ${servers.join(", ")}.`];
  if (sessions.length === 0 || pooled === null || pooled.clients === 0) return sessionSentences;
  return [
    ...sessionSentences,
    `Pooler clients (${pooled.clients} connected) that use ${sessions.map(({ member }) => member).join(", ")} ${POOLED_CLIENT_OUTCOMES[pooled.fate]}.`,
  ];
}

const BASIS_PHRASES = {
  measured: "as measured at the last switchover",
  forecast: "plus the primary's shutdown (no switchover has been measured here yet)",
} as const;

function describeDowntime({ kind, pause: { ms, basis, replay, endsWait } }: ChangeImpact): string {
  if (endsWait !== undefined)
    return endsWait
      ? "Commits are already blocked for lack of standbys. The removal lets them continue, with fewer copies of each."
      : "Commits are already blocked for lack of standbys, and the removal does not end that.";
  if (basis === "none") return "There is no downtime for writes.";
  if (kind === "in-place")
    return "Writes stop while the primary restarts in place. The downtime cannot be estimated.";
  if (ms === null || basis === "unknown")
    return `Writes stop, and the downtime cannot be estimated${kind === "upgrade" ? ": 'guacamole postgres upgrade --rehearse' measures it" : ""}.`;
  const time = renderDuration(ms < 1_000 ? Math.ceil(ms / 10) * 10 : Math.ceil(ms / 1_000) * 1_000);
  const replaySentence =
    replay === null ? "" : ` That includes replay: ${replay.member} ${describeForecast(replay)}.`;
  return `Estimated downtime for writes: ${time}, ${BASIS_PHRASES[basis]}.${replaySentence}`;
}
