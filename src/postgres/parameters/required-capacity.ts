/**
 * Finds the minimum parameter values that PostgreSQL needs to start on a data directory, given its
 * replication slots, its replication origins (the progress of subscriptions) and its prepared transactions. A
 * new configuration with lower values is refused. Lower values that are already in the files are raised on
 * the command line.
 *
 * @see `StartupReplicationSlots`, `StartupReplicationOrigin` and `RecoverPreparedTransactions` in
 * PostgreSQL's source
 */
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { canDecodeOnDemand } from "../../cluster/replication/logical-slots.ts";
import { runShortProgram } from "../../system/program.ts";

/** The minimum value that the data requires for one parameter. */
export interface Requirement {
  readonly name: string;
  readonly minimum: string;
  readonly isMet: (value: string) => boolean;
  /** A message that states the minimum, and names the objects that require it. */
  readonly why: string;
}

interface Slot {
  readonly name: string;
  readonly isLogical: boolean;
}

/**
 * The layout of a slot's `state` file (`ReplicationSlotOnDisk`): a header of four 32-bit words, then the
 * slot's name, its database OID and its persistency.
 */
const SLOT_HEADER_BYTES = 16;
const SLOT_NAME_BYTES = 64;
const SLOT_STATE_BYTES_MIN = SLOT_HEADER_BYTES + SLOT_NAME_BYTES + 8;
const PERSISTENT = 0;
/**
 * The layout of `replorigin_checkpoint`: one entry for each origin, with one 32-bit word before the entries
 * and one after them.
 */
const ORIGIN_BYTES = 16;
const ORIGIN_FILE_OVERHEAD_BYTES = 8;
const SLOTS_LISTED_MAX = 5;

/**
 * Returns the minimum values with which PostgreSQL starts on this data directory. A parameter may occur more
 * than once.
 */
export function requiredCapacity(dataDirectory: string, major: number): readonly Requirement[] {
  const slots = slotsIn(dataDirectory);
  const logicalSlots = slots.filter(({ isLogical }) => isLogical);
  const originCount = countOrigins(dataDirectory);
  const preparedCount = fileNamesIn(join(dataDirectory, "pg_twophase")).length;
  const originsParameter = major < 18 ? "max_replication_slots" : "max_active_replication_origins";
  return [
    ...(logicalSlots.length === 0 || canDecodeOnDemand(major) ? [] : [logicalWalRequirement(logicalSlots)]),
    ...minimumCountRequirement(
      "max_replication_slots",
      slots.length,
      `replication slots: ${formatSlotNames(slots)}`,
    ),
    ...minimumCountRequirement(
      originsParameter,
      originCount,
      `the replication origins of subscriptions (${originCount} in use)`,
    ),
    ...minimumCountRequirement(
      "max_prepared_transactions",
      preparedCount,
      `prepared transactions: ${preparedCount} are listed in pg_prepared_xacts`,
    ),
  ];
}

function logicalWalRequirement(slots: readonly Slot[]): Requirement {
  return {
    name: "wal_level",
    minimum: "logical",
    isMet: (value) => value === "logical",
    why: `wal_level must be logical for logical replication slots: ${formatSlotNames(slots)}`,
  };
}

function minimumCountRequirement(name: string, count: number, requiredBy: string): readonly Requirement[] {
  if (count === 0) return [];
  const why = `${name} must be ${count} or more for ${requiredBy}`;
  return [{ name, minimum: String(count), isMet: (value) => Number(value) >= count, why }];
}

function formatSlotNames(slots: readonly Slot[]): string {
  const names = slots.slice(0, SLOTS_LISTED_MAX).map(({ name }) => name);
  return `${names.join(", ")}${slots.length > SLOTS_LISTED_MAX ? ` and ${slots.length - SLOTS_LISTED_MAX} more` : ""}`;
}

/**
 * Returns the `postgres` arguments that raise the parameters whose values in the configuration files are too
 * low for the data.
 */
export async function renderCapacityArguments(options: {
  readonly binDirectory: string;
  readonly dataDirectory: string;
  readonly major: number;
  /** The server's arguments, as `renderCommandLine` returns them. */
  readonly commandLine: readonly string[];
}): Promise<readonly string[]> {
  const { binDirectory, dataDirectory, major, commandLine } = options;
  const raisedValues = new Map<string, string>();
  for (const { name, minimum: least, isMet } of requiredCapacity(dataDirectory, major)) {
    const command = [join(binDirectory, "postgres"), ...commandLine, "-C", name];
    const showRun = raisedValues.has(name) ? null : await runShortProgram(command);
    // If PostgreSQL cannot read the configuration files, nothing is raised, and the start itself reports the
    // error.
    const value = showRun?.ok === true ? showRun.value.stdout.trim() : raisedValues.get(name);
    if (value !== undefined && !isMet(value)) raisedValues.set(name, least);
  }
  return [...raisedValues].flatMap(([name, value]) => ["-c", `${name}=${value}`]);
}

/** Returns the persistent replication slots in a data directory. */
export function slotsIn(dataDirectory: string): readonly Slot[] {
  const directory = join(dataDirectory, "pg_replslot");
  return fileNamesIn(directory).flatMap((name) => {
    const file = join(directory, name, "state");
    if (name.endsWith(".tmp") || !existsSync(file)) return [];
    const state = readFileSync(file);
    if (state.length < SLOT_STATE_BYTES_MIN) return [];
    const words = new Uint32Array(
      state.buffer.slice(state.byteOffset, state.byteOffset + SLOT_STATE_BYTES_MIN),
    );
    const [database, persistency] = words.slice((SLOT_HEADER_BYTES + SLOT_NAME_BYTES) / 4);
    return persistency === PERSISTENT ? [{ name, isLogical: database !== 0 }] : [];
  });
}

function countOrigins(dataDirectory: string): number {
  const file = join(dataDirectory, "pg_logical", "replorigin_checkpoint");
  if (!existsSync(file)) return 0;
  return Math.max(0, Math.floor((statSync(file).size - ORIGIN_FILE_OVERHEAD_BYTES) / ORIGIN_BYTES));
}

function fileNamesIn(directory: string): readonly string[] {
  return existsSync(directory) ? readdirSync(directory) : [];
}
