/**
 * Hosts lose power under writes, with much WAL to replay, and while one standby has less than the other. A server that has just started
 * takes connections long before it has replayed everything: how far it is by then says nothing of how much it has. So the standby that
 * has more gets on more slowly, as on an older disk.
 */

import { readFileSync } from "node:fs";
import type { Position } from "../../src/base/lsn.ts";
import type { LocalMember } from "../../src/demo/local-cluster.ts";
import { WAIT_MS_MAX } from "../support/limits.ts";
import { realClock } from "../support/postgres/postgres-clock.ts";
import type { Fault, Injected, Scene } from "./fault.ts";
import type { FaultCluster } from "./fault-cluster.ts";
import { findFalsePositions, type WalEnds } from "./history-judge.ts";
import { readWalEnd } from "./wal-end.ts";

/** All of it is a minute's work for the writers, and a moment's for one statement. */
const ROUNDS = 6;
const ROWS = 150_000;
/** Acknowledged by one standby alone. */
const ROWS_AHEAD = 30;
/** From the end of the old reign on: long enough to choose a successor too early. */
const SLOW_MS = 1_000;

/** The standbys of the reign that a power cut ends. */
interface Wreck extends Scene {
  readonly ahead: LocalMember;
  readonly behind: LocalMember;
  readonly epoch: number;
}

interface PowerCut {
  readonly hosts: (wreck: Wreck) => readonly LocalMember[];
  /** Who is back before it is mended: the others stay dead until then. */
  readonly comeBack?: (wreck: Wreck) => Promise<unknown>;
  /** Whoever is not back yet, all at once if it does not say. */
  readonly mend?: (wreck: Wreck) => Promise<unknown>;
}

function cutPower({ hosts, comeBack, mend = bootAll }: PowerCut): Fault["inject"] {
  return async (scene): Promise<Injected> => {
    const { cluster, standbys } = scene;
    const [behind, ahead] = standbys;
    const epoch = (await cluster.seen())?.reign?.epoch;
    if (behind === undefined || ahead === undefined || epoch === undefined)
      throw new Error("there is a reign, with two standbys");
    const wreck: Wreck = { ...scene, ahead, behind, epoch };
    await writeMuch(scene);
    await fallBehind(scene, behind);
    const beganMs = performance.now();
    const dead = hosts(wreck);
    await cluster.cutPower(dead);
    // Where its host still runs: what waits in its connection would reach it all the same.
    cluster.signal(behind, "walreceiver", "SIGTERM");
    cluster.signal(behind, "walreceiver", "SIGCONT");
    const ends = await readWalEnds(cluster, dead);
    await comeBack?.(wreck);
    const unknown = ends === null ? "; no pg_waldump here says where their WAL ends" : "";
    return {
      what: `${dead.map(({ name }) => name).join(" and ")}, with less WAL on ${behind.name}${unknown}`,
      beganMs,
      mend: () => mend(wreck),
      judge: async () => {
        const failover = (await cluster.failovers()).find((each) => each.epoch === epoch);
        if (failover === undefined) return [`the history has no end of the reign ${epoch}`];
        return ends === null ? [] : findFalsePositions(failover, ends);
      },
    };
  };
}

/** Since a checkpoint that every server has made: all of it is replayed after a crash. */
async function writeMuch({ cluster, primary, standbys }: Scene): Promise<void> {
  await run(
    "create table if not exists pages (id int primary key, round int, filler text) with (fillfactor = 50)",
    `insert into pages select id, 0, repeat('x', 60) from generate_series(1, ${ROWS}) id on conflict do nothing`,
    "checkpoint",
  );
  for (const standby of standbys) await cluster.sql(standby, "checkpoint");
  for (let round = 0; round < ROUNDS; round += 1) await run("update pages set round = round + 1");

  async function run(...statements: readonly string[]): Promise<void> {
    for (const statement of statements) {
      const said = await cluster.sql(primary, statement);
      if (/ERROR|FATAL|error:/.test(said)) throw new Error(`${statement}: ${said}`);
    }
  }
}

/** Its walreceiver stands still until the other one has acknowledged commits without it. */
async function fallBehind({ cluster }: Scene, behind: LocalMember): Promise<void> {
  const { acknowledged } = cluster.recorder;
  if (cluster.signal(behind, "walreceiver", "SIGSTOP") === 0)
    throw new Error(`${behind.name} receives nothing`);
  const sinceMs = performance.now();
  await cluster.until(`${behind.name} lacks ${ROWS_AHEAD} rows`, WAIT_MS_MAX, async () => {
    return (acknowledged.at(-ROWS_AHEAD)?.sentMs ?? 0) > sinceMs;
  });
}

/** Null where there is no `pg_waldump`. */
async function readWalEnds(cluster: FaultCluster, dead: readonly LocalMember[]): Promise<WalEnds | null> {
  const { binDirectory } = cluster.local;
  const ends = new Map<string, Position>();
  for (const { name, dataDirectory } of dead) {
    const end = await readWalEnd(dataDirectory, binDirectory);
    if (end === null) return null;
    ends.set(name, end);
  }
  return ends;
}

/** Replay stands still there from the moment in which PostgreSQL takes connections until a successor could have been chosen. */
async function bootSlowly({ cluster, ahead, epoch }: Wreck): Promise<void> {
  const booted = cluster.boot(ahead);
  await untilConsistent(cluster, ahead);
  cluster.signal(ahead, "startup", "SIGSTOP");
  try {
    await booted;
    await cluster.until(`the reign ${epoch} is being ended`, WAIT_MS_MAX, async () => {
      const reign = (await cluster.seen())?.reign;
      return reign != null && (reign.fence !== null || reign.epoch > epoch);
    });
    await realClock.sleep(SLOW_MS);
  } finally {
    cluster.signal(ahead, "startup", "SIGCONT");
  }
}

/** PostgreSQL answers, or would if its checkpoint had not found a transaction with many savepoints open. */
function untilConsistent(cluster: FaultCluster, member: LocalMember): Promise<void> {
  const log = `${member.dataDirectory}.guacamole/postgresql.log`;
  return cluster.until(`PostgreSQL is consistent on ${member.name}`, WAIT_MS_MAX, async () => {
    const said = await cluster.sql(member, "select 'yes'");
    if (!said.includes("not yet accepting connections")) return said === "yes";
    const sinceStart = readFileSync(log, "utf8").split("database system was").at(-1) ?? "";
    return sinceStart.includes("consistent recovery state reached");
  });
}

function bootAll({ cluster }: Wreck): Promise<unknown> {
  return Promise.all(cluster.members.map((member) => cluster.boot(member)));
}

const everybody = ({ cluster }: Wreck) => cluster.members;

export const POWER_FAULTS: readonly Fault[] = [
  {
    name: "power cut of the primary's host",
    expects: "failover",
    endsPrimary: true,
    load: "unhindering",
    needsWriters: true,
    inject: cutPower({ hosts: ({ primary }) => [primary] }),
  },
  {
    name: "power cut of the primary and a standby, which comes back alone",
    expects: "failover",
    endsPrimary: true,
    load: "unhindering",
    needsWriters: true,
    inject: cutPower({ hosts: ({ primary, ahead }) => [primary, ahead], comeBack: bootSlowly }),
  },
  {
    name: "power cut of all hosts, and the primary's stays dead",
    expects: "failover",
    endsPrimary: true,
    load: "unhindering",
    needsWriters: true,
    inject: cutPower({
      hosts: everybody,
      comeBack: (wreck) => Promise.all([wreck.cluster.boot(wreck.behind), bootSlowly(wreck)]),
    }),
  },
  {
    name: "power cut of all hosts",
    expects: "nothing",
    endsPrimary: true,
    load: "unhindering",
    needsWriters: true,
    inject: cutPower({
      hosts: everybody,
      mend: (wreck) => {
        const { cluster, behind, primary } = wreck;
        return Promise.all([cluster.boot(behind), bootSlowly(wreck), cluster.boot(primary)]);
      },
    }),
  },
  {
    name: "power cut of all hosts, which come back in turn",
    expects: "nothing",
    endsPrimary: true,
    load: "unhindering",
    needsWriters: true,
    inject: cutPower({
      hosts: everybody,
      mend: async (wreck) => {
        const { cluster, behind, primary } = wreck;
        await cluster.boot(behind);
        await untilConsistent(cluster, behind);
        await bootSlowly(wreck);
        await cluster.boot(primary);
      },
    }),
  },
];
