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
import { decodesOnDemand } from "../../cluster/replication/logical-slots.ts";
import { askProgram } from "../../system/program.ts";

/** The minimum value that the data requires for one parameter. */
export interface Requirement {
  readonly name: string;
  readonly least: string;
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
const HEAD_BYTES = 16;
const NAME_BYTES = 64;
const STATE_BYTES = HEAD_BYTES + NAME_BYTES + 8;
const PERSISTENT = 0;
/**
 * The layout of `replorigin_checkpoint`: one entry for each origin, with one 32-bit word before the entries
 * and one after them.
 */
const ORIGIN_BYTES = 16;
const AROUND_ORIGINS_BYTES = 8;
const NAMED_MAX = 5;

/**
 * Returns the minimum values with which PostgreSQL starts on this data directory. A parameter may occur more
 * than once.
 */
export function requiredCapacity(dataDirectory: string, major: number): readonly Requirement[] {
  const slots = slotsIn(dataDirectory);
  const logical = slots.filter(({ isLogical }) => isLogical);
  const origins = originsIn(dataDirectory);
  const prepared = namesIn(join(dataDirectory, "pg_twophase")).length;
  const originsLimit = major < 18 ? "max_replication_slots" : "max_active_replication_origins";
  return [
    ...(logical.length === 0 || decodesOnDemand(major) ? [] : [logicalWal(logical)]),
    ...atLeast("max_replication_slots", slots.length, `replication slots: ${listed(slots)}`),
    ...atLeast(originsLimit, origins, `the replication origins of subscriptions (${origins} in use)`),
    ...atLeast(
      "max_prepared_transactions",
      prepared,
      `prepared transactions: ${prepared} are listed in pg_prepared_xacts`,
    ),
  ];
}

function logicalWal(slots: readonly Slot[]): Requirement {
  return {
    name: "wal_level",
    least: "logical",
    isMet: (value) => value === "logical",
    why: `wal_level must be logical for logical replication slots: ${listed(slots)}`,
  };
}

function atLeast(name: string, count: number, what: string): readonly Requirement[] {
  if (count === 0) return [];
  const why = `${name} must be ${count} or more for ${what}`;
  return [{ name, least: String(count), isMet: (value) => Number(value) >= count, why }];
}

function listed(slots: readonly Slot[]): string {
  const names = slots.slice(0, NAMED_MAX).map(({ name }) => name);
  return `${names.join(", ")}${slots.length > NAMED_MAX ? ` and ${slots.length - NAMED_MAX} more` : ""}`;
}

/**
 * Returns the `postgres` arguments that raise the parameters whose values in the configuration files are too
 * low for the data.
 */
export async function renderRequiredCapacity(options: {
  readonly binDirectory: string;
  readonly dataDirectory: string;
  readonly major: number;
  /** The server's arguments, as `renderCommandLine` returns them. */
  readonly commandLine: readonly string[];
}): Promise<readonly string[]> {
  const { binDirectory, dataDirectory, major, commandLine } = options;
  const raised = new Map<string, string>();
  for (const { name, least, isMet } of requiredCapacity(dataDirectory, major)) {
    const command = [join(binDirectory, "postgres"), ...commandLine, "-C", name];
    const asked = raised.has(name) ? null : await askProgram(command);
    // If PostgreSQL cannot read the configuration files, nothing is raised, and the start itself reports the
    // error.
    const value = asked?.ok === true ? asked.value.stdout.trim() : raised.get(name);
    if (value !== undefined && !isMet(value)) raised.set(name, least);
  }
  return [...raised].flatMap(([name, value]) => ["-c", `${name}=${value}`]);
}

/** Returns the persistent replication slots in a data directory. */
export function slotsIn(dataDirectory: string): readonly Slot[] {
  const directory = join(dataDirectory, "pg_replslot");
  return namesIn(directory).flatMap((name) => {
    const file = join(directory, name, "state");
    if (name.endsWith(".tmp") || !existsSync(file)) return [];
    const state = readFileSync(file);
    if (state.length < STATE_BYTES) return [];
    const words = new Uint32Array(state.buffer.slice(state.byteOffset, state.byteOffset + STATE_BYTES));
    const [database, persistency] = words.slice((HEAD_BYTES + NAME_BYTES) / 4);
    return persistency === PERSISTENT ? [{ name, isLogical: database !== 0 }] : [];
  });
}

function originsIn(dataDirectory: string): number {
  const file = join(dataDirectory, "pg_logical", "replorigin_checkpoint");
  if (!existsSync(file)) return 0;
  return Math.max(0, Math.floor((statSync(file).size - AROUND_ORIGINS_BYTES) / ORIGIN_BYTES));
}

function namesIn(directory: string): readonly string[] {
  return existsSync(directory) ? readdirSync(directory) : [];
}
