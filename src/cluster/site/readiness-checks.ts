/**
 * Computes the checks of a readiness test: what a standby cluster would lack as the primary site. The same
 * list serves `status` on both sites, a site switchover and a promotion. All functions are pure.
 */
import type { MemberId } from "../../base/ids.ts";
import { mapValues } from "../../base/records.ts";
import type { Result } from "../../base/result.ts";
import { type Member, shouldRun } from "../member.ts";
import { whyNeverPrimary } from "../replication/delays.ts";
import { hasLogicalWalLevel } from "../replication/logical-slots.ts";
import type { ClusterState } from "../state.ts";
import { certificateVerdict } from "./certificate-check.ts";
import {
  databaseProblemKey,
  type HandoverRequirements,
  missingLimitsAndLibraries,
  type ReachableHost,
  WAL_LEVEL_OBJECTION,
} from "./readiness.ts";
import {
  type ReadinessCheck,
  SEPARATE_ARCHIVE_SUBJECT,
  type StorageTestResult,
  type Verdict,
} from "./readiness-results.ts";
import { limitsBelow } from "./site-limits.ts";

/** The results of the last test of the site's storage. */
export interface StorageFindings {
  readonly hosts: ReadonlyMap<MemberId, Result<StorageTestResult, string>>;
  /**
   * The primary site's result of searching its archive for the hosts' test files. Null if it was not asked.
   */
  readonly theirs: Result<StorageTestResult, string> | null;
}

/** Everything that the Raft leader of the standby cluster knows for a readiness test. */
export interface ReadinessView {
  readonly state: ClusterState;
  readonly hosts: ReadonlyMap<MemberId, ReachableHost>;
  readonly storage: StorageFindings;
  /**
   * The primary site's requirements, as last received. Null if the source is not a linked site, or has not
   * reported them.
   */
  readonly needs: HandoverRequirements | null;
  readonly wallMs: number;
}

const TEXT_LENGTH_MAX = 900;
const NO_ANSWER_VERDICT: Verdict = { state: "untried", why: "it does not answer" };

/** Returns the members that a site switchover or a promotion may make primary. */
export function possiblePrimaries({ members, spec }: ClusterState): readonly Member[] {
  return members.filter(
    (member) => member.kind === "data" && shouldRun(member) && whyNeverPrimary(spec, member) === null,
  );
}

/** Runs all checks. The result has at most one entry for each subject. */
export function readinessChecksOf(view: ReadinessView): readonly ReadinessCheck[] {
  const subjects = {
    archive: checkArchive,
    [SEPARATE_ARCHIVE_SUBJECT]: checkSeparateArchive,
    backups: checkBackups,
    keys: checkBackupKeys,
    poolers: checkPoolers,
    certificates: checkCertificates,
    limits: checkLimits,
    databases: checkDatabases,
    comparison: checkRequirementsKnown,
  };
  return Object.entries(subjects).flatMap(([subject, check]) => {
    const outcome = check(view);
    if (outcome === null) return [];
    const text = outcome.text.replaceAll(/\s+/g, " ").slice(0, TEXT_LENGTH_MAX).toWellFormed();
    return [{ subject, state: outcome.state, text }];
  });
}

/** The outcome of one check. Null if neither site uses the feature. */
type CheckOutcome = Omit<ReadinessCheck, "subject"> | null;

const failedCheck = (text: string): CheckOutcome => ({ state: "lacking", text });
const primarySiteNameOf = ({ state }: ReadinessView) => state.link?.other?.name ?? "the source";

/**
 * Judges each member that may become primary, and returns the worst verdict with the names of the members
 * that have it.
 * @param what the subject of the sentence, such as "The archive".
 */
function checkEachMember(
  view: ReadinessView,
  what: string,
  judge: (member: Member) => Verdict | null,
  remedy = "",
): CheckOutcome {
  const verdicts = possiblePrimaries(view.state).flatMap((member) => {
    const verdict = judge(member);
    return verdict === null ? [] : [{ name: member.name, ...verdict }];
  });
  const state = (["lacking", "untried", "ready"] as const).find((each) =>
    verdicts.some((verdict) => verdict.state === each),
  );
  if (state === undefined) return null;
  const worst = verdicts.filter((each) => each.state === state);
  const hostClauses = [...Map.groupBy(worst, ({ why }) => why.replace(/\.$/, ""))].map(
    ([why, hosts]) => `on ${hosts.map(({ name }) => name).join(", ")}: ${why}`,
  );
  const verb = { lacking: "would not do the job", untried: "went untested", ready: "passed" }[state];
  const remedyText = state === "lacking" && remedy !== "" ? ` ${remedy}` : "";
  return { state, text: `${what} of ${view.state.name} ${verb} ${hostClauses.join("; ")}.${remedyText}` };
}

/**
 * Returns a function that gives a member's verdict from the last storage test.
 * @param missing the verdict for a host that has no such storage, or null if it needs none.
 */
function storageVerdictLookup(
  { storage }: ReadinessView,
  part: "archive" | "backups",
  missing: Verdict | null,
) {
  return ({ id }: Member): Verdict | null => {
    const result = storage.hosts.get(id);
    if (result?.ok === true) return result.value[part] ?? missing;
    const answeredHosts = [...storage.hosts.values()].filter((each) => each.ok);
    const isUnused =
      answeredHosts.length > 0 && answeredHosts.every(({ value }) => value[part] === undefined);
    if (missing === null && isUnused) return null;
    return result === undefined ? NO_ANSWER_VERDICT : { state: "untried", why: result.error };
  };
}

function checkArchive(view: ReadinessView): CheckOutcome {
  const why = `WAL archiving is not in effect, and ${primarySiteNameOf(view)} archives nothing once it is the standby cluster. Turn it on with 'guacamole backup set' (--archive-dir or --archive-stanza) on ${view.state.name}, and then 'guacamole restart --pending-only'`;
  const missing = view.needs?.hasArchive === true ? ({ state: "lacking", why } as const) : null;
  return checkEachMember(view, "The archive", storageVerdictLookup(view, "archive", missing));
}

/** Checks that the two sites do not write into the same WAL archive. */
function checkSeparateArchive(view: ReadinessView): CheckOutcome {
  const { state, storage, needs } = view;
  const { theirs } = storage;
  const [ownName, otherName] = [state.name, primarySiteNameOf(view)];
  const results = [...storage.hosts.values()].flatMap((each) => (each.ok ? each.value : []));
  const untested = (why: string): CheckOutcome => ({
    state: "untried",
    text: `It is not known whether ${ownName} and ${otherName} share an archive: ${why}.`,
  });
  if (state.link == null)
    return results.some((each) => each.archive !== undefined)
      ? untested("the source is no linked site")
      : null;
  if (theirs?.ok === false) return untested(theirs.error);
  if (theirs?.value.hasFile === true) return failedCheck(describeSharedArchive(ownName, otherName));
  if (theirs?.value.hasFile === false)
    return {
      state: "ready",
      text: `${otherName} and ${ownName} have separate WAL archives, as a test file showed.`,
    };
  const why =
    theirs === null ? `${ownName} could not write a test file` : `${otherName} has a custom archive_command`;
  return needs?.hasArchive === true ? untested(why) : null;
}

/** Returns the sentences, with the remedy, for two sites that share a WAL archive. */
export function describeSharedArchive(standbySite: string, primarySite: string): string {
  return `${standbySite} and ${primarySite} share an archive: a file that ${standbySite} wrote into its own has shown up in that of ${primarySite}. After a promotion both could store different WAL under the same names. Give ${standbySite} a directory, a stanza or a repository of its own.`;
}

function checkBackups(view: ReadinessView): CheckOutcome {
  const { state, needs } = view;
  const hasSchedule = state.spec.backups?.schedule !== undefined;
  if (needs?.hasSchedule === true && !hasSchedule)
    return failedCheck(
      `${state.name} has no backup schedule, and that of ${primarySiteNameOf(view)} is suspended once it is the standby cluster. Set one on ${state.name} with 'guacamole backup set --full SCHEDULE'.`,
    );
  const outcome = checkEachMember(view, "The backup location", storageVerdictLookup(view, "backups", null));
  return outcome === null && (hasSchedule || needs?.hasBackups === true)
    ? failedCheck(`No host of ${state.name} has a backup location. Set [backup] in guacamole.toml there.`)
    : outcome;
}

function checkBackupKeys(view: ReadinessView): CheckOutcome {
  const { state, needs, storage } = view;
  const hasKey = (state.spec.backups?.publicKeys ?? []).length > 0;
  const encryptionFlags = [...storage.hosts.values()].flatMap((each) =>
    each.ok ? (each.value.isEncrypted ?? []) : [],
  );
  const problems = [
    ...(!hasKey && needs?.hasStateKey === true
      ? [
          `Backups of ${state.name} would lack the cluster state, which those of ${primarySiteNameOf(view)} have. Add a key to backups.publicKeys there.`,
        ]
      : []),
    ...(storage.theirs?.ok === true &&
    storage.theirs.value.isEncrypted === true &&
    encryptionFlags.includes(false)
      ? [
          `pgBackRest's repository is encrypted on ${primarySiteNameOf(view)}, and not on ${state.name}. Create one with repo-cipher-type there.`,
        ]
      : []),
  ];
  if (problems.length > 0) return failedCheck(problems.join(" "));
  const presentKeys = [
    ...(hasKey ? ["a public key for the cluster state in backups"] : []),
    ...(encryptionFlags.includes(true) ? ["the passphrase that opens its repository"] : []),
  ];
  return presentKeys.length === 0
    ? null
    : { state: "ready", text: `${state.name} has ${presentKeys.join(", and ")}.` };
}

function checkPoolers(view: ReadinessView): CheckOutcome {
  const { state, hosts } = view;
  const poolerMembers = state.members.filter((member) => member.hasPooler === true && shouldRun(member));
  if (poolerMembers.length === 0)
    return state.link?.other?.hasPoolers === true
      ? failedCheck(
          `${primarySiteNameOf(view)} has poolers, and ${state.name} has none. Set [pooler] in guacamole.toml on its hosts.`,
        )
      : null;
  const poolerStatuses = poolerMembers.map(({ id, name }) => ({
    name,
    pooler: hosts.get(id)?.status.pooler,
  }));
  const names = (some: typeof poolerStatuses) => some.map(({ name }) => name).join(", ");
  const what = `The poolers of ${state.name}`;
  if (state.link == null)
    return { state: "untried", text: `${what} accept no logins, as the source is not a linked site.` };
  const failing = poolerStatuses.flatMap(({ name, pooler }) =>
    pooler?.state === "failing" || pooler?.state === "down"
      ? `on ${name}: ${pooler.problem ?? pooler.state}`
      : [],
  );
  if (failing.length > 0) return failedCheck(`${what} are failing ${failing.join("; ").replace(/\.$/, "")}.`);
  const notServing = poolerStatuses.filter(({ pooler }) => pooler?.state !== "read-only");
  return notServing.length > 0
    ? { state: "untried", text: `${what} have not served a query recently on ${names(notServing)}.` }
    : { state: "ready", text: `${what} serve queries on ${names(poolerStatuses)}.` };
}

function checkCertificates(view: ReadinessView): CheckOutcome {
  return checkEachMember(view, "The certificates", (member) => {
    const hostCertificates = view.hosts.get(member.id)?.status.certificates;
    if (hostCertificates === undefined) return NO_ANSWER_VERDICT;
    return certificateVerdict(
      member,
      hostCertificates,
      view.needs?.certificates,
      primarySiteNameOf(view),
      view.wallMs,
    );
  });
}

function checkLimits(view: ReadinessView): CheckOutcome {
  const { state, hosts, needs } = view;
  if (needs === null) return null;
  if (needs.isLogical === true && !hasLogicalWalLevel(state.spec))
    return failedCheck(`On ${state.name}: ${WAL_LEVEL_OBJECTION}.`);
  const judge = ({ id }: Member): Verdict => {
    const host = hosts.get(id);
    const hostLimits = host?.status.limits;
    if (
      host === undefined ||
      hostLimits === undefined ||
      (host.libraries === null && needs.libraries.length > 0)
    )
      return { state: "untried", why: "PostgreSQL has not reported them" };
    const configuredLimits = mapValues(hostLimits, (each) => each.wanted);
    // A standby runs with the values that the WAL demands, whatever is configured, so the configured values
    // are checked too.
    const configuredTooLow = limitsBelow(configuredLimits, needs.limits)
      .filter((name) => limitsBelow(configuredLimits, needs.wantedLimits).includes(name))
      .map(
        (name) => `is set to ${name} = ${configuredLimits[name]}, and the primary has ${needs.limits[name]}`,
      );
    const [why] = [...missingLimitsAndLibraries(host, needs), ...configuredTooLow];
    return why === undefined
      ? { state: "ready", why: `they are at least those of ${primarySiteNameOf(view)}` }
      : { state: "lacking", why: `it ${why}` };
  };
  const remedy = "Set that there with 'guacamole config set NAME=VALUE --restart'.";
  return checkEachMember(view, "The parameter limits and preloaded libraries", judge, remedy);
}

function checkDatabases(view: ReadinessView): CheckOutcome {
  return checkEachMember(view, "The databases", ({ id }) => {
    const result = view.hosts.get(id)?.status.databases;
    if (result === undefined) return { state: "untried", why: "none was checked yet" };
    const problems = result.troubles.filter(
      (each) => view.needs?.troubles.includes(databaseProblemKey(each)) !== true,
    );
    const unusable = problems.find(({ kind }) => kind !== "version");
    if (unusable !== undefined)
      return {
        state: "lacking",
        why: `it cannot use the database ${unusable.database} (${unusable.why}), but is promoted if no other member can be`,
      };
    const names = [...new Set(problems.map(({ database }) => database))].sort().join(", ");
    if (names !== "")
      return {
        state: "lacking",
        why: `its collation version differs from the one that the indexes were built with, so indexes on text may give wrong results until they are rebuilt, in ${names}`,
      };
    return {
      state: "ready",
      why: `${result.isPartial === true ? "those checked so far" : "all"} can be used as on ${primarySiteNameOf(view)}`,
    };
  });
}

/** Reports that the linked primary site has not sent its requirements, so that nothing could be compared. */
function checkRequirementsKnown(view: ReadinessView): CheckOutcome {
  if (view.needs !== null || view.state.link == null) return null;
  return {
    state: "untried",
    text: `${primarySiteNameOf(view)} has not reported its configuration, so it is not known whether ${view.state.name} matches it.`,
  };
}
