/**
 * The part of an adoption's plan that covers the replication mode. Commits keep waiting for as many standbys
 * as before. The operator has to choose a mode where the former one cannot be carried over, and where it is
 * asynchronous: that is PostgreSQL's and Patroni's default, so it shows no consent to losing commits.
 */
import { renderBytes } from "../../base/byte-size.ts";
import { isSameJson } from "../../base/json-hash.ts";
import { delayOf } from "../replication/delays.ts";
import { renderSynchronousStandbyNames } from "../safety/synchronous-standby-names.ts";
import { DEFAULT_ASYNC, DEFAULT_QUORUM, type Durability, type QuorumDurability } from "../spec/spec.ts";
import { standbyNameOf } from "../state.ts";
import { type AdoptionHost, type AdoptionInput, standbyHosts } from "./host.ts";
import { MODE_NOT_CHOSEN, type PlannedChange, type PlanPart } from "./part.ts";
import { isStreamOf } from "./streams.ts";
import { isCascadedAfterAdoption } from "./upstreams-and-delays.ts";

const MODE_CHOICES_TEXT =
  "'guacamole adopt --durability quorum' for synchronous replication, or '--durability async'";

/** The refusal of an asynchronous server, followed by one line for what each choice costs. */
const ASYNC_OBSTACLES = [
  MODE_NOT_CHOSEN,
  "'--durability quorum' loses no commit in a failover, but each commit waits for a standby, and stalls while none streams.",
  "'--durability async' makes no commit wait, but a failover can lose acknowledged commits.",
];

/** The replication mode that the server has before the adoption. */
interface FormerDurability {
  /** Null if the server has no standbys, or if its mode is not known. */
  readonly durability: Durability | null;
  /** Where the mode was read from, as the end of a sentence. */
  readonly why: string;
  /** Sentences about what cannot be carried over. */
  readonly caveats: readonly string[];
}

/**
 * Plans the replication mode, and lists the changes of `synchronous_standby_names` and `synchronous_commit`.
 */
export function planDurability(adoption: AdoptionInput): PlanPart {
  const former = formerDurabilityOf(adoption);
  const chosen = chosenDurabilityOf(adoption, former.durability);
  if (chosen === null && former.durability?.mode === "async")
    return { changes: commitLevelChanges(adoption), obstacles: ASYNC_OBSTACLES };
  const wantedDurability = chosen?.durability ?? former.durability ?? adoption.state.spec.durability;
  const syncCandidates = adoption.others.filter((host) => canBeSyncStandby(adoption, host));
  const hasTooFewStandbys =
    wantedDurability.mode === "quorum" && wantedDurability.synchronousStandbys > syncCandidates.length;
  const durability = hasTooFewStandbys
    ? { ...wantedDurability, synchronousStandbys: Math.max(1, syncCandidates.length) }
    : wantedDurability;
  const caveats = [
    ...former.caveats,
    ...(hasTooFewStandbys &&
    wantedDurability === former.durability &&
    wantedDurability.onQuorumLoss === "block"
      ? [
          `Commits wait for ${formatStandbyCount(wantedDurability.synchronousStandbys)}, but only ${syncCandidates.length} of the members could acknowledge them: add members.`,
        ]
      : []),
  ];
  const why = chosen?.why ?? former.why;
  const isModeChanged = former.durability !== null && !isSameJson(former.durability, durability);
  const formerModeText =
    former.durability !== null && isModeChanged ? ` Until now: ${formatDurability(former.durability)}.` : "";
  return {
    changes: [
      ...standbyNamesChanges(adoption, durability, syncCandidates, why),
      ...commitLevelChanges(adoption),
      ...(durability.mode === "quorum" ? subscriptionChanges(adoption) : []),
    ],
    warnings: [
      `Durability is ${formatDurability(durability)}: ${why}.${formerModeText}`,
      ...(chosen === null ? [] : caveats),
      ...(durability.mode === "async"
        ? [ASYNC_WARNING]
        : quorumWarnings(adoption, durability, syncCandidates)),
    ],
    obstacles:
      chosen === null ? caveats.map((caveat) => `${caveat} Choose a mode: ${MODE_CHOICES_TEXT}.`) : [],
    spec: (spec) => ({ ...spec, durability }),
  };
}

const ASYNC_WARNING =
  "A failover may lose commits, and a primary that reaches no majority of the members stops accepting writes.";

function quorumWarnings(
  adoption: AdoptionInput,
  { onQuorumLoss }: QuorumDurability,
  syncCandidates: readonly AdoptionHost[],
): readonly string[] {
  const { primary } = adoption;
  if (syncCandidates.length === 0)
    return ["No member can be a synchronous standby, so commits wait for no standby until one can."];
  const firstStandbyAction = standbyHosts(adoption).some((host) => syncCandidates.includes(host))
    ? "taken over"
    : "cloned";
  const wasAsync = ({ facts }: AdoptionInput["primary"], host: AdoptionHost) =>
    facts.patroni === null &&
    facts.replication?.synchronousStandbyNames !== "" &&
    facts.replication?.senders.some((each) => !each.isSynchronous && isStreamOf(host, primary, each));
  return [
    `From the restart until the first standby is ${firstStandbyAction}, commits wait for no standby, and are lost if ${primary.member.name}'s disk fails. From then on each commit takes a round trip to a standby.${onQuorumLoss === "block" ? " While too few standbys stream, commits wait." : ""}`,
    ...syncCandidates
      .filter((host) => wasAsync(primary, host))
      .map(
        ({ member: { name } }) =>
          `${name} is not a synchronous standby now, and will become one. To prevent that: 'guacamole member set ${name} --sync no'.`,
      ),
  ];
}

function formerDurabilityOf(adoption: AdoptionInput): FormerDurability {
  const { primary } = adoption;
  const { patroni, replication } = primary.facts;
  const unknownDurability = (caveat: string): FormerDurability => ({
    durability: null,
    why: "from the spec",
    caveats: [caveat],
  });
  if (replication === null)
    return unknownDurability(`${primary.member.name} did not report its replication mode.`);
  if (patroni?.dynamic.ok === false)
    return unknownDurability(`Patroni's synchronous_mode is not known: ${patroni.dynamic.error}.`);
  const dynamic = patroni?.dynamic.value ?? null;
  const namedSyncCount = syncCountIn(replication.synchronousStandbyNames);
  const patroniSync = dynamic?.synchronous ?? null;
  if (patroniSync === null && namedSyncCount === 0) {
    if (standbyHosts(adoption).length === 0 && !replication.senders.some(({ isStandby }) => isStandby))
      return { durability: null, why: "from the spec, because this server has no standby", caveats: [] };
    const durability: Durability =
      dynamic === null ? DEFAULT_ASYNC : { mode: "async", maxLagBytes: dynamic.maxLagBytes };
    return { durability, why: "no commit waits for a standby", caveats: [] };
  }
  const nonMemberSyncStandbys = replication.senders.filter(
    (each) => each.isSynchronous && !adoption.others.some((host) => isStreamOf(host, primary, each)),
  );
  const commitLevel = replication.synchronousCommit;
  return {
    durability: {
      mode: "quorum",
      synchronousStandbys: patroniSync?.count ?? namedSyncCount,
      onQuorumLoss: patroniSync?.isStrict === false ? "degrade" : "block",
    },
    why: patroniSync === null ? "from synchronous_standby_names" : "from Patroni's synchronous_mode",
    caveats: [
      ...nonMemberSyncStandbys.map(
        ({ name, address }) =>
          `The synchronous standby ${name} (${address ?? "this host"}) is not a member of the cluster, and no commit will wait for it.`,
      ),
      ...(["on", "remote_write"].includes(commitLevelOf(commitLevel))
        ? []
        : [
            `There are synchronous standbys, but synchronous_commit is ${commitLevel}, and becomes on. Sessions keep ${commitLevel} after ALTER ROLE ALL SET synchronous_commit = ${commitLevel}.`,
          ]),
    ],
  };
}

/**
 * Returns the mode that the operator has chosen, in the request or earlier in the spec. Returns null if the
 * operator has chosen none.
 */
function chosenDurabilityOf({ choices, state: { spec } }: AdoptionInput, former: Durability | null) {
  const isSetInSpec = !isSameJson(spec.durability, DEFAULT_QUORUM);
  const mode = choices.durability;
  if (mode === undefined)
    return isSetInSpec ? { durability: spec.durability, why: "it was set in the spec earlier" } : null;
  const knownDurability = [isSetInSpec ? spec.durability : null, former].find((each) => each?.mode === mode);
  return {
    durability: knownDurability ?? (mode === "async" ? DEFAULT_ASYNC : DEFAULT_QUORUM),
    why: "your choice",
  };
}

/**
 * Checks whether a member can be a synchronous standby: it has no `no-sync` tag, in guacamole or in Patroni,
 * and no apply delay.
 */
function canBeSyncStandby(
  { state }: AdoptionInput,
  { member, facts: { patroni, replication } }: AdoptionHost,
) {
  const isNoSync = member.tags.isNoSync === true || (patroni?.local.ok && patroni.local.value.tags.isNoSync);
  return isNoSync !== true && (replication?.delayMs ?? 0) === 0 && delayOf(state.spec, member.name) === null;
}

/**
 * Returns how many standbys a commit waits for under this `synchronous_standby_names`. A list without a
 * number means one.
 *
 * @see https://www.postgresql.org/docs/current/runtime-config-replication.html (`synchronous_standby_names`)
 */
function syncCountIn(names: string): number {
  if (names.trim() === "") return 0;
  return Number(/^\s*(?:(?:first|any)\s+)?(\d+)\s*\(/i.exec(names)?.[1] ?? 1);
}

/** Normalizes a value of `synchronous_commit`, because a file may spell `on` as `true`, `yes` or `1`. */
function commitLevelOf(synchronousCommit: string): string {
  return ["true", "yes", "1"].includes(synchronousCommit) ? "on" : synchronousCommit;
}

function standbyNamesChanges(
  adoption: AdoptionInput,
  durability: Durability,
  syncCandidates: readonly AdoptionHost[],
  why: string,
): readonly PlannedChange[] {
  const { state, primary, others } = adoption;
  const k =
    durability.mode === "quorum" ? Math.min(durability.synchronousStandbys, syncCandidates.length) : 0;
  // Cascaded standbys are listed only if too few standbys stream directly from the primary.
  const directCandidates = syncCandidates.filter((host) => !isCascadedAfterAdoption(adoption, host));
  const after = renderSynchronousStandbyNames(
    k,
    (directCandidates.length >= k ? directCandidates : syncCandidates).map(({ member }) =>
      standbyNameOf(state, member.id),
    ),
  );
  const standbyNamesOn = ({ facts }: AdoptionHost) => facts.replication?.synchronousStandbyNames ?? "";
  const change = (member: string | null, before: string): PlannedChange => ({
    member,
    subject: "synchronous_standby_names",
    before: before === "" ? "empty" : before,
    after: after === "" ? "empty" : after,
    why: `durability ${durability.mode}: ${why}`,
  });
  // The change applies to all members, because a standby already has the value with which it would start as
  // the primary.
  if (k > 0) return [change(null, standbyNamesOn(primary))];
  return [primary, ...others].flatMap((host) =>
    standbyNamesOn(host) === "" ? [] : [change(host.member.name, standbyNamesOn(host))],
  );
}

function commitLevelChanges({ primary, others }: AdoptionInput): readonly PlannedChange[] {
  return [primary, ...others].flatMap(({ member, facts }) => {
    const before = commitLevelOf(facts.replication?.synchronousCommit ?? "on");
    if (before === "on") return [];
    const why = `no acknowledged commit may be lost; to keep the old value for sessions, run ALTER ROLE ALL SET synchronous_commit = ${before}`;
    return [{ member: member.name, subject: "synchronous_commit", before, after: "on", why }];
  });
}

function subscriptionChanges({ primary }: AdoptionInput): readonly PlannedChange[] {
  return (primary.facts.slots?.subscriptions ?? [])
    .filter(({ isUnsafe }) => isUnsafe)
    .map(({ name, database }) => ({
      member: null,
      subject: `subscription ${name} in ${database}`,
      before: "confirms changes that no standby has",
      after: "synchronous_commit = on",
      why: "a publisher does not send confirmed changes again, so a failover would lose them",
    }));
}

function formatDurability(durability: Durability): string {
  if (durability.mode === "async")
    return `async (no standby that lacks more than ${renderBytes(durability.maxLagBytes)} is promoted)`;
  const { synchronousStandbys, onQuorumLoss } = durability;
  return `quorum (commits wait for ${formatStandbyCount(synchronousStandbys)}; with too few: ${onQuorumLoss})`;
}

function formatStandbyCount(count: number): string {
  return count === 1 ? "1 standby" : `${count} standbys`;
}
