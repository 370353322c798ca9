/**
 * The capacity without which PostgreSQL does not start on a data directory: for its replication slots, the progress of its subscriptions,
 * and its prepared transactions. A new configuration with less is refused, and one that is in place already is raised.
 *
 * @see `StartupReplicationSlots`, `StartupReplicationOrigin` and `RecoverPreparedTransactions` in PostgreSQL's source
 */
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { decodesOnDemand } from "../../cluster/replication/logical-slots.ts";
import { askProgram } from "../../system/program.ts";

/** The least value of a parameter. */
export interface Requirement {
  readonly name: string;
  readonly least: string;
  readonly isMet: (value: string) => boolean;
  /** Names the objects that require it. */
  readonly why: string;
}

interface Slot {
  readonly name: string;
  readonly isLogical: boolean;
}

/** Of `ReplicationSlotOnDisk`: a head of four words, the name, the database and how long the slot is to last. */
const HEAD_BYTES = 16;
const NAME_BYTES = 64;
const STATE_BYTES = HEAD_BYTES + NAME_BYTES + 8;
const PERSISTENT = 0;
/** Of `replorigin_checkpoint`: a word before its entries, and one after. */
const ORIGIN_BYTES = 16;
const AROUND_ORIGINS_BYTES = 8;
const NAMED_MAX = 5;

/** The least values with which this data starts. A parameter may be named more than once. */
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

/** Arguments of `postgres` that raise the parameters that are too low in its files. */
export async function renderRequiredCapacity(options: {
  readonly binDirectory: string;
  readonly dataDirectory: string;
  readonly major: number;
  /** As `renderCommandLine` has it. */
  readonly commandLine: readonly string[];
}): Promise<readonly string[]> {
  const { binDirectory, dataDirectory, major, commandLine } = options;
  const raised = new Map<string, string>();
  for (const { name, least, isMet } of requiredCapacity(dataDirectory, major)) {
    const command = [join(binDirectory, "postgres"), ...commandLine, "-C", name];
    const asked = raised.has(name) ? null : await askProgram(command);
    // Files that cannot be read: the start itself says why.
    const value = asked?.ok === true ? asked.value.stdout.trim() : raised.get(name);
    if (value !== undefined && !isMet(value)) raised.set(name, least);
  }
  return [...raised].flatMap(([name, value]) => ["-c", `${name}=${value}`]);
}

/** Those that outlast a start. */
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
