/** What clients of PgBouncer notice of a switchover: errors, and the longest wait. Ours, and Patroni's with HAProxy. */
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { loadavg } from "node:os";
import type { Clock } from "../../../src/base/clock.ts";
import { messageOf } from "../../../src/base/message-of.ts";
import { within } from "../../../src/base/within.ts";
import { findPgBouncer } from "../../../src/postgres/pooler/pgbouncer.ts";
import { pgBouncerProgram } from "../../support/pooler/pgbouncer.ts";
import type { CleanUps } from "../clean-ups.ts";
import { median } from "../measured.ts";
import { say } from "../program.ts";
import { table } from "../publish.ts";
import { makeLedger } from "./arena.ts";
import { ratioText, short } from "./report.ts";
import type { Rival, RivalServer } from "./rival.ts";
import type { GuacamoleServers } from "./rivals/guacamole.ts";
import type { PatroniServers } from "./rivals/patroni.ts";
import { CHECKS, type Front, haproxyInFront, pausedByScript } from "./rivals/patroni-poolers.ts";
import { Servers } from "./servers.ts";
import { connect } from "./writers.ts";

export interface PooledOptions {
  readonly newOurs: (pgbouncer: string) => GuacamoleServers;
  /** Null: it is not on this machine. */
  readonly newPatroni: () => PatroniServers | null;
  readonly runs: number;
  readonly cleanUps: CleanUps;
  readonly clock: Clock;
}

/** One switchover. */
interface PooledSample {
  readonly atWallMs: number;
  readonly load: number;
  readonly errors: readonly string[];
  /** Of the clients, those that got one. */
  readonly failedClients: number;
  readonly longestWaitMs: number;
  readonly lost: number;
}

export interface Measured {
  readonly title: string;
  readonly settings: string;
  readonly samples: readonly PooledSample[];
}

const CLIENTS = 12;
const REST_MS_MAX = 40;
const RETRY_MS = 20;
const SETTLE_MS = 2_000;
const WAIT_MS_MAX = 60_000;

/** Ours comes first. Empty: there is no PgBouncer. */
export async function measurePooled(options: PooledOptions): Promise<readonly Measured[]> {
  const { cleanUps, clock } = options;
  const own = existsSync(pgBouncerProgram()) ? pgBouncerProgram() : null;
  const found = await findPgBouncer(own, process.env["PATH"] ?? "");
  if (!found.ok) {
    say(`bench: switchovers behind PgBouncer are left out: ${found.error}`);
    return [];
  }
  const { program: pgbouncer, version } = found.value;
  const password = randomBytes(18).toString("hex");
  const bringUp = async (rival: Rival): Promise<void> => {
    cleanUps.add(() => rival.remove());
    await rival.bringUp();
    await makeLedger(rival.servers, password);
  };
  const measure = async (title: string, rival: Rival, front: Front, more = ""): Promise<Measured> => {
    const samples = await switchOver(title, { ...options, rival, front, password });
    await front.close();
    return { title, settings: `${rival.version}, PgBouncer ${version}${more}`, samples };
  };

  const ours = options.newOurs(pgbouncer);
  await bringUp(ours);
  const front = { entrances: ours.poolers, switchover: () => ours.switchover(), close: async () => {} };
  const measured = [await measure("guacamole", ours, front)];
  await cleanUps.run();

  const haproxy = Bun.which("haproxy");
  const patroni = haproxy === null ? null : options.newPatroni();
  if (haproxy === null || patroni === null) {
    say("bench: Patroni with HAProxy is not on this machine, and is left out");
    return measured;
  }
  await bringUp(patroni);
  const release = /version ([\d.]+)/.exec(Bun.spawnSync([haproxy, "-v"]).stdout.toString())?.[1];
  const more = `; HAProxy ${release}: \`${CHECKS}\``;
  const parts = { patroni, pgbouncer, haproxy, password, clock };
  measured.push(await measure("Patroni, HAProxy in front", patroni, haproxyInFront(parts), more));
  measured.push(await measure("Patroni, paused by a script", patroni, pausedByScript(parts), more));
  await cleanUps.run();
  return measured;
}

interface Place extends PooledOptions {
  readonly rival: Rival;
  readonly front: Front;
  readonly password: string;
}

async function switchOver(title: string, place: Place): Promise<readonly PooledSample[]> {
  const { rival, front, password, clock } = place;
  const servers = new Servers(rival.servers, password, clock);
  const clients = new Clients(place);
  const until = async (what: string, isSo: () => Promise<boolean>): Promise<void> => {
    for (const untilMs = clock.nowMs() + WAIT_MS_MAX; !(await isSo()); await clock.sleep(100))
      if (clock.nowMs() > untilMs)
        throw new Error(`${title}: waited in vain until ${what}; ${clients.lastError}`);
  };
  const untilWell = async (): Promise<void> => {
    await until(
      "both standbys stream",
      async () => (await servers.areWhole("sync")) && rival.isSettled("switchover"),
    );
    const sinceMs = clock.nowMs();
    await until("every client writes", async () => clients.allWriteSince(sinceMs));
  };
  const samples: PooledSample[] = [];
  try {
    await untilWell();
    while (samples.length < place.runs) {
      await clock.sleep(SETTLE_MS);
      const [before, atWallMs, load = Number.NaN] = [await servers.primary(), clock.wallMs(), loadavg()[0]];
      clients.beginAnew();
      await front.switchover();
      await untilWell();
      const [seen, after] = [clients.seen, await servers.primary()];
      const primary = rival.servers[after ?? -1];
      if (primary === undefined || after === before) throw new Error(`${title}: there is no other primary`);
      const lost = await clients.missingOn(primary);
      samples.push({ atWallMs, load, lost, ...seen });
      const errors = [`${seen.errors.length} errors`, ...new Set(seen.errors)].join("; ");
      say(`bench: ${title}: longest wait ${short(seen.longestWaitMs)}, ${lost} rows lost, ${errors}`);
    }
    return samples;
  } finally {
    await clients.stop();
    await servers.close();
  }
}

let lastRow = 0;

/** Each has one connection, and makes another after an error. */
class Clients {
  readonly #place: Place;
  readonly #loops: readonly Promise<void>[];
  /** For each client, when it began the last row that was acknowledged. */
  readonly #wroteAtMs = Array.from({ length: CLIENTS }, () => Number.NEGATIVE_INFINITY);
  #acknowledged: number[] = [];
  #errors: { readonly client: number; readonly message: string }[] = [];
  #longestWaitMs = 0;
  #isOver = false;

  constructor(place: Place) {
    const { entrances } = place.front;
    this.#place = place;
    this.#loops = this.#wroteAtMs.flatMap((_, client) => {
      const entrance = entrances[client % entrances.length];
      return entrance === undefined ? [] : [this.#write(client, entrance)];
    });
  }

  get seen(): Pick<PooledSample, "errors" | "failedClients" | "longestWaitMs"> {
    return {
      errors: this.#errors.map(({ message }) => message),
      failedClients: new Set(this.#errors.map(({ client }) => client)).size,
      longestWaitMs: this.#longestWaitMs,
    };
  }

  get lastError(): string {
    return this.#errors.at(-1)?.message ?? "no client got an error";
  }

  allWriteSince(sinceMs: number): boolean {
    return this.#wroteAtMs.every((atMs) => atMs > sinceMs);
  }

  beginAnew(): void {
    [this.#acknowledged, this.#errors, this.#longestWaitMs] = [[], [], 0];
  }

  async missingOn(primary: RivalServer): Promise<number> {
    const acknowledged = [...this.#acknowledged];
    const sql = connect(primary, this.#place.password);
    const rows = await sql`select row from ledger`.finally(() => sql.end({ timeout: 1 }));
    const stored = new Set(rows.map((each) => Number(each["row"])));
    return acknowledged.filter((row) => !stored.has(row)).length;
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#loops);
  }

  async #write(client: number, entrance: RivalServer): Promise<void> {
    const { clock, password } = this.#place;
    let sql = connect(entrance, password);
    for (let beganMs = clock.nowMs(); !this.#isOver;) {
      const row = ++lastRow;
      try {
        await within(sql`insert into ledger (row) values (${row})`, WAIT_MS_MAX, { clock, what: "insert" });
      } catch (error) {
        this.#errors.push({ client, message: messageOf(error) });
        await Promise.all([sql.end({ timeout: 0 }), clock.sleep(RETRY_MS)]);
        sql = connect(entrance, password);
        continue;
      }
      this.#acknowledged.push(row);
      this.#wroteAtMs[client] = beganMs;
      this.#longestWaitMs = Math.max(this.#longestWaitMs, clock.nowMs() - beganMs);
      await clock.sleep(Math.random() * REST_MS_MAX);
      beganMs = clock.nowMs();
    }
    await sql.end({ timeout: 0 });
  }
}

/** For docs/benchmarks.md and for the terminal alike. */
export function pooledMarkdown(measured: readonly Measured[]): string {
  const waitOf = ({ samples }: Measured) => samples.map(({ longestWaitMs }) => longestWaitMs);
  const [oursMs = Number.NaN] = measured.map((each) => median(waitOf(each)));
  const row = (title: string, cell: (each: Measured) => string) => [title, ...measured.map(cell)];
  const count = (of: (sample: PooledSample) => number) => (each: Measured) =>
    `${median(each.samples.map(of))} (at most ${Math.max(...each.samples.map(of))})`;
  const rows = [
    row(
      "errors",
      count(({ errors }) => errors.length),
    ),
    row(
      `clients with an error, of ${CLIENTS}`,
      count(({ failedClients }) => failedClients),
    ),
    row(
      "longest wait",
      (each) => `${short(median(waitOf(each)))} (at most ${short(Math.max(...waitOf(each)))})`,
    ),
    row("longest wait ÷ guacamole's", (each) => ratioText(median(waitOf(each)) / oursMs)),
    row(
      "acknowledged rows lost",
      count(({ lost }) => lost),
    ),
    row("switchovers measured", ({ samples }) => `${samples.length}`),
  ];
  const header = ["median of the switchovers", ...measured.map(({ title }) => title)];
  const settings = new Set(measured.map((each) => `- ${each.settings}`));
  return `${table(header, rows)}\n\n${[...settings].join("\n")}`;
}
