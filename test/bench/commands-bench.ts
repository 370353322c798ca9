/** How long everyday commands take on a new cluster and on a large one, from the start of the process to its exit. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { ClusterLife, makeCluster, socketOf } from "../support/cluster-life.ts";
import { realClock } from "../support/postgres/postgres-clock.ts";
import { guacamole } from "../support/tested-binary.ts";
import type { CleanUps } from "./clean-ups.ts";
import { numbered } from "./growth/fixtures.ts";
import { median } from "./measured.ts";
import { say } from "./program.ts";
import { table } from "./publish.ts";

const ROLES = 1_000;
const DATABASES = 100;
const RULES = 1_000;
/** The members finish what one command has started before the next one is timed. */
const REST_MS = 250;
const SWITCHOVER_REST_MS = 1_500;
const STATUS = "`status`";
const FIRST_SWITCHOVER = "`switchover` before the first checkpoint, once";
const DOWNTIME = ": write downtime";

/** The milliseconds of each round, by the label of their row. */
type Times = Record<string, number[]>;

export interface CommandTimes {
  readonly new: Times;
  readonly large: Times;
}

/** A cluster whose commands are timed at its first member, whichever role that has. */
class TimedCluster {
  readonly life = new ClusterLife(makeCluster(3));
  readonly times: Times = {};
  readonly #specFile: string;

  constructor(specFile: string) {
    this.#specFile = specFile;
  }

  /** Applies the roles, databases and rules of a large cluster, and waits until every server has the databases. */
  async grow(): Promise<void> {
    const { life } = this;
    writeFileSync(this.#specFile, JSON.stringify(largeSpec()));
    await life.command("apply", "--file", this.#specFile);
    const count = "SELECT count(*) FROM pg_database WHERE datname LIKE 'tenant%'";
    for (const member of life.cluster.members)
      await life.until(
        `${member.name} has the databases`,
        async () => (await life.sql(member, count)) === `${DATABASES}`,
      );
  }

  /** Writes what the servers would write with their next regular checkpoint. */
  async checkpoint(): Promise<void> {
    const { life } = this;
    for (const member of [await life.primary(), ...(await life.standbys())]) {
      const error = await life.sql(member, "CHECKPOINT");
      if (error !== "") throw new Error(error);
    }
  }

  async timeChanges(round: number): Promise<void> {
    const role = `app${round}`;
    await this.#time(STATUS, "status");
    await this.#time("`role set`", "role", "set", role, "--login");
    await this.#time("`database set`, a new one", "database", "set", role, "--owner", role);
    await this.#time("`database set`, a change", "database", "set", role, "--connection-limit", "50");
    await this.#time("`config set`", "config", "set", `work_mem=${4 + round}MB`);
    await this.#time("`hba add`", "hba", "add", `hostssl ${role} ${role} 10.200.0.0/16 scram-sha-256`);
    writeFileSync(this.#specFile, await this.life.command("spec", "export"));
    await this.#time("`apply` of an unchanged export", "apply", "--file", this.#specFile);
  }

  /** @throws {Error} if the switchover has lost a row. */
  async timeSwitchover(label: string): Promise<void> {
    const { life } = this;
    await Bun.sleep(SWITCHOVER_REST_MS);
    const fromMs = realClock.nowMs();
    await this.#time(label, "switchover");
    await life.untilWritesGoOn();
    this.#record(label + DOWNTIME, life.ledger.longestCommitGapMs(fromMs, realClock.nowMs()));
    await life.untilWhole();
    await life.expectNothingLost();
  }

  async #time(label: string, ...args: readonly string[]): Promise<void> {
    await Bun.sleep(REST_MS);
    const startMs = realClock.nowMs();
    const { exitCode, stderr } = await guacamole(
      ...args,
      "--socket",
      socketOf(this.life.cluster.member("m1")),
    );
    if (exitCode !== 0) throw new Error(`'guacamole ${args.join(" ")}' exited with ${exitCode}: ${stderr}`);
    this.#record(label, realClock.nowMs() - startMs);
  }

  #record(label: string, durationMs: number): void {
    this.times[label] = [...(this.times[label] ?? []), durationMs];
  }
}

function largeSpec() {
  const roles = numbered("role", ROLES);
  const databases = numbered("tenant", DATABASES);
  const rules = Array.from({ length: RULES - 2 }, (_, index) => ({
    type: "hostssl",
    databases: [databases[index % DATABASES]],
    users: [roles[index % ROLES]],
    address: `10.${Math.floor(index / 250)}.${index % 250}.0/24`,
    method: "scram-sha-256",
  }));
  const forAll = { databases: ["all"], users: ["all"] };
  return {
    access: {
      rules: [
        ...rules,
        { type: "local", ...forAll, method: "peer" },
        { type: "host", ...forAll, address: "127.0.0.0/8", method: "scram-sha-256" },
      ],
    },
    declared: {
      roles: Object.fromEntries(roles.map((name) => [name, { login: true }])),
      databases: Object.fromEntries(databases.map((name, index) => [name, { owner: roles[index] }])),
    },
  };
}

/** The two clusters take turns, so that a change of the machine's speed affects both. */
export async function measureCommands(
  rounds: number,
  directory: string,
  cleanUps: CleanUps,
): Promise<CommandTimes> {
  const fresh = new TimedCluster(join(directory, "new.yaml"));
  const large = new TimedCluster(join(directory, "large.yaml"));
  const both = [fresh, large];
  for (const { life } of both) cleanUps.add(() => life.remove());
  for (const { life } of both) await life.bringUp();
  for (const { life } of both) await life.startWriting();
  await fresh.timeSwitchover(FIRST_SWITCHOVER);
  await large.grow();
  await large.timeSwitchover(FIRST_SWITCHOVER);
  for (const each of both) await each.checkpoint();
  say("commands: both clusters are ready");
  for (let round = 1; round <= rounds; round += 1)
    for (const each of both) await each.timeSwitchover("`switchover`");
  for (const { life } of both) await life.ledger.stop();
  await Bun.sleep(SWITCHOVER_REST_MS);
  for (let round = 1; round <= rounds; round += 1) for (const each of both) await each.timeChanges(round);
  return { new: fresh.times, large: large.times };
}

/** In Markdown. */
export function commandsTable(times: CommandTimes): string {
  const medianOf = (size: keyof CommandTimes, label: string) => median(times[size][label] ?? []);
  const isSwitchover = (label: string) => label.startsWith("`switchover`");
  const rows = Object.keys(times.new)
    .toSorted((a, b) => Number(isSwitchover(a)) - Number(isSwitchover(b)))
    .map((label) => {
      const [newMs, largeMs] = [medianOf("new", label), medianOf("large", label)];
      const byStatus = (size: keyof CommandTimes) =>
        isSwitchover(label) ? "–" : (medianOf(size, label) / medianOf(size, STATUS)).toFixed(1);
      return [
        label,
        `${Math.round(newMs)} ms`,
        `${Math.round(largeMs)} ms`,
        (largeMs / newMs).toFixed(1),
        byStatus("new"),
        byStatus("large"),
      ];
    });
  return table(
    ["median", "new cluster", "large cluster", "large ÷ new", "÷ `status`, new", "÷ `status`, large"],
    rows,
  );
}
