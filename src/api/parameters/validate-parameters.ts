/**
 * Validates a change of parameters before it is proposed to Raft, so that the spec gets no value with which
 * PostgreSQL would not start.
 *
 * The checks run in this order: the caller's scope and the parameter names, each server's `pg_settings`, a
 * test start on each server, and the libraries that define extension parameters. The primary must answer for
 * a change of the cluster or of a role, and a member must answer for a change of its own layer. Other members
 * that do not answer only cause a notice.
 *
 * A parameter may be the very reason why a server does not start, or refuses sessions. So the binaries on a
 * member's host answer in place of such a server (`canBinariesAnswer`).
 */

import type { MemberId } from "../../base/ids.ts";
import { didYouMean } from "../../base/nearest.ts";
import { err } from "../../base/result.ts";
import { formerArchiveRiskOf } from "../../cluster/major-upgrade/former-archives.ts";
import { blocksPromotion } from "../../cluster/major-upgrade/major-upgrade.ts";
import type { Member } from "../../cluster/member.ts";
import { READ_SETTINGS, TRY_PARAMETERS } from "../../cluster/parameters/calls.ts";
import {
  checkAgainstServers,
  checkNames,
  delayedEffectNoticesOf,
  isCustomParameter,
  namesOnlyLibrariesCanCheck,
  type ParameterIssue,
  type ServerAnswer,
  SHARED_PRELOAD_LIBRARIES,
  settingNamed,
} from "../../cluster/parameters/check-parameters.ts";
import { describeKeysInCommands } from "../../cluster/parameters/judge-commands.ts";
import { needsAdmin } from "../../cluster/parameters/keep-archive.ts";
import { isStandbyLimit, LOWERED_LIMIT_ADVICE } from "../../cluster/parameters/parameter-rules.ts";
import {
  changedLayers,
  namesOf,
  type ParameterLayers,
  type ParameterLayersChange,
  type ParameterRole,
  parametersOf,
} from "../../cluster/parameters/parameters.ts";
import { PREPARED_LIMIT_PARAMETER, whyPreparedLimitTooLow } from "../../cluster/parameters/prepared-limit.ts";
import { describeRemovedLibraries } from "../../cluster/parameters/removed-libraries.ts";
import { testResultOf } from "../../cluster/parameters/server-settings.ts";
import { defaultHidingRule, hasMask, MASK } from "../../cluster/spec/secrets.ts";
import { type ClusterState, memberById } from "../../cluster/state.ts";
import { OLD_PARAMETERS_SUFFIX } from "../../cluster/status/start-failure.ts";
import {
  adviceWithoutPrimary,
  type ClusterSnapshot,
  isUnreachable,
  statusOf,
} from "../../decision/cluster-snapshot.ts";
import { stayingDataMembers } from "../../decision/cluster-view.ts";
import { type Caller, includesScope, scopesText } from "../http/access.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, conflict, invalidInput, lacksScope } from "../http/problem.ts";
import { describeSiteLimitNotices } from "../site/describe-limits.ts";
import { roleIn, type SettingsAnswers } from "./describe-parameters.ts";
import {
  readDefinitionsOnHost,
  readParameterDefinitions,
  wouldNotStartProblem,
} from "./parameter-definitions.ts";

/**
 * Validates a change of parameters on the servers, which also test it with a start in a scratch directory.
 * Nothing is changed.
 *
 * @param allowsCustomSettings accepts a parameter of an unknown library as an application's custom setting,
 * instead of refusing it as a typo. Parameters that are already configured are always accepted in this way.
 * @throws {ApiProblem} 403, 409, 422 or 503 with the reason.
 */
export async function validateParameters(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  caller: Caller,
  change: ParameterLayersChange,
  allowsCustomSettings = false,
): Promise<{ readonly after: ParameterLayers; readonly notices: readonly string[] }> {
  const { state } = snapshot;
  refuseMaskedValues(state, change);
  requireScopeForChange(caller, state.spec.postgres?.parameters ?? {}, change);
  await refuseIssues(ports, snapshot, checkNames(change));
  refusePreUpgradeArchive(state, change);
  // A change of only the `drift` policy names no parameter, so it needs no PostgreSQL.
  const isBeforeFirstStart = state.reign === null && state.following == null && namesOf(change).length > 0;
  if (isBeforeFirstStart) refuseDuringFirstStart(snapshot);
  const ids = state.members.map(({ id }) => id);
  const after = changedLayers(state.spec.postgres?.parameters ?? {}, change, ids);
  const reported = isBeforeFirstStart
    ? await readSettingsBeforeFirstStart(ports, snapshot, change)
    : await readSettingsOfAllMembers(ports, snapshot, [...namesOf(change), SHARED_PRELOAD_LIBRARIES]);
  const setsValues = namesSetBy(change).length > 0;
  const requiredMembers = setsValues ? membersThatMustValidate(snapshot, change, reported) : [];
  const answers = isBeforeFirstStart
    ? reported
    : await withAnswersOfBinaries(ports, snapshot, reported, { requiredMembers, change, after });
  requireAnswers(requiredMembers, answers);
  const requiredIds = requiredMembers.map(({ id }) => id);
  // A host that cannot start with its own parameters must not block the correction of another host's.
  const servers = serversThatAnswered(state, answers).filter(({ memberId }) => affects(change, memberId));
  const configuredNames = new Set(namesOf(state.spec.postgres?.parameters ?? {}));
  const mayBeCustomSetting = (name: string) => allowsCustomSettings || configuredNames.has(name);
  await refuseIssues(
    ports,
    snapshot,
    checkAgainstServers(change, after, servers, mayBeCustomSetting, (name) => !isCustomParameter(name)),
  );
  refuseLowPreparedLimit(change, after, servers);
  const unqueriedMembers = requiredMembers.filter(({ id }) => reported.get(id)?.ok !== true);
  refuseUncheckedPreparedLimit(state, change, unqueriedMembers);
  // Every affected server tests the configuration, which shows whether it has the libraries. Only the required
  // servers also query the libraries for their parameters. Without a running server, only that query shows
  // whether a name is a custom setting or belongs to a library.
  const namesForLibraries = (server: ServerAnswer) => {
    if (!requiredIds.includes(server.memberId)) return [];
    return reported.get(server.memberId)?.ok === true
      ? namesOnlyLibrariesCanCheck(change, after, server, mayBeCustomSetting)
      : namesSetBy(change).filter(isCustomParameter);
  };
  const { tried, untried } = await testOnAllServers(
    ports,
    after,
    setsValues ? servers : [],
    namesForLibraries,
  );
  // The primary's test is required, and so is the test on a host whose server has checked nothing. Before the
  // first start every member's test is, because any member may become the primary, and there are no parameters
  // of an earlier start to fall back to.
  requireTests(
    untried.filter(
      ({ memberId }) =>
        state.initialization === null || roleIn(state, memberId) === "primary" || !reported.get(memberId)?.ok,
    ),
  );
  const requiredServers = tried.filter(({ memberId }) => requiredIds.includes(memberId));
  requireTests(
    requiredServers
      .filter((each) => !reported.get(each.memberId)?.ok && namesForLibraries(each).length > 0)
      .filter(({ libraries }) => libraries === undefined)
      .map(({ memberId, memberName }) => ({
        memberId,
        member: memberName,
        why: "its libraries did not list their parameters; its supervisor's log says why",
      })),
  );
  await refuseIssues(
    ports,
    snapshot,
    checkAgainstServers(change, after, requiredServers, mayBeCustomSetting, isCustomParameter),
  );
  const checkedServers = setsValues ? tried : servers;
  // A server that is down gets the values at its start, so nothing is pending there.
  const runningServers = checkedServers.filter(({ memberId }) => !isDown(snapshot, reported, memberId));
  const notices = [
    ...describeRemovedLibraries(state, after, serversThatAnswered(state, reported)),
    ...delayedEffectNoticesOf(
      change,
      runningServers.length > 0 ? runningServers : checkedServers,
      state.spec.postgres?.drift === "report",
      isBeforeFirstStart || runningServers.length === 0,
    ),
    ...(namesOf(change).some(isStandbyLimit) && unqueriedMembers.some(({ id }) => failsToStart(snapshot, id))
      ? [LOWERED_LIMIT_ADVICE]
      : []),
    ...describeKeysInCommands(valuesIn(change)),
    ...describeSiteLimitNotices(snapshot, change),
    ...(await noticesOfUnansweringMembers(ports, snapshot, { reported, answers, change, after })),
    ...untried.map(
      ({ member, why }) =>
        `${member}: it was not checked whether PostgreSQL starts with these parameters (${why}).`,
    ),
  ];
  return { after, notices };
}

function valuesIn({ cluster, primary, standby, members }: ParameterLayersChange) {
  const layers = [cluster, primary, standby, ...Object.values(members ?? {})];
  return layers.flatMap((layer) => Object.entries(layer ?? {}));
}

function namesSetBy(change: ParameterLayersChange): readonly string[] {
  return valuesIn(change).flatMap(([name, value]) => (value === null ? [] : [name]));
}

function changesSharedLayer({ cluster, primary, standby }: ParameterLayersChange): boolean {
  return cluster !== undefined || primary !== undefined || standby !== undefined;
}

function affects(change: ParameterLayersChange, id: MemberId): boolean {
  return changesSharedLayer(change) || change.members?.[id] !== undefined;
}

/** Checks whether a member is unreachable, or has not been seen since this member started. */
function isOutOfReach(snapshot: ClusterSnapshot, id: MemberId): boolean {
  return isUnreachable(snapshot, id) || statusOf(snapshot, id) === null;
}

function failsToStart(snapshot: ClusterSnapshot, id: MemberId): boolean {
  const why = isUnreachable(snapshot, id) ? undefined : statusOf(snapshot, id)?.startProblem;
  return why !== undefined && !why.endsWith(OLD_PARAMETERS_SUFFIX);
}

/**
 * Checks whether the binaries on a member's host may answer in place of its server. They may if the server runs,
 * fails to start, or was stopped by an operator. A server that guacamole itself keeps down, as for an upgrade,
 * a rollback or a restore, may come back with other binaries or other data, so a check now would prove nothing.
 */
function canBinariesAnswer(snapshot: ClusterSnapshot, id: MemberId): boolean {
  const { state } = snapshot;
  if (isOutOfReach(snapshot, id) || blocksPromotion(state.upgrade) || state.wayBack?.memberId === id)
    return false;
  const kind = statusOf(snapshot, id)?.postgres.kind;
  if (kind === "primary" || kind === "standby" || kind === "unresponsive" || kind === "starting") return true;
  return kind === "stopped" && (failsToStart(snapshot, id) || memberById(state, id)?.stopped !== undefined);
}

/** Checks whether a server has not answered because it does not run, as opposed to being too busy. */
function isDown(snapshot: ClusterSnapshot, reported: SettingsAnswers, id: MemberId): boolean {
  const isStopped = statusOf(snapshot, id)?.postgres.kind === "stopped";
  return reported.get(id)?.ok !== true && (isStopped || failsToStart(snapshot, id));
}

/** Returns the parameters that a member starts with. Every server starts as a standby. */
function startParametersOf(layers: ParameterLayers, id: MemberId) {
  return parametersOf(layers, id, "standby") ?? {};
}

/** Refuses a value that was masked in an API answer and then sent back. @throws {ApiProblem} 422 */
function refuseMaskedValues(state: ClusterState, change: ParameterLayersChange): void {
  const maskedEntry = valuesIn(change).find(([name, value]) =>
    value === MASK ? defaultHidingRule(state)(name) : hasMask(value ?? ""),
  );
  if (maskedEntry === undefined) return;
  throw invalidInput(
    `${maskedEntry[0]}: '${MASK}' stands for a hidden value, and cannot be set. Nothing was changed.`,
    "Send the value itself, or leave it out.",
  );
}

/**
 * Refuses a change that would mix the cluster's WAL with that of an archive from before a major upgrade.
 * @throws {ApiProblem} 422
 */
function refusePreUpgradeArchive(
  state: ClusterState,
  { cluster, primary, standby, members }: ParameterLayersChange,
): void {
  for (const layer of [cluster, primary, standby, ...Object.values(members ?? {})]) {
    const why = formerArchiveRiskOf(state, layer ?? {}, layer === cluster);
    if (why === null) continue;
    throw new ApiProblem({
      status: 422,
      code: "parameter-refused",
      detail: `${why}, and their WAL would mix. Nothing was changed.`,
      hint: "Keep the present archive_command and restore_command, or set archive_mode=off. If you have emptied that archive, change the value so that it counts as new: append ' # emptied' to the command, or give the library with '.so' or its path.",
    });
  }
}

/** Refuses a change that needs the scope `admin` if the caller lacks it. @throws {ApiProblem} 403 */
function requireScopeForChange(
  caller: Caller,
  currentLayers: ParameterLayers,
  change: ParameterLayersChange,
): void {
  const adminOnlyNames = [
    ...new Set(
      valuesIn(change).flatMap(([name, value]) => (needsAdmin(currentLayers, name, value) ? [name] : [])),
    ),
  ];
  if (adminOnlyNames.length === 0 || includesScope(caller.scopes, "admin")) return;
  throw lacksScope(
    `${adminOnlyNames.join(", ")}: this can stop WAL archiving, run programs, load code, open files or hide damaged data. It needs a token of scope 'admin'; this one has ${scopesText(caller)}. Nothing was changed.`,
  );
}

/** Refuses the change if there are any issues. @throws {ApiProblem} 422 that lists all issues. */
async function refuseIssues(ports: ApiPorts, snapshot: ClusterSnapshot, issues: readonly ParameterIssue[]) {
  const [first] = issues;
  if (first === undefined) return;
  const unknownNameIssue = issues.find(({ code }) => code === "parameter-unknown");
  throw new ApiProblem({
    status: 422,
    code: first.code,
    detail: `${issues.map(({ message }) => message).join(" ")} Nothing was changed.`,
    errors: issues.map(({ name, message }) => ({ field: name, message })),
    // The suggestion of a similar name goes into the hint and not into `detail`, because the CLI uses the
    // names in `detail` to find the offending line of a spec file.
    hint:
      unknownNameIssue === undefined
        ? `'guacamole config show ${first.name}' shows its active value and its type or range.`
        : hintOnUnknownParameter(
            unknownNameIssue.name,
            await readSettingsOfAllMembers(ports, snapshot, null),
          ),
  });
}

/**
 * Returns a hint with the most similar known name. A library's parameter is compared only with parameters of
 * the same library, because PostgreSQL may have a built-in parameter of the same name.
 */
function hintOnUnknownParameter(name: string, answers: SettingsAnswers): string {
  const prefix = name.slice(0, name.indexOf(".") + 1);
  const knownSettings = [...answers.values()].flatMap((each) => (each.ok ? each.value.settings : []));
  const names = knownSettings
    .map((each) => each.name.toLowerCase())
    .filter((each) => each.startsWith(prefix));
  return `${didYouMean(name, names)} 'guacamole config show --all' lists the parameters.`.trimStart();
}

/**
 * Refuses a `max_prepared_transactions` below the number of prepared transactions. The test start cannot do
 * this alone, because it sees only the transactions that a checkpoint has written to disk.
 * @throws {ApiProblem} 422
 */
function refuseLowPreparedLimit(
  change: ParameterLayersChange,
  after: ParameterLayers,
  servers: readonly ServerAnswer[],
): void {
  if (!namesOf(change).includes(PREPARED_LIMIT_PARAMETER)) return;
  for (const { memberId, isPrimary, answer } of servers) {
    const wanted = Number(
      parametersOf(after, memberId, isPrimary ? "primary" : "standby")?.[PREPARED_LIMIT_PARAMETER],
    );
    const why = whyPreparedLimitTooLow(wanted, settingNamed(answer, PREPARED_LIMIT_PARAMETER)?.inUse);
    if (why !== null)
      throw new ApiProblem({
        status: 422,
        code: "parameter-refused",
        detail: `${why}. Nothing was changed.`,
      });
  }
}

/**
 * Refuses a `max_prepared_transactions` that may be lower than the present one, unless the required servers
 * could count their prepared transactions. This blocks no remedy: every start raises the limit to the value that
 * the data was written with.
 * @throws {ApiProblem} 503
 */
function refuseUncheckedPreparedLimit(
  { spec }: ClusterState,
  change: ParameterLayersChange,
  [unqueried]: readonly Member[],
): void {
  const wanted = change.cluster?.[PREPARED_LIMIT_PARAMETER];
  const present = spec.postgres?.parameters?.cluster?.[PREPARED_LIMIT_PARAMETER];
  if (unqueried === undefined || wanted == null || Number(wanted) >= Number(present)) return;
  throw new ApiProblem({
    status: 503,
    code: "member-unreachable",
    detail: `PostgreSQL on ${unqueried.name} cannot be queried, so it is not known whether ${PREPARED_LIMIT_PARAMETER} would be enough for its prepared transactions. Nothing was changed.`,
    hint: "Change the other parameters now, and this one when the server accepts sessions.",
    headers: { "retry-after": "1" },
  });
}

/**
 * Refuses a change while the first server is being initialized, because the starting server would miss the
 * change and need a restart. A change is allowed if that server is stopped, since a failing start may need
 * the change.
 * @throws {ApiProblem} 409
 */
function refuseDuringFirstStart(snapshot: ClusterSnapshot): void {
  const { initialization } = snapshot.state;
  if (initialization === null || statusOf(snapshot, initialization.memberId)?.postgres.kind === "stopped")
    return;
  throw conflict(
    "not-initialized",
    "PostgreSQL is still being initialized. Nothing was changed.",
    `Try again when it runs: ${adviceWithoutPrimary(snapshot)}.`,
  );
}

/**
 * Before the first start, reads the parameter definitions from the binaries of one host, and uses them as the
 * answer of every reachable member.
 */
async function readSettingsBeforeFirstStart(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  change: ParameterLayersChange,
): Promise<SettingsAnswers> {
  const answer = await readParameterDefinitions(ports, snapshot, namesSetBy(change));
  return new Map(
    stayingDataMembers(snapshot.state).map(({ id }) => [
      id,
      isUnreachable(snapshot, id) ? err("it cannot be reached") : answer,
    ]),
  );
}

/** Reads the settings of all data members' servers concurrently. */
export async function readSettingsOfAllMembers(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  names: readonly string[] | null,
): Promise<SettingsAnswers> {
  const answers = await Promise.all(
    stayingDataMembers(snapshot.state).map(async ({ id }) => {
      const answer = isUnreachable(snapshot, id)
        ? err("it cannot be reached")
        : await ports.ask(id, READ_SETTINGS, { names });
      return [id, answer] as const;
    }),
  );
  return new Map(answers);
}

function serversThatAnswered(state: ClusterState, answers: SettingsAnswers): readonly ServerAnswer[] {
  return stayingDataMembers(state).flatMap(({ id, name }) => {
    const answer = answers.get(id);
    if (answer?.ok !== true) return [];
    return [
      { memberId: id, memberName: name, isPrimary: state.reign?.primaryId === id, answer: answer.value },
    ];
  });
}

/**
 * Returns the members that must check the change. A change of a member's layer needs that member. A change of
 * the cluster's or a role's layer needs the primary, the standby leader in a standby cluster, or any one member
 * before the first start.
 */
function membersThatMustValidate(
  snapshot: ClusterSnapshot,
  change: ParameterLayersChange,
  reported: SettingsAnswers,
): readonly Member[] {
  const { state } = snapshot;
  const members = stayingDataMembers(state);
  const leadingId =
    state.reign?.primaryId ??
    state.following?.headId ??
    (members.find(({ id }) => reported.get(id)?.ok) ?? members[0])?.id;
  // A primary that has lost its host or its data cannot be replaced while the standbys do not start, so one of
  // those checks in its place.
  const substitute =
    leadingId !== undefined && reported.get(leadingId)?.ok !== true && !canBinariesAnswer(snapshot, leadingId)
      ? members.find(({ id }) => failsToStart(snapshot, id) && canBinariesAnswer(snapshot, id))
      : undefined;
  const decidingId = changesSharedLayer(change) ? (substitute?.id ?? leadingId) : undefined;
  return members.filter(({ id }) => id === decidingId || change.members?.[id] !== undefined);
}

interface ChangeToCheck {
  readonly change: ParameterLayersChange;
  readonly after: ParameterLayers;
}

/** Lets the binaries answer on each required member whose server has not answered, if they may. */
async function withAnswersOfBinaries(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  reported: SettingsAnswers,
  { requiredMembers, change, after }: ChangeToCheck & { readonly requiredMembers: readonly Member[] },
): Promise<SettingsAnswers> {
  const answers = await Promise.all(
    requiredMembers
      .filter(({ id }) => reported.get(id)?.ok !== true && canBinariesAnswer(snapshot, id))
      .map(async (member) => {
        const wanted = startParametersOf(after, member.id);
        return [member.id, await readDefinitionsOnHost(ports, member, namesSetBy(change), wanted)] as const;
      }),
  );
  return new Map([...reported, ...answers]);
}

/** @throws {ApiProblem} 503 if one of the members has not answered. */
function requireAnswers(members: readonly Member[], answers: SettingsAnswers): void {
  const missing = members.find(({ id }) => answers.get(id)?.ok !== true);
  if (missing === undefined) return;
  throw new ApiProblem({
    status: 503,
    code: "member-unreachable",
    detail: `PostgreSQL on ${missing.name} cannot check the parameters now (${whyNoAnswer(answers, missing)}). Nothing was changed.`,
    hint: "The check needs guacamole and the data on that host. It works while PostgreSQL fails to start, but not while it is down for an upgrade, a restore or a change of the primary. 'guacamole status' shows the member's state. 'guacamole config reset NAME' needs no check.",
    headers: { "retry-after": "1" },
  });
}

function whyNoAnswer(answers: SettingsAnswers, { id }: Member): string {
  const answer = answers.get(id);
  return answer === undefined || answer.ok ? "it was not asked" : answer.error;
}

/**
 * Returns a notice for each affected member whose server has not answered. A host on which PostgreSQL fails to
 * start tests the parameters, so that the notice says whether the change helps there. If it does not, the
 * change is accepted all the same, because the other hosts may need it.
 */
function noticesOfUnansweringMembers(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  { reported, answers, change, after }: ChangeToCheck & Record<"reported" | "answers", SettingsAnswers>,
): Promise<readonly string[]> {
  const describe = async (member: Member) => {
    const { id, name } = member;
    const passedNotice = `${name}: PostgreSQL's binaries on its host accept these parameters. That check allocates no shared memory, so see 'guacamole status' for the server itself.`;
    if (answers.get(id)?.ok === true) return passedNotice;
    const result =
      failsToStart(snapshot, id) && canBinariesAnswer(snapshot, id)
        ? testResultOf(await ports.ask(id, TRY_PARAMETERS, { parameters: startParametersOf(after, id) }))
        : null;
    if (result?.kind === "fits") return passedNotice;
    return result?.kind === "refused"
      ? `${name}: PostgreSQL would not start with these parameters either: ${result.why}. 'guacamole config set NAME=VALUE --member ${name}' gives it a value of its own.`
      : `${name}: its PostgreSQL has not checked the parameters (${whyNoAnswer(answers, member)}). It applies them when it is back.`;
  };
  return Promise.all(
    stayingDataMembers(snapshot.state)
      .filter(({ id }) => affects(change, id) && reported.get(id)?.ok !== true)
      .map(describe),
  );
}

interface UntestedMember {
  readonly memberId: MemberId;
  readonly member: string;
  readonly why: string;
}

/**
 * Lets each server test the new parameters for both roles: as a standby, which is how every server starts,
 * and as a primary.
 *
 * @param namesFor returns the parameters about which a server should query its libraries.
 * @returns one entry in `tried` for each test, and in `untried` the members that could not run a test.
 * @throws {ApiProblem} 422 with PostgreSQL's message if a server would not start.
 */
async function testOnAllServers(
  ports: ApiPorts,
  after: ParameterLayers,
  servers: readonly ServerAnswer[],
  namesFor: (server: ServerAnswer) => readonly string[],
): Promise<{
  readonly tried: readonly ServerAnswer[];
  readonly untried: readonly UntestedMember[];
}> {
  const resultsByServer = await Promise.all(
    servers.map(async (server) => {
      const { memberId, memberName } = server;
      const names = namesFor(server);
      const roles: readonly ParameterRole[] = ["standby", "primary"];
      const parametersByRole = roles.map((role) => parametersOf(after, memberId, role) ?? {});
      const distinctParameterSets = [
        ...new Map(parametersByRole.map((each) => [JSON.stringify(each), each])).values(),
      ];
      const results = await Promise.all(
        distinctParameterSets.map((each) =>
          ports
            .ask(memberId, TRY_PARAMETERS, { parameters: each, ...(names.length > 0 && { names }) })
            .then(testResultOf),
        ),
      );
      return results.map((result) => ({ server, memberId, member: memberName, result }));
    }),
  );
  const results = resultsByServer.flat();
  for (const { member, result } of results)
    if (result.kind === "refused") throw wouldNotStartProblem(member, result.why);
  const untestedMembers = results.flatMap(({ memberId, member, result }) =>
    result.kind === "unknown" ? [{ memberId, member, why: result.why }] : [],
  );
  const tried = results.map(({ server, result }) => ({
    ...server,
    libraries: result.kind === "fits" ? result.libraries : undefined,
  }));
  return { tried, untried: untestedMembers };
}

/** @throws {ApiProblem} 503 if there is a member among those whose test is required and could not run. */
function requireTests([untested]: readonly UntestedMember[]): void {
  if (untested === undefined) return;
  throw new ApiProblem({
    status: 503,
    code: "member-unreachable",
    detail: `It could not be checked whether PostgreSQL on ${untested.member} starts with these parameters: ${untested.why}. Nothing was changed.`,
    hint: "Try again in a moment.",
  });
}
