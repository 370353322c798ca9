/** Each sort of silence, under the patience of a new cluster: 5 s of it do no harm, and more than the patience causes a failover. */

import type { LocalMember } from "../../src/demo/local-cluster.ts";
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
