/** Which parameters of the servers go into the spec: the primary's for the cluster, and a standby's own for its member. */

import type { Member } from "../member.ts";
import {
  isStandbyLimit,
  ownerOf,
  USED_BY_GUACAMOLE,
  WAL_SENDERS_MIN,
} from "../parameters/parameter-rules.ts";
import { normalizeValue, showValue, validateText } from "../parameters/parameter-value.ts";
import { type ParameterLayers, type Parameters, parseParameterName } from "../parameters/parameters.ts";
import { isSameValue } from "../parameters/shown-value.ts";
import type { ExistingParameter, ExistingServer, ExistingSetting } from "./existing-server.ts";

/** They say where the old files are, and mean nothing to a server that has files of its own. */
export const OF_THE_OLD_FILES: ReadonlySet<string> = new Set(["external_pid_file", "stats_temp_directory"]);

/** It removes WAL from the archive, and only on a standby: no other server may get it. */
const OF_ONE_HOST = "archive_cleanup_command";

/** A standby's own value would break the cluster once that standby is the primary. */
const OF_ALL: ReadonlySet<string> = new Set([
  "archive_mode",
  "default_transaction_read_only",
  "max_replication_slots",
  USED_BY_GUACAMOLE,
  "wal_level",
]);

/** A server, with the member on its host. */
export interface ReadServer {
  readonly member: Member;
  readonly server: Pick<ExistingServer, "settings" | "parameters" | "slots">;
}

/** Those that go on under guacamole. */
export function keptSettings(settings: readonly ExistingSetting[]): readonly ExistingSetting[] {
  return settings.filter(({ name }) => ownerOf(name) === null && !OF_THE_OLD_FILES.has(name));
}

/** Those of the primary that every member gets. */
export function sharedSettings(settings: readonly ExistingSetting[]): readonly ExistingSetting[] {
  return keptSettings(settings).filter(({ name }) => name !== OF_ONE_HOST);
}

/** Whether the spec can hold it. */
export function fitsSpec({ name, value }: ExistingSetting): boolean {
  return parseParameterName(name) !== null && validateText(value) === null;
}

/** The value as a file may say it. */
export function textOf(parameter: ExistingParameter): string {
  const { name, type, setting, unit } = parameter;
  if (/_(?:permissions|file_mode)$/.test(name) && type === "integer")
    return `0${Number(setting).toString(8)}`;
  return type === "real" && Number(setting) > 0 ? `${setting}${unit ?? ""}` : showValue(parameter);
}

/** Whether the server runs with this value. */
export function runsWith(server: ReadServer["server"], name: string, value: string): boolean {
  if (server.settings.some((each) => each.name === name && each.value === value)) return true;
  const parameter = server.parameters?.find((each) => each.name === name);
  if (parameter === undefined) return false;
  const normalized = normalizeValue(value, { ...parameter, min: null, max: null });
  return normalized.ok && isSameValue(normalized.value, parameter);
}

/** The layers of the spec that give each server the values that it has, as far as a cluster can. */
export function adoptedLayers(primary: ReadServer, standbys: readonly ReadServer[]): ParameterLayers {
  const cluster = clusterLayer(primary, standbys);
  const isOwn = ({ server }: ReadServer, { name, value }: ExistingSetting) => {
    if (name === OF_ONE_HOST) return value !== "";
    if (server === primary.server || OF_ALL.has(name) || isStandbyLimit(name)) return false;
    // Without a command it would archive nothing as the primary.
    if (name === "archive_command" && value === "") return false;
    return !runsWith(primary.server, name, value);
  };
  const members = [primary, ...standbys].flatMap((each) => {
    const own = keptSettings(each.server.settings).filter((setting) => isOwn(each, setting));
    return own.length === 0 ? [] : [[each.member.id, layerOf(own)] as const];
  });
  return { cluster, members: Object.fromEntries(members) };
}

function clusterLayer({ server }: ReadServer, standbys: readonly ReadServer[]): Parameters {
  const said = layerOf(sharedSettings(server.settings));
  // Only standbys need it, so the primary often has none.
  const [restoreCommand] = [server, ...standbys.map((each) => each.server)]
    .flatMap(({ settings }) => settings)
    .filter((each) => each.name === USED_BY_GUACAMOLE && each.value !== "" && fitsSpec(each));
  const senders = Number(said["max_wal_senders"] ?? WAL_SENDERS_MIN);
  return {
    // guacamole's own limit would let PostgreSQL give up slots that had none.
    ...(server.slots.length > 0 ? { max_slot_wal_keep_size: "-1" } : {}),
    ...said,
    ...(restoreCommand === undefined ? {} : { [USED_BY_GUACAMOLE]: restoreCommand.value }),
    ...(senders < WAL_SENDERS_MIN ? { max_wal_senders: String(WAL_SENDERS_MIN) } : {}),
  };
}

function layerOf(settings: readonly ExistingSetting[]): Parameters {
  return Object.fromEntries(settings.filter(fitsSpec).map(({ name, value }) => [name, value]));
}
