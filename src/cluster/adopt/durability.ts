/**
 * The part of an adoption's plan that covers the replication mode. Commits keep waiting for as many standbys
 * as before. Where the former mode cannot be carried over, the operator has to choose one.
 */
import { renderBytes } from "../../base/byte-size.ts";
import { isSameJson } from "../../base/json-hash.ts";
import { renderSynchronousStandbyNames } from "../failover/synchronous-standby-names.ts";
import { delayOf } from "../replication/delays.ts";
import { DEFAULT_ASYNC, DEFAULT_QUORUM, type Durability, type QuorumDurability } from "../spec/spec.ts";
import { standbyNameOf } from "../state.ts";
import { isToCascade } from "./following.ts";
import { standbyHosts, type Takeover, type TakeoverHost } from "./host.ts";
import type { PlannedChange, PlanPart } from "./part.ts";
import { isStreamOf } from "./streams.ts";

const CHOOSE = "'guacamole adopt --durability quorum' for synchronous replication, or '--durability async'";

/** The replication mode that the server has before the adoption. */
interface Former {
  /** Null if the server has no standbys, or if its mode is not known. */
  readonly durability: Durability | null;
  /** Where the mode was read from, as the end of a sentence. */
  readonly why: string;
  /** Sentences about what cannot be carried over. */
  readonly doubts: readonly string[];
}

/**
 * Plans the replication mode, and lists the changes of `synchronous_standby_names` and `synchronous_commit`.
 */
export function planDurability(takeover: Takeover): PlanPart {
  const former = formerOf(takeover);
  const chosen = chosenOf(takeover, former.durability);
  const wanted = chosen?.durability ?? former.durability ?? takeover.state.spec.durability;
  const able = takeover.others.filter((host) => mayAcknowledge(takeover, host));
  const isShort = wanted.mode === "quorum" && wanted.synchronousStandbys > able.length;
  const durability = isShort ? { ...wanted, synchronousStandbys: Math.max(1, able.length) } : wanted;
  const doubts = [
    ...former.doubts,
    ...(isShort && wanted === former.durability && wanted.onQuorumLoss === "block"
      ? [
          `Commits wait for ${standbys(wanted.synchronousStandbys)}, but only ${able.length} of the members could acknowledge them: add members.`,
        ]
      : []),
  ];
  const why = chosen?.why ?? former.why;
  const isOther = former.durability !== null && !isSameJson(former.durability, durability);
  const before = former.durability !== null && isOther ? ` Until now: ${describe(former.durability)}.` : "";
  return {
    changes: [...namesChange(takeover, durability, able, why), ...commitChanges(takeover)],
    warnings: [
      `Durability is ${describe(durability)}: ${why}.${before}`,
      ...(chosen === null ? [] : doubts),
      ...(durability.mode === "async" ? [ASYNC] : quorumWarnings(takeover, durability, able)),
    ],
    obstacles: chosen === null ? doubts.map((doubt) => `${doubt} Choose a mode: ${CHOOSE}.`) : [],
    spec: (spec) => ({ ...spec, durability }),
  };
}

const ASYNC =
  "A failover may lose commits, and a primary that reaches no majority of the members stops accepting writes. To have commits wait for a standby: 'guacamole adopt --durability quorum', or later 'guacamole topology set --durability quorum'.";

function quorumWarnings(
  takeover: Takeover,
  { onQuorumLoss }: QuorumDurability,
  able: readonly TakeoverHost[],
): readonly string[] {
  const { primary } = takeover;
  if (able.length === 0)
    return ["No member can be a synchronous standby, so commits wait for no standby until one can."];
  const first = standbyHosts(takeover).some((host) => able.includes(host)) ? "taken over" : "cloned";
  const wasAsync = ({ facts }: Takeover["primary"], host: TakeoverHost) =>
    facts.patroni === null &&
    facts.replication?.synchronousStandbyNames !== "" &&
    facts.replication?.senders.some((each) => !each.isSynchronous && isStreamOf(host, primary, each));
  return [
    `From the restart until the first standby is ${first}, commits wait for no standby, and are lost if ${primary.member.name}'s disk fails. From then on each commit takes a round trip to a standby.${onQuorumLoss === "block" ? " While too few standbys stream, commits wait." : ""}`,
    ...able
      .filter((host) => wasAsync(primary, host))
      .map(
        ({ member: { name } }) =>
          `${name} is not a synchronous standby now, and will become one. To prevent that: 'guacamole member set ${name} --sync no'.`,
      ),
  ];
}

function formerOf(takeover: Takeover): Former {
  const { primary } = takeover;
  const { patroni, replication } = primary.facts;
  const unknown = (doubt: string): Former => ({ durability: null, why: "from the spec", doubts: [doubt] });
  if (replication === null) return unknown(`${primary.member.name} did not report its replication mode.`);
  if (patroni?.dynamic.ok === false)
    return unknown(`Patroni's synchronous_mode is not known: ${patroni.dynamic.error}.`);
  const dynamic = patroni?.dynamic.value ?? null;
  const named = countIn(replication.synchronousStandbyNames);
  const ofPatroni = dynamic?.synchronous ?? null;
  if (ofPatroni === null && named === 0) {
    if (standbyHosts(takeover).length === 0 && !replication.senders.some(({ isStandby }) => isStandby))
      return { durability: null, why: "from the spec, because this server has no standby", doubts: [] };
    return dynamic === null
      ? { durability: DEFAULT_ASYNC, why: "synchronous_standby_names is empty", doubts: [] }
      : {
          durability: { mode: "async", maxLagBytes: dynamic.maxLagBytes },
          why: "from Patroni's synchronous_mode and maximum_lag_on_failover",
          doubts: [],
        };
  }
  const strangers = replication.senders.filter(
    (each) => each.isSynchronous && !takeover.others.some((host) => isStreamOf(host, primary, each)),
  );
  const commit = replication.synchronousCommit;
  return {
    durability: {
      mode: "quorum",
      synchronousStandbys: ofPatroni?.count ?? named,
      onQuorumLoss: ofPatroni?.isStrict === false ? "degrade" : "block",
    },
    why: ofPatroni === null ? "from synchronous_standby_names" : "from Patroni's synchronous_mode",
    doubts: [
      ...strangers.map(
        ({ name, address }) =>
          `The synchronous standby ${name} (${address ?? "this host"}) is not a member of the cluster, and no commit will wait for it.`,
      ),
      ...(["on", "remote_write"].includes(levelOf(commit))
        ? []
        : [
            `There are synchronous standbys, but synchronous_commit is ${commit}, and becomes on. Sessions keep ${commit} after ALTER ROLE ALL SET synchronous_commit = ${commit}.`,
          ]),
    ],
  };
}

/**
 * Returns the mode that the operator has chosen, in the request or earlier in the spec. Returns null if the
 * operator has chosen none.
 */
function chosenOf({ choices, state: { spec } }: Takeover, former: Durability | null) {
  const isSet = !isSameJson(spec.durability, DEFAULT_QUORUM);
  const mode = choices.durability;
  if (mode === undefined)
    return isSet ? { durability: spec.durability, why: "it was set in the spec earlier" } : null;
  const known = [isSet ? spec.durability : null, former].find((each) => each?.mode === mode);
  return { durability: known ?? (mode === "async" ? DEFAULT_ASYNC : DEFAULT_QUORUM), why: "your choice" };
}

/**
 * Checks whether a member can be a synchronous standby: it has no `no-sync` tag, in guacamole or in Patroni,
 * and no apply delay.
 */
function mayAcknowledge({ state }: Takeover, { member, facts: { patroni, replication } }: TakeoverHost) {
  const isNoSync = member.tags.isNoSync === true || (patroni?.local.ok && patroni.local.value.tags.isNoSync);
  return isNoSync !== true && (replication?.delayMs ?? 0) === 0 && delayOf(state.spec, member.name) === null;
}

/**
 * Returns how many standbys a commit waits for under this `synchronous_standby_names`. A list without a
 * number means one.
 *
 * @see https://www.postgresql.org/docs/current/runtime-config-replication.html (`synchronous_standby_names`)
 */
function countIn(names: string): number {
  if (names.trim() === "") return 0;
  return Number(/^\s*(?:(?:first|any)\s+)?(\d+)\s*\(/i.exec(names)?.[1] ?? 1);
}

/** Normalizes a value of `synchronous_commit`, because a file may spell `on` as `true`, `yes` or `1`. */
function levelOf(synchronousCommit: string): string {
  return ["true", "yes", "1"].includes(synchronousCommit) ? "on" : synchronousCommit;
}

function namesChange(
  takeover: Takeover,
  durability: Durability,
  able: readonly TakeoverHost[],
  why: string,
): readonly PlannedChange[] {
  const { state, primary, others } = takeover;
  const k = durability.mode === "quorum" ? Math.min(durability.synchronousStandbys, able.length) : 0;
  // Cascaded standbys are listed only if too few standbys stream directly from the primary.
  const direct = able.filter((host) => !isToCascade(takeover, host));
  const after = renderSynchronousStandbyNames(
    k,
    (direct.length >= k ? direct : able).map(({ member }) => standbyNameOf(state, member.id)),
  );
  const namesOn = ({ facts }: TakeoverHost) => facts.replication?.synchronousStandbyNames ?? "";
  const change = (member: string | null, before: string): PlannedChange => ({
    member,
    subject: "synchronous_standby_names",
    before: before === "" ? "empty" : before,
    after: after === "" ? "empty" : after,
    why: `durability ${durability.mode}: ${why}`,
  });
  // The change applies to all members, because a standby already has the value with which it would start as
  // the primary.
  if (k > 0) return [change(null, namesOn(primary))];
  return [primary, ...others].flatMap((host) =>
    namesOn(host) === "" ? [] : [change(host.member.name, namesOn(host))],
  );
}

function commitChanges({ primary, others }: Takeover): readonly PlannedChange[] {
  return [primary, ...others].flatMap(({ member, facts }) => {
    const before = levelOf(facts.replication?.synchronousCommit ?? "on");
    if (before === "on") return [];
    const why = `no acknowledged commit may be lost; to keep the old value for sessions, run ALTER ROLE ALL SET synchronous_commit = ${before}`;
    return [{ member: member.name, subject: "synchronous_commit", before, after: "on", why }];
  });
}

function describe(durability: Durability): string {
  if (durability.mode === "async")
    return `async (no standby that lacks more than ${renderBytes(durability.maxLagBytes)} is promoted)`;
  const { synchronousStandbys, onQuorumLoss } = durability;
  return `quorum (commits wait for ${standbys(synchronousStandbys)}; with too few: ${onQuorumLoss})`;
}

function standbys(count: number): string {
  return count === 1 ? "1 standby" : `${count} standbys`;
}
