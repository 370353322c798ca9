/** Ordinary mishaps, and how each is done. Each passes by itself: a host that stays dead is among the failovers. */
import type postgres from "postgres";
import type { Clock } from "../../../../src/base/clock.ts";
import { MANY_SAVEPOINTS } from "../../../support/open-transaction.ts";
import { type Arena, until } from "../arena.ts";
import { type BenchHost, postmasterPid, signal } from "../bench-hosts.ts";
import { pick } from "../effort.ts";
import type { RivalServer } from "../rival.ts";
import { ask, BENCH_USER, superuser } from "../writers.ts";
import { Sessions } from "./sessions.ts";

export interface Scene extends Arena {
  readonly primary: RivalServer;
  /** The primary's. */
  readonly host: BenchHost;
  readonly clock: Clock;
}

export interface Mishap {
  readonly name: string;
  readonly title: string;
  /** How long the primary's network or disk is out. It is absent for the other incidents. */
  readonly outageMs?: number;
  /** Resolves when the cause is gone; the cluster may need longer. */
  happen(scene: Scene): Promise<void>;
}

const PAUSE_MS = 3_000;
/** One outage is shorter than our patience, one lies between that and Patroni's `ttl`, and one is longer than both. */
const OUTAGES_MS = [5_000, 10_000, 60_000];
const TROUBLE_MS = 10_000;
const REBOOT_MS = 20_000;
const POWER_CUT_MS = 5_000;
const KNOCK_MS = 100;

export const MISHAPS: readonly Mishap[] = [
  {
    name: "backend-killed",
    title: "a backend is killed",
    happen: ({ primary }) =>
      inSession(primary, async (sql) => {
        const [row] = await sql<{ pid: number }[]>`select pg_backend_pid() as pid`;
        if (row === undefined) throw new Error("the session has no backend");
        signal(row.pid, "SIGKILL");
      }),
  },
  {
    name: "crash",
    title: "the postmaster is killed",
    async happen({ rival, primary }) {
      const pid = postmasterPid(primary.dataDirectory);
      if (pid === null) throw new Error("the primary has no postmaster");
      signal(pid, "SIGKILL");
      await rival.react("crash");
    },
  },
  {
    name: "reboot",
    title: `the primary's host is reset and stays down for ${REBOOT_MS / 1000} s`,
    happen: (scene) => reset(scene, [scene.primary], REBOOT_MS),
  },
  {
    name: "pause",
    title: `the primary's host pauses for ${PAUSE_MS / 1000} s`,
    async happen({ rival: { hosts }, host, clock }) {
      const frozen = hosts.freeze(() => hosts.pids(host));
      await clock.sleep(PAUSE_MS);
      hosts.wake(frozen);
    },
  },
  ...OUTAGES_MS.map(
    (outageMs): Mishap => ({
      name: `network-out-${outageMs / 1000}`,
      title: `the primary's network is down for ${outageMs / 1000} s`,
      outageMs,
      async happen({ rival: { hosts }, host, clock }) {
        hosts.unplug(host);
        await clock.sleep(outageMs);
        hosts.mend();
      },
    }),
  ),
  ...OUTAGES_MS.map(
    (outageMs): Mishap => ({
      name: `disk-stall-${outageMs / 1000}`,
      title: `the primary's disk stalls for ${outageMs / 1000} s`,
      outageMs,
      async happen({ rival: { hosts }, host, clock }) {
        hosts.stallDisk(host);
        await clock.sleep(outageMs);
        hosts.thawDisks();
      },
    }),
  ),
  {
    name: "catalog-locked",
    title: `a system catalog is locked for ${TROUBLE_MS / 1000} s`,
    happen: ({ primary, clock }) =>
      inSession(primary, async (sql) => {
        await sql`begin`;
        await sql`lock table pg_authid in access exclusive mode`;
        await clock.sleep(TROUBLE_MS);
      }),
  },
  {
    name: "server-full",
    title: `all connection slots are in use for ${TROUBLE_MS / 1000} s`,
    async happen({ primary, password, clock }) {
      const crowd = new Sessions(primary, password, clock);
      try {
        await until(clock, "the primary is full", async () => (await crowd.add()) === "full");
        const untilMs = clock.nowMs() + TROUBLE_MS;
        while (clock.nowMs() < untilMs) if ((await crowd.add()) === "full") await clock.sleep(KNOCK_MS);
      } finally {
        await crowd.close();
      }
    },
  },
  {
    name: "standbys-away",
    title: `both standbys' hosts are reset and stay down for ${TROUBLE_MS / 1000} s`,
    happen: (scene) => reset(scene, standbysOf(scene), TROUBLE_MS),
  },
  {
    name: "power-cut",
    title: `all hosts lose power for ${POWER_CUT_MS / 1000} s, during an import`,
    happen: (scene) =>
      inSession(scene.primary, async (sql) => {
        await sql`create table imported (n int)`;
        await sql`begin`;
        await sql.unsafe(MANY_SAVEPOINTS);
        await checkpointEverywhere(scene);
        await reset(scene, scene.rival.servers, POWER_CUT_MS);
      }),
  },
];

/** No names: all. */
export function chosenMishaps(names: readonly string[]): readonly Mishap[] {
  return pick(MISHAPS, names, ({ name }) => [name], "mishap");
}

/** Their hosts die without a word, and boot. */
async function reset(scene: Scene, servers: readonly RivalServer[], awayMs: number): Promise<void> {
  const { rival, writers, clock } = scene;
  const indexes = servers.map((server) => rival.servers.indexOf(server));
  await Promise.all([rival.hosts.die(...indexes.map((each) => rival.hosts.host(each))), clock.sleep(awayMs)]);
  rival.hosts.mend();
  for (const index of indexes) writers.forget(index);
  await Promise.all(indexes.map((index) => rival.restore(index)));
}

/** Each server's next start begins at a checkpoint of this moment. */
async function checkpointEverywhere(scene: Scene): Promise<void> {
  await ask(scene.primary, "checkpoint");
  const position = await ask(scene.primary, "select pg_current_wal_lsn()::text");
  const hasReplayed = `select pg_last_wal_replay_lsn() >= '${position}'`;
  for (const standby of standbysOf(scene)) {
    await until(
      scene.clock,
      `${standby.name} replays`,
      async () => (await ask(standby, hasReplayed)) === true,
    );
    await ask(standby, "checkpoint");
  }
}

function standbysOf({ rival, primary }: Scene): readonly RivalServer[] {
  return rival.servers.filter((server) => server !== primary);
}

/** An open transaction ends with the session. */
async function inSession(server: RivalServer, work: (sql: postgres.Sql) => Promise<void>): Promise<void> {
  const sql = superuser(server, BENCH_USER);
  try {
    await work(sql);
  } finally {
    await sql.end({ timeout: 0 });
  }
}
