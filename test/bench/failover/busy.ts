/** A busy cluster: large buffers of which many are dirty, and a hundred sessions of pgbench on the primary. */
import type { Clock } from "../../../src/base/clock.ts";
import { within } from "../../../src/base/within.ts";
import type { RivalServer } from "./rival.ts";
import { ask, BENCH_USER } from "./writers.ts";

/** Every rival starts its servers with these. */
export const BUSY_PARAMETERS: Readonly<Record<string, string>> = {
  shared_buffers: "1GB",
  max_connections: "300",
  max_wal_size: "4GB",
  wal_keep_size: "512MB",
};

const SESSIONS = 100;
/** 300 MB. */
const SCALE = 20;
/** A page holds 61 accounts: this changes every second page, 128 MB, as a minute of pgbench would at the least. */
const DIRTY_BUFFERS = "update pgbench_accounts set abalance = abalance where aid % 122 = 0";
const WARM_UP_MS = 4_000;
const WAIT_MS_MAX = 60_000;
const POLL_MS = 100;

export interface BusyPlace {
  readonly pgbench: string;
  readonly servers: readonly RivalServer[];
  readonly primary: RivalServer;
  readonly password: string;
  readonly clock: Clock;
}

/** Sessions at work. They end with their server, and do not come back: the writers tell when writes go on. */
export interface Sessions {
  /** How many transactions were acknowledged to them, and how many fewer the new primary has. */
  count(primary: RivalServer): Promise<{ readonly acknowledged: number; readonly lost: number }>;
  end(): void;
}

/** Fills pgbench's tables. @throws if a server runs with other settings than all should. */
export async function loadTables(place: BusyPlace): Promise<void> {
  for (const server of place.servers) {
    for (const [name, wanted] of Object.entries(BUSY_PARAMETERS)) {
      const found = await ask(server, `select current_setting('${name}')`);
      if (found !== wanted) throw new Error(`${server.name} has ${name} = ${found}, not ${wanted}`);
    }
  }
  const child = pgbench(place, ["--initialize", "--quiet", `--scale=${SCALE}`]);
  const said = await new Response(child.stderr).text();
  if ((await child.exited) !== 0) throw new Error(`pgbench made no tables: ${said}`);
}

/** Each failure begins from the same state: standbys that have caught up, a checkpoint, and the same work since. */
export async function startSessions(place: BusyPlace): Promise<Sessions> {
  const { primary, clock } = place;
  const caughtUp = "select bool_and(pg_current_wal_lsn() - replay_lsn < 1048576) from pg_stat_replication";
  await until(place, caughtUp);
  await ask(primary, "checkpoint");
  await ask(primary, DIRTY_BUFFERS);
  await until(place, caughtUp);
  const before = await transactionsOn(primary);
  const child = pgbench(place, ["--no-vacuum", `--client=${SESSIONS}`, "--jobs=2", "--time=3600"]);
  const [printed, complaint] = [new Response(child.stdout).text(), new Response(child.stderr).text()];
  try {
    await until(
      place,
      `select count(*) = ${SESSIONS} from pg_stat_activity where application_name = 'pgbench'`,
    );
    await clock.sleep(WARM_UP_MS);
    if (child.exitCode !== null) throw new Error(`pgbench ended before any failure: ${await complaint}`);
  } catch (error) {
    child.kill();
    throw error;
  }
  return {
    count: async (successor) => {
      const summary = await within(printed, WAIT_MS_MAX, { clock, what: "the end of pgbench" });
      const acknowledged = Number(/actually processed: (\d+)/.exec(summary)?.[1]);
      if (Number.isNaN(acknowledged)) throw new Error(`pgbench counted nothing: ${await complaint}`);
      return { acknowledged, lost: Math.max(0, before + acknowledged - (await transactionsOn(successor))) };
    },
    end: () => child.kill(),
  };
}

async function transactionsOn(server: RivalServer): Promise<number> {
  return Number(await ask(server, "select count(*) from pgbench_history"));
}

async function until({ primary, clock }: BusyPlace, question: string): Promise<void> {
  const untilMs = clock.nowMs() + WAIT_MS_MAX;
  while ((await ask(primary, question)) !== true) {
    if (clock.nowMs() > untilMs) throw new Error(`not true in ${WAIT_MS_MAX / 1000} s: ${question}`);
    await clock.sleep(POLL_MS);
  }
}

function pgbench({ pgbench: program, primary, password }: BusyPlace, options: readonly string[]) {
  return Bun.spawn([program, ...options], {
    stdio: ["ignore", "pipe", "pipe"],
    env: {
      LC_ALL: "C",
      PGHOST: primary.host,
      PGPORT: String(primary.port),
      PGUSER: BENCH_USER,
      PGPASSWORD: password,
      PGDATABASE: BENCH_USER,
    },
  });
}
