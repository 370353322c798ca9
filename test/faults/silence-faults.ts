/** Each sort of silence, under the patience of a new cluster: 5 s of it do no harm, and more than the patience causes a failover. */

import { readFileSync } from "node:fs";
import postgres from "postgres";
import { SMALL_ANSWERS_MS_MAX } from "../../src/agent/replication/stream-watch.ts";
import { defined } from "../../src/base/assert.ts";
import type { LocalMember } from "../../src/demo/local-cluster.ts";
import { openPool } from "../../src/postgres/driver.ts";
import { WAIT_MS_MAX } from "../support/limits.ts";
import { realClock } from "../support/postgres/postgres-clock.ts";
import { stall } from "./disk-faults.ts";
import type { Fault, Injected, Scene, Setup } from "./fault.ts";
import { LOGIN } from "./fault-cluster.ts";
import { cutAll, isolate } from "./network-faults.ts";
import { freeze } from "./process-faults.ts";
import { connect } from "./recorder.ts";
import { ownDirectoryOf, placeOf } from "./setups.ts";

const PAUSE_MS = 5_000;
/** A decision that the pause has caused comes within this time after it. */
const AFTERMATH_MS = 4_000;
const RUNS_MS = 200;
const STANDS_MS = 550;
/** Longer than a lease. */
const STARVED_MS = 20_000;
const SENDERS = "select string_agg(pid::text, ' ' order by pid) from pg_stat_replication";

const primary = (scene: Scene) => scene.primary;
const leader = (scene: Scene) => scene.leader;

function cutOff(scene: Scene): Injected {
  isolate(scene, scene.primary, scene.cluster.othersThan(scene.primary));
  return { what: scene.primary.name, mend: () => scene.cluster.network.mend() };
}

const OF_THE_PRIMARY: Readonly<Record<string, Fault["inject"]>> = {
  "host frozen": freeze(primary, "everything"),
  "network out": cutOff,
  "postmaster frozen": freeze(primary, "postmaster"),
  "PostgreSQL frozen": freeze(primary, "postgres"),
  "disk stalled": stall(primary, placeOf),
};

/** These replace no primary, however long they last. */
const OF_OTHERS: Readonly<Record<string, Fault["inject"]>> = {
  "whole network out": cutAll,
  "leader's host frozen": freeze(leader, "everything"),
  "leader's log stalled": stall(leader, ownDirectoryOf),
};

/** As on hosts with far too few cores: each member runs only now and then, so that every answer comes later than an election. */
function starve({ cluster, primary, standbys }: Scene): Injected {
  let isOver = false;
  const stutter = async (member: LocalMember, at: number) => {
    await realClock.sleep(at * RUNS_MS);
    while (!isOver) {
      cluster.signal(member, "member", "SIGSTOP");
      await realClock.sleep(STANDS_MS);
      cluster.signal(member, "member", "SIGCONT");
      await realClock.sleep(RUNS_MS);
    }
  };
  const stuttering = Promise.all([primary, ...standbys].map(stutter));
  const mend = () => {
    isOver = true;
    return stuttering;
  };
  return { what: "every member", mend };
}

/**
 * One session commits during the pause. It, the streams and the epoch must all outlast it. After 5 s without a network, TCP tries again at 31
 * times its timeout, which on a busy host is beyond the patience. A standby then dials again, so there only the number of streams must stay.
 */
function briefly(inject: Fault["inject"], pauseMs = PAUSE_MS): Fault["inject"] {
  return async (scene) => {
    const { cluster, primary } = scene;
    const session = connect(
      { name: primary.name, host: primary.host.address, port: primary.postgresPort },
      LOGIN,
    );
    const commit = () =>
      session`select pg_backend_pid() as pid, pg_logical_emit_message(true, 'pause', '')`.then(
        ([row]) => `pid ${row?.["pid"]}`,
        (error: unknown) => String(error),
      );
    const mayRedial = inject === cutOff || inject === cutAll;
    const streams = (pids: string) => (mayRedial ? pids.split(" ").length : pids);
    const look = async () => ({
      session: await commit(),
      streams: streams(await cluster.sql(primary, SENDERS)),
      failovers: (await cluster.failovers()).length,
    });
    const before = await look();
    const beganMs = performance.now();
    const { what, mend } = await inject(scene);
    const during = commit();
    await realClock.sleep(pauseMs - (performance.now() - beganMs));
    await mend?.();
    return {
      what,
      beganMs,
      judge: async () => {
        await realClock.sleep(Math.max(0, beganMs + pauseMs + AFTERMATH_MS - performance.now()));
        const [answer, after] = [await during, await look()];
        await session.end({ timeout: 1 });
        const isSame = answer === before.session && JSON.stringify(after) === JSON.stringify(before);
        return isSame
          ? []
          : [`harm: before ${JSON.stringify(before)}, during ${answer}, after ${JSON.stringify(after)}`];
      },
    };
  };
}

function faultsOf(setup: Setup, mode: "quorum" | "async"): readonly Fault[] {
  const short = Object.entries({ ...OF_THE_PRIMARY, ...OF_OTHERS }).map(
    ([sort, inject]): Fault => ({
      name: `${sort} for 5 s (patient, ${mode})`,
      setup,
      expects: "nothing",
      inject: briefly(inject),
    }),
  );
  const long = Object.entries(OF_THE_PRIMARY).map(
    ([sort, inject]): Fault => ({
      name: `${sort} beyond the patience (patient, ${mode})`,
      setup,
      expects: "failover",
      mayLose: mode === "async",
      inject: async (scene) => ({ ...(await inject(scene)), lastsMs: 0 }),
    }),
  );
  const starved: Fault = {
    name: `members starved (patient, ${mode})`,
    setup,
    expects: "nothing",
    inject: briefly(starve, STARVED_MS),
  };
  return [...short, starved, ...long];
}

export const SILENCE_FAULTS: readonly Fault[] = [
  ...faultsOf("three, patient", "quorum"),
  ...faultsOf("three, patient, async", "async"),
];

/** Large packets between the primary's host and the other members vanish. This process still reaches every host. */
function dropLargePackets({ cluster, primary }: Scene): Injected {
  const nft = (member: LocalMember, script: string) => {
    const { success, stderr } = Bun.spawnSync([...cluster.hostOf(member).enter, "nft", script]);
    if (!success) throw new Error(`nft on ${member.name}: ${stderr.toString().trim()}`);
  };
  // Packets are dropped on arrival, because a sender's own firewall would report the loss to TCP.
  for (const member of cluster.members) {
    const senders = member === primary ? cluster.othersThan(primary) : [primary];
    const rule = `ip saddr { ${senders.map(({ host }) => host.address).join()} } ip length > 1400 drop`;
    nft(member, `table ip mtu { chain in { type filter hook input priority 0; ${rule}; }; }`);
  }
  const mend = () => {
    for (const member of cluster.members) nft(member, "delete table ip mtu");
  };
  return { what: primary.name, mend };
}

/** One large record stalls the streams. PostgreSQL ends them by itself in the end, which must not be what causes the failover. */
async function stallStreams(scene: Scene): Promise<Injected> {
  const { cluster, primary, standbys } = scene;
  const logOf = ({ dataDirectory }: LocalMember) =>
    readFileSync(`${dataDirectory}.guacamole/postgresql.log`, "utf8");
  const logged = standbys.map((standby) => logOf(standby).length);
  const injected = dropLargePackets(scene);
  cluster.signal(primary, "member", "SIGKILL");
  await cluster.sql(
    primary,
    "set synchronous_commit = local; select pg_logical_emit_message(true, 'large', repeat('x', 50000))",
  );
  return {
    ...injected,
    mend: async () => {
      await injected.mend?.();
      await cluster.boot(primary);
    },
    judge: async () =>
      standbys
        .filter((standby, at) =>
          /walreceiver due to timeout|timed out/.test(logOf(standby).slice(logged[at])),
        )
        .map(({ name }) => `the stream of ${name} lasted until PostgreSQL's own timeout`),
  };
}

/** Opens sessions as the superuser until the server refuses one. */
async function takeAll(primary: LocalMember, connection: Record<string, string>): Promise<postgres.Sql[]> {
  const place = {
    host: primary.socketDirectory,
    port: primary.postgresPort,
    user: "postgres",
    database: "postgres",
  };
  const sessions: postgres.Sql[] = [];
  for (;;) {
    const session = openPool({ ...place, connection, max: 1, max_lifetime: null, fetch_types: false });
    sessions.push(session);
    try {
      await session`select`.simple();
    } catch (error) {
      if (error instanceof postgres.PostgresError && error.code === TOO_MANY_CONNECTIONS) return sessions;
      throw error;
    }
  }
}

/** The primary's member ends. Before it returns, a session that has been idle all the time must still commit. */
function stopMember(isFull: boolean): Fault["inject"] {
  return async ({ cluster, primary, standbys }) => {
    const idle = connect(
      defined(
        cluster.servers.find(({ name }) => name === primary.name),
        "it is a server",
      ),
      LOGIN,
      10,
    );
    await idle`select`;
    cluster.signal(primary, "member", "SIGKILL");
    const taken = isFull
      ? [...(await takeAll(primary, {})), ...(await takeAll(primary, { replication: "database" }))]
      : [];
    const mend = async () => {
      await cluster.until("the streams have been quiet for long, or have ended", WAIT_MS_MAX, async () => {
        const answers = await Promise.all(standbys.map((standby) => cluster.sql(standby, RECENT_RECEIVERS)));
        return answers.every((count) => count === "0");
      });
      const commit = idle`select pg_logical_emit_message(true, 'late', '')`.then(() => null, String);
      const problem = await Promise.race([commit, realClock.sleep(COMMIT_MS_MAX).then(() => "it hangs")]);
      await Promise.all([idle, ...taken].map((session) => session.end({ timeout: 1 })));
      await cluster.boot(primary);
      if (problem !== null) throw new Error(`a commit fails on the primary without its member: ${problem}`);
    };
    return { what: `${primary.name}, ${taken.length} more sessions`, mend };
  };
}

/** With small answers alone, a stream that is quiet for this long causes a failover. Autovacuum may write WAL for a while first. */
const QUIET_MS = SMALL_ANSWERS_MS_MAX + 15_000;
const RECENT_RECEIVERS = `select count(*) from pg_stat_wal_receiver where last_msg_receipt_time > now() - interval '${QUIET_MS} ms'`;
const COMMIT_MS_MAX = 30_000;
const TOO_MANY_CONNECTIONS = "53300";

/** While the primary's member is silent, only PostgreSQL's port shows whether a quiet stream is dead. */
export const QUIET_STREAM_FAULTS: readonly Fault[] = [
  { name: "wrong MTU at the primary", setup: "three, patient", expects: "failover", inject: stallStreams },
  ...[false, true].map(
    (isFull): Fault => ({
      name: `member of ${isFull ? "a full" : "an idle"} primary stopped`,
      setup: "three, patient",
      expects: "nothing",
      isQuiet: true,
      inject: briefly(stopMember(isFull)),
    }),
  ),
];
