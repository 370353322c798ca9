/**
 * Translates the spec's setting `backups.archive`. Clients send and see this setting, but the cluster stores
 * the PostgreSQL parameters that it stands for.
 */

import { posix } from "node:path";
import { type Static, t } from "elysia";
import { isSameJson } from "../../base/json-hash.ts";
import {
  type ArchiveCommands,
  type ArchiveSetting,
  archiveDirectoryOf,
  archiveSettingOf,
  directoryCommands,
  directoryInCommand,
  isArchiveModeOn,
  PLAIN_PGBACKREST,
  stanzaCommands,
  withoutMajor,
} from "../../cluster/backup/archive-setting.ts";
import { STANZA } from "../../cluster/backup/backup-tool.ts";
import { TRY_ARCHIVE } from "../../cluster/backup/calls.ts";
import { ARCHIVE_COMMANDS } from "../../cluster/parameters/parameter-rules.ts";
import { changedLayers, namesOf, type ParameterChanges } from "../../cluster/parameters/parameters.ts";
import { type ClusterSpec, postgresWithoutDefaults } from "../../cluster/spec/spec.ts";
import { isUnreachable } from "../../decision/cluster-snapshot.ts";
import { stayingDataMembers } from "../../decision/cluster-view.ts";
import { mayDo, scopesText } from "../http/access.ts";
import { conflict, lacksScope, outcomeProblem } from "../http/problem.ts";
import { closed, ONE_LINE, orNull } from "../http/schema.ts";
import { contradiction, type SpecCall, withSections } from "../spec/section.ts";

const FIELD = "backups.archive";
/** The feature level from which no member can go back to a release without `guacamole wal`. */
const LEVEL = 7;
const NOT_SHARED =
  "the directory is empty on this host but not on another, so it is not shared. Mount the same storage on every host";
/** The parameters that say how WAL is archived and fetched. */
const ARCHIVERS = [...ARCHIVE_COMMANDS, "archive_library"];
/**
 * The parameters that the setting adds unless they are set. `archive_timeout` makes a server with few writes
 * archive its WAL too.
 */
const DEFAULTS = { archive_mode: "on", archive_timeout: "1min" };

export const archiveDirectorySchema = (description: string) =>
  t.String({ pattern: ONE_LINE, minLength: 1, maxLength: 500, description });

export const ArchiveSettingSchema = orNull(
  t.Object(
    {
      directory: t.Optional(
        archiveDirectorySchema("Archive WAL to this directory, which must exist on every host"),
      ),
      stanza: t.Optional(
        t.String({ pattern: STANZA.source, description: "Archive WAL to this pgBackRest stanza" }),
      ),
    },
    {
      ...closed,
      description:
        "WAL archiving: give `directory` or `stanza`. It sets `archive_command` and `restore_command`, and also `archive_mode` and `archive_timeout` unless they are set. If omitted, archiving is unchanged; null turns `archive_mode` off",
    },
  ),
);

type Call = SpecCall & { readonly isDryRun: boolean };
type Sent = Static<typeof ArchiveSettingSchema> | undefined;

/**
 * Returns the spec as clients see it: without the `archive_command` and `restore_command` that the setting
 * stands for.
 */
export function withoutArchiveCommands(spec: ClusterSpec): ClusterSpec {
  if (archiveSettingOf(spec) === null) return spec;
  return withParameters(spec, { archive_command: null, restore_command: null });
}

/**
 * Returns `target` with the parameters of the archive setting that was sent. If the request has no such
 * setting, the current one is retained.
 *
 * @throws {ApiProblem} 403, 409 if a host cannot archive to that location, or 422.
 */
export async function withArchiveSetting(
  call: Call,
  target: ClusterSpec,
  sent: Sent,
): Promise<{ readonly target: ClusterSpec; readonly notices: readonly string[] }> {
  const { spec } = call.state;
  const present = archiveSettingOf(spec);
  const had = spec.postgres?.parameters?.cluster ?? {};
  const { cluster = {} } = target.postgres?.parameters ?? {};
  // The parameters can lack the commands, or contradict the setting, only if this request has replaced them.
  const isReplaced = !isSameJson(target.postgres, spec.postgres);
  const written = isReplaced ? ARCHIVERS.filter((name) => cluster[name] && cluster[name] !== had[name]) : [];
  const kept: ParameterChanges =
    present === null ? {} : Object.fromEntries(ARCHIVE_COMMANDS.map((name) => [name, had[name] ?? null]));
  const result = (changes: ParameterChanges, notices: readonly string[] = []) => ({
    target: withParameters(target, changes),
    notices,
  });
  // Turning archiving off retains both commands. Without `archive_command`, PostgreSQL would accumulate all
  // WAL until its restart, and restores need `restore_command`.
  if (sent === null)
    return result({ ...kept, ...cluster, ...(isArchiveModeOn(had) ? { archive_mode: "off" } : {}) });
  if (sent === undefined) {
    if (present === null || !isReplaced) return result({});
    const defaults = written.length > 0 ? {} : DEFAULTS;
    const library = written.includes("archive_library") ? { archive_command: null } : {};
    return result({
      ...defaults,
      archive_mode: had["archive_mode"] ?? null,
      ...kept,
      ...library,
      ...cluster,
    });
  }
  const wanted = settingFrom(sent);
  const isOff = cluster["archive_mode"] !== undefined && !isArchiveModeOn(cluster);
  const isTurnedOff = isOff && cluster["archive_mode"] !== had["archive_mode"];
  const [other] = [...written, ...(isTurnedOff ? ["archive_mode"] : [])];
  if (other !== undefined)
    throw contradiction(FIELD, `it sets ${other}, which postgres.parameters sets too. Leave out one of them`);
  const inUse = present === null ? [] : [present, { directory: archiveDirectoryOf(spec) }];
  const isSame = inUse.some((each) => isSameJson(each, wanted));
  const { commands, notices } = isSame
    ? { commands: (await renewed(call, wanted)) ?? kept, notices: [] }
    : await tried(call, target, wanted);
  if (isSame && !isReplaced) return result(commands);
  const library = cluster["archive_library"] ? { archive_library: null } : {};
  return result(
    { ...DEFAULTS, ...cluster, ...(isOff ? { archive_mode: "on" } : {}), ...library, ...commands },
    notices,
  );
}

/**
 * Validates and normalizes an archive directory. The result has no trailing slash.
 * @throws {ApiProblem} 422
 */
export function archiveDirectoryFrom(field: string, sent: string): string {
  if (!sent.startsWith("/")) throw contradiction(field, "it must be an absolute path");
  return posix.resolve(sent);
}

/** Checks that every member has the command `guacamole wal`. @throws {ApiProblem} 409 */
export function requireWalCommand({ featureLevel }: SpecCall["state"]): void {
  if (featureLevel >= LEVEL) return;
  throw conflict(
    "archive-refused",
    "Members of this cluster may still run a release that does not support this archive setting. Nothing was changed.",
    "Upgrade guacamole on every host, then run 'guacamole upgrade finish'.",
  );
}

function settingFrom({ directory, stanza }: NonNullable<Sent>): ArchiveSetting {
  if (stanza !== undefined && directory === undefined) return { stanza };
  if (directory === undefined || stanza !== undefined)
    throw contradiction(FIELD, "it needs either 'directory' or 'stanza'");
  return { directory: archiveDirectoryFrom(`${FIELD}.directory`, directory) };
}

/** Has every reachable host test a new archive setting, and returns the commands for that setting. */
async function tried(
  call: Call,
  target: ClusterSpec,
  wanted: ArchiveSetting,
): Promise<{ readonly commands: ArchiveCommands; readonly notices: readonly string[] }> {
  const { caller, state } = call;
  if (!mayDo(caller.scopes, "admin"))
    throw lacksScope(
      `Changing ${FIELD} needs a token of scope 'admin'; this one has ${scopesText(caller)}. Nothing was changed.`,
    );
  requireWalCommand(state);
  // A drill refuses the test, because the hosts would write to the archive.
  if (state.isDrill === true) throw outcomeProblem({ ok: false, code: "drill" });
  const { cluster: _cluster, ...others } = target.postgres?.parameters ?? {};
  const overriding = namesOf(others).find((name) => [...ARCHIVERS, "archive_mode"].includes(name));
  if (overriding !== undefined)
    throw contradiction(
      FIELD,
      `${overriding} is set for a role or a member, and would override it. Reset that first`,
    );
  // If archiving was turned off or partly changed, it resumes in the subdirectory of the current major
  // version.
  const had = state.spec.postgres?.parameters?.cluster ?? {};
  const [last = null] = ARCHIVE_COMMANDS.flatMap((name) => directoryInCommand(had[name] ?? "") ?? []);
  const place =
    "directory" in wanted && last !== null && withoutMajor(last) === wanted.directory
      ? { directory: last }
      : wanted;
  let answers = await askHosts(call, place);
  const reached = answers.filter(({ answer }) => answer !== null);
  const [marker] = reached;
  const isNew = reached.every(({ answer }) => answer?.ok && answer.value.isEmpty);
  // One host writes a marker file into the empty directory. The other hosts prove that they share the storage
  // by seeing that file. A dry run uses a separate marker file, which does not make the directory an archive.
  if (isNew && marker !== undefined) {
    const marked = call.isDryRun
      ? { ...place, trial: Buffer.from(call.ports.newSalt(4)).readUInt32BE() }
      : place;
    await call.ports.ask(marker.id, TRY_ARCHIVE, { ...marked, marks: true });
    answers = await askHosts(call, marked);
    // After a dry run or a failed test, the marker file is removed. It may lie in that host's unmounted mount
    // point, which would then look like the archive whenever the disk is not mounted.
    if (
      call.isDryRun ||
      answers.some(({ answer }) => answer !== null && (!answer.ok || answer.value.isEmpty))
    )
      await call.ports.ask(marker.id, TRY_ARCHIVE, { ...marked, unmarks: true });
  }
  const problems = answers.flatMap(({ name, answer }) => {
    if (answer?.ok && answer.value.isEmpty) return [{ name, problem: NOT_SHARED }];
    const problem = answer?.ok === false ? `the test did not run (${answer.error})` : answer?.value.problem;
    return problem == null ? [] : [{ name, problem }];
  });
  const told = [...Map.groupBy(problems, ({ problem }) => problem)].map(
    ([problem, hosts]) => `On ${hosts.map(({ name }) => name).join(", ")}: ${problem}.`,
  );
  if (told.length > 0) throw conflict("archive-refused", `${told.join(" ")} Nothing was changed.`);
  const notices = answers.flatMap(({ name, answer }) =>
    answer === null ? `${name} cannot be reached, so it is not known whether it can archive there.` : [],
  );
  if ("directory" in place) {
    if (target.backups?.retention !== undefined && last !== place.directory)
      notices.push(
        `The retention removes the WAL in ${place.directory} that no backup in 'guacamole backup list' needs.`,
      );
    return { commands: directoryCommands(place.directory), notices };
  }
  const calls = answers.flatMap(({ answer }) => (answer?.ok ? (answer.value.pgbackrest ?? []) : []));
  const [first = PLAIN_PGBACKREST] = calls;
  if (calls.every((each) => isSameJson(each, first)))
    return { commands: stanzaCommands(place.stanza, first), notices };
  throw conflict(
    "archive-refused",
    "The hosts differ in program or config-file under [backup] of guacamole.toml, but all must use the same archive_command. Nothing was changed.",
    "Use the same paths on every host; the files' contents may differ.",
  );
}

/**
 * Rebuilds the commands of the current stanza from the hosts' configuration files, if all hosts agree on how
 * to call pgBackRest. Returns null if the commands stay as they are.
 */
async function renewed(call: SpecCall, setting: ArchiveSetting): Promise<ArchiveCommands | null> {
  if (!("stanza" in setting) || !mayDo(call.caller.scopes, "admin")) return null;
  const calls = (await askHosts(call, setting)).map(({ answer }) =>
    answer?.ok ? answer.value.pgbackrest : undefined,
  );
  const [first] = calls;
  return first !== undefined && calls.every((each) => isSameJson(each, first))
    ? stanzaCommands(setting.stanza, first)
    : null;
}

/** Has each host with data test the setting. An `answer` is null if that member is unreachable. */
function askHosts({ ports, snapshot, state }: SpecCall, setting: ArchiveSetting) {
  const request = {
    ...setting,
    ...(state.systemIdentifier == null ? {} : { system: state.systemIdentifier }),
  };
  return Promise.all(
    stayingDataMembers(state).map(async ({ id, name }) => ({
      id,
      name,
      answer: isUnreachable(snapshot, id) ? null : await ports.ask(id, TRY_ARCHIVE, request),
    })),
  );
}

function withParameters(spec: ClusterSpec, cluster: ParameterChanges): ClusterSpec {
  if (Object.keys(cluster).length === 0) return spec;
  const { parameters = {}, drift } = spec.postgres ?? {};
  const { cluster: _before, ...others } = parameters;
  const changed = changedLayers({ cluster: parameters.cluster ?? {} }, { cluster }, []);
  return withSections(spec, { postgres: postgresWithoutDefaults({ ...changed, ...others }, drift) });
}
