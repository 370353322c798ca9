/**
 * Decides which parameters of the existing servers go into the spec. The primary's values apply to the whole
 * cluster, and a standby's differing values apply to its member only.
 */

import type { Member } from "../member.ts";
import {
  isStandbyLimit,
  RESTORE_COMMAND_PARAMETER,
  WAL_SENDERS_MIN,
  whyManagedByGuacamole,
} from "../parameters/parameter-rules.ts";
import { normalizeValue, showValue, whyValueTextInvalid } from "../parameters/parameter-value.ts";
import { type ParameterLayers, type Parameters, parseParameterName } from "../parameters/parameters.ts";
import { isSameValue } from "../parameters/shown-value.ts";
import type { ExistingParameter, ExistingServer, ExistingSetting } from "./existing-server.ts";

/**
 * These parameters name the locations of the former service's files, and mean nothing to a server that
 * guacamole starts.
 */
export const FORMER_SERVICE_PARAMETERS: ReadonlySet<string> = new Set([
  "external_pid_file",
  "stats_temp_directory",
]);

/**
 * `archive_cleanup_command` removes WAL from the archive, and runs only on a standby. It stays with the
 * member that has it, because no other server may run it.
 */
const HOST_ONLY_PARAMETER = "archive_cleanup_command";

/**
 * These parameters get the same value on all members, because a standby's differing value would break the
 * cluster once that standby is the primary.
 */
const CLUSTER_WIDE_PARAMETERS: ReadonlySet<string> = new Set([
  "archive_mode",
  "default_transaction_read_only",
  "max_replication_slots",
  RESTORE_COMMAND_PARAMETER,
  "wal_level",
]);

/** The settings and slots of an existing server, with the member on its host. */
export interface MemberServer {
  readonly member: Member;
  readonly server: Pick<ExistingServer, "settings" | "parameters" | "slots">;
}

/**
 * Returns the settings that stay in effect under guacamole: all except the ones that guacamole manages, and
 * the locations of the former service's files.
 */
export function adoptedSettings(settings: readonly ExistingSetting[]): readonly ExistingSetting[] {
  return settings.filter(
    ({ name }) => whyManagedByGuacamole(name) === null && !FORMER_SERVICE_PARAMETERS.has(name),
  );
}

/** Returns those of the primary's settings that every member gets. */
export function sharedSettings(settings: readonly ExistingSetting[]): readonly ExistingSetting[] {
  return adoptedSettings(settings).filter(({ name }) => name !== HOST_ONLY_PARAMETER);
}

/** Checks whether the setting's name and value are valid in the spec. */
export function fitsSpec({ name, value }: ExistingSetting): boolean {
  return parseParameterName(name) !== null && whyValueTextInvalid(value) === null;
}

/** Formats a parameter's value as it can be written in a configuration file. */
export function configTextOf(parameter: ExistingParameter): string {
  const { name, type, setting, unit } = parameter;
  if (/_(?:permissions|file_mode)$/.test(name) && type === "integer")
    return `0${Number(setting).toString(8)}`;
  return type === "real" && Number(setting) > 0 ? `${setting}${unit ?? ""}` : showValue(parameter);
}

/** Checks whether the server runs with this value, even if it is spelled differently. */
export function runsWith(server: MemberServer["server"], name: string, value: string): boolean {
  if (server.settings.some((each) => each.name === name && each.value === value)) return true;
  const parameter = server.parameters?.find((each) => each.name === name);
  if (parameter === undefined) return false;
  const normalized = normalizeValue(value, { ...parameter, min: null, max: null });
  return normalized.ok && isSameValue(normalized.value, parameter);
}

/**
 * Returns the spec's cluster-wide and per-member parameters with which each server keeps its values, except
 * where all members need the same value.
 */
export function adoptedLayers(primary: MemberServer, standbys: readonly MemberServer[]): ParameterLayers {
  const cluster = clusterLayer(primary, standbys);
  const isMemberSpecific = ({ server }: MemberServer, { name, value }: ExistingSetting) => {
    if (name === HOST_ONLY_PARAMETER) return value !== "";
    if (server === primary.server || CLUSTER_WIDE_PARAMETERS.has(name) || isStandbyLimit(name)) return false;
    // With an empty `archive_command`, this standby would archive nothing after a promotion.
    if (name === "archive_command" && value === "") return false;
    return !runsWith(primary.server, name, value);
  };
  const members = [primary, ...standbys].flatMap((each) => {
    const memberSettings = adoptedSettings(each.server.settings).filter((setting) =>
      isMemberSpecific(each, setting),
    );
    return memberSettings.length === 0 ? [] : [[each.member.id, layerOf(memberSettings)] as const];
  });
  return { cluster, members: Object.fromEntries(members) };
}

function clusterLayer({ server }: MemberServer, standbys: readonly MemberServer[]): Parameters {
  const primaryValues = layerOf(sharedSettings(server.settings));
  // Only standbys need `restore_command`, so the primary often has none, and a standby's is used.
  const [restoreCommand] = [server, ...standbys.map((each) => each.server)]
    .flatMap(({ settings }) => settings)
    .filter((each) => each.name === RESTORE_COMMAND_PARAMETER && each.value !== "" && fitsSpec(each));
  const walSenderLimit = Number(primaryValues["max_wal_senders"] ?? WAL_SENDERS_MIN);
  return {
    // With guacamole's default limit, PostgreSQL could invalidate slots that had no limit before.
    ...(server.slots.length > 0 ? { max_slot_wal_keep_size: "-1" } : {}),
    ...primaryValues,
    ...(restoreCommand === undefined ? {} : { [RESTORE_COMMAND_PARAMETER]: restoreCommand.value }),
    ...(walSenderLimit < WAL_SENDERS_MIN ? { max_wal_senders: String(WAL_SENDERS_MIN) } : {}),
  };
}

function layerOf(settings: readonly ExistingSetting[]): Parameters {
  return Object.fromEntries(settings.filter(fitsSpec).map(({ name, value }) => [name, value]));
}
