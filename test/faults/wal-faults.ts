/** The primary's host dies in the middle of a large record, and much WAL is written to small disks. No member may need a clone. */

import { statSync } from "node:fs";
import { join } from "node:path";
import type { LocalMember } from "../../src/demo/local-cluster.ts";
import { WAIT_MS_MAX } from "../support/limits.ts";
import type { Fault, Injected, Scene, Setup } from "./fault.ts";
import { SMALL_WAL_MEGABYTES } from "./setups.ts";
import { POINTS, type Point, RECORDS, tearRecord } from "./torn-record.ts";

const SMALL: Setup = "three, small WAL disks";
const BATCH_MEGABYTES = 8;

const PLACES: Readonly<Record<Point, string>> = {
  inside: "inside a segment",
  "page-end": "at its first page's end",
  "segment-end": "at a segment's end",
  "beyond-segment": "beyond a segment's end",
  "beyond-segments": "beyond several segments' ends",
};

/** @param isAllHosts the standbys' hosts lose power too, and start with the torn record in their files. */
function tear(points: readonly Point[], isAllHosts = false): Fault["inject"] {
  return async (scene): Promise<Injected> => {
    const { cluster, primary, standbys, random } = scene;
    const point = random.pick(points) ?? "inside";
    const canPrepare = (await cluster.sql(primary, "show max_prepared_transactions")) !== "0";
    const records = RECORDS.filter((each) => each !== "prepare" || canPrepare);
    const judge = watchClones(scene);
    const { isAsDrawn, what } = await tearRecord({
      record: (point === "beyond-segments" ? undefined : random.pick(records)) ?? "message",
      point,
      random,
      primary: serverOf(primary),
      standbys: standbys.map(serverOf),
      processes: () => cluster.pids(primary, "postgres"),
      unplug: () => cluster.network.unplug(cluster.hostOf(primary)),
    });
    const beganMs = performance.now();
    await cluster.cutPower(isAllHosts ? cluster.members : [primary]);
    await Promise.all(standbys.map((standby) => cluster.boot(standby)));
    return {
      what,
      beganMs,
      mend: () => cluster.boot(primary),
      judge: async () => [...(isAsDrawn ? [] : [`the cut was missed: ${what}`]), ...(await judge())],
    };
  };
}

/** No checkpoint ends while a third of the disk is written. Servers that keep only what somebody lacks have room for that. */
async function stallCheckpoints(scene: Scene): Promise<Injected> {
  const { cluster, primary } = scene;
  const judge = watchClones(scene);
  await writeWal(scene, SMALL_WAL_MEGABYTES);
  const beganMs = performance.now();
  cluster.signal(primary, "checkpointer", "SIGSTOP");
  try {
    await writeWal(scene, SMALL_WAL_MEGABYTES / 3);
  } finally {
    cluster.signal(primary, "checkpointer", "SIGCONT");
  }
  return { what: `the checkpointer of ${primary.name}`, beganMs, judge };
}

/** Its rewind needs room beside all the WAL that both servers have kept. */
async function dieAfterBulk(scene: Scene): Promise<Injected> {
  const { cluster, primary } = scene;
  const judge = watchClones(scene);
  await writeWal(scene, SMALL_WAL_MEGABYTES);
  const beganMs = performance.now();
  await cluster.killHost(primary);
  return { what: `the host of ${primary.name}`, beganMs, mend: () => cluster.boot(primary), judge };
}

/** Each batch waits for every standby, so that none lacks anything. */
async function writeWal({ cluster, primary, standbys }: Scene, megabytes: number): Promise<void> {
  const batch = `select count(pg_logical_emit_message(true, 'bulk', repeat('x', 8192)))
    from generate_series(1, ${BATCH_MEGABYTES * 128})`;
  const level = `select count(*) from pg_stat_replication where pg_current_wal_lsn() - replay_lsn < ${2 ** 20}`;
  for (let written = 0; written < megabytes; written += BATCH_MEGABYTES) {
    const said = await cluster.sql(primary, batch);
    if (!/^\d+$/.test(said)) throw new Error(`after ${written} MB of WAL: ${said}`);
    await cluster.until("the standbys are level", WAIT_MS_MAX, async () => {
      const count = await cluster.sql(primary, level);
      if (!/^\d+$/.test(count)) throw new Error(`after ${written} MB of WAL: ${count}`);
      return Number(count) === standbys.length;
    });
  }
}

/** @returns a judge that names each member whose data was replaced since this call. */
function watchClones({ cluster }: Scene): () => Promise<readonly string[]> {
  const directoryOf = ({ dataDirectory }: LocalMember) => statSync(join(dataDirectory, "global")).ino;
  const before = new Map(cluster.members.map((member) => [member, directoryOf(member)]));
  return async () =>
    cluster.members
      .filter((member) => directoryOf(member) !== before.get(member))
      .map(({ name }) => `${name} was cloned`);
}

function serverOf({ name, host, postgresPort }: LocalMember) {
  return { name, host: host.address, port: postgresPort };
}

const TORN = { expects: "failover", endsPrimary: true, isQuiet: true } as const;

export const WAL_FAULTS: readonly Fault[] = [
  ...POINTS.map(
    (point): Fault => ({ ...TORN, name: `WAL record torn ${PLACES[point]}`, inject: tear([point]) }),
  ),
  { ...TORN, name: "WAL record torn by a power cut of all hosts", inject: tear(POINTS, true) },
  { ...TORN, name: "WAL record torn at any point", setup: SMALL, inject: tear(POINTS) },
  {
    name: "checkpoints stall while much WAL is written",
    setup: SMALL,
    expects: "no failover",
    inject: stallCheckpoints,
  },
  {
    name: "host of the primary dies after much WAL",
    setup: SMALL,
    expects: "failover",
    endsPrimary: true,
    inject: dieAfterBulk,
  },
];
