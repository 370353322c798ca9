/** The guide's pgBackRest settings archive asynchronously. A crash, a rewind and a failback under load must leave no gap. */
import { expect } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import type { Lsn } from "../../../src/base/lsn.ts";
import { historyFileName, timelineOfWal } from "../../../src/cluster/backup/archive.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { parseWalSegment, segmentName } from "../../../src/postgres/wal/wal-segments.ts";
import { statePaths } from "../../../src/supervisor/state-directory.ts";
import {
  pgbackrestSpoolingIn,
  processStat,
  readProcess,
  type StartedProcess,
  signalProcess,
} from "../../../src/system/own-processes.ts";
import { DEBIANS, makeOwned, PGBACKREST } from "../../support/backup/backup-tools.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { blocksIn, documentAt } from "../../support/documents.ts";

const SEGMENTS =
  "select count(pg_create_restore_point('x')::text || pg_switch_wal()) from generate_series(1, 8)";
const repositoryOf = ({ cluster }: Pick<ClusterLife, "cluster">) => join(cluster.root, "repository");
const spoolOf = ({ dataDirectory }: LocalMember) => statePaths(dataDirectory).spoolDirectory;

/** The variables stand for what each real host has in its own `/etc` and `/tmp`. */
function make() {
  const cluster = makeCluster(3, DEBIANS);
  const [guide = ""] = blocksIn(documentAt("docs/guide/production.md"), "ini");
  const file = join(cluster.root, "pgbackrest.conf");
  const repository = makeOwned(repositoryOf({ cluster }));
  const settings = guide.replaceAll(/^ +/gm, "").replace("cipher-pass=", "cipher-pass=example");
  writeFileSync(file, settings.replace("/backup/pgbackrest", repository));
  for (const member of cluster.members) {
    const lock = `PGBACKREST_LOCK_PATH=${makeOwned(join(member.directory, "pgbackrest-lock"))}`;
    const enter = [
      ...member.host.enter,
      "env",
      `PGBACKREST_CONFIG=${file}`,
      lock,
      "PGBACKREST_LOG_LEVEL_FILE=off",
    ];
    Object.assign(member, { host: { ...member.host, enter } });
  }
  return cluster;
}

/** Suspends the background archiver in the middle of its work, as slow storage would. */
async function suspendArchiver(life: ClusterLife, primary: LocalMember): Promise<readonly StartedProcess[]> {
  const background = () =>
    pgbackrestSpoolingIn(spoolOf(primary)).filter(({ pid }) =>
      readProcess(pid, "cmdline")?.includes(":async"),
    );
  await life.until("the background archiver is suspended", async () => {
    for (const each of background()) signalProcess(each, "SIGSTOP");
    await life.sql(primary, SEGMENTS);
    for (const each of background()) signalProcess(each, "SIGSTOP");
    return background().some(({ pid }) => processStat(pid)?.[0] === "T");
  });
  return background();
}

/** Switches to a new segment, and waits until nothing is left to archive. @returns the closed segment. */
async function archiveAll(life: ClusterLife): Promise<string> {
  const closing = "select pg_walfile_name(pg_switch_wal() - 1) from pg_create_restore_point('x')";
  const wal = await life.sql(await life.primary(), closing);
  await life.seen(`the archive has all up to ${wal}`, ({ archive }) => (archive?.lastWal ?? "") >= wal);
  return wal;
}

/** Lists the files that a recovery reads from segment `first` to segment `last`. */
async function filesOfHistory(life: ClusterLife, first: string, last: string): Promise<readonly string[]> {
  const primary = await life.primary();
  const bytes = Number(await life.sql(primary, "select pg_size_bytes(current_setting('wal_segment_size'))"));
  const history = readFileSync(
    join(primary.dataDirectory, "pg_wal", historyFileName(timelineOfWal(last))),
    "utf8",
  );
  const ends = [...history.matchAll(/^(\d+)\t(\w+)\/(\w+)/gm)].map(([, timeline = "", high, low]) => ({
    timeline: timelineOfWal(Number(timeline).toString(16)),
    endLsn: Number(`0x${high}`) * 2 ** 32 + Number(`0x${low}`),
  }));
  const startOf = (wal: string) => parseWalSegment(wal, bytes)?.startLsn ?? Number.NaN;
  const files = new Set<string>();
  for (let lsn: number = startOf(first); lsn <= startOf(last); lsn += bytes) {
    const timeline = ends.find(({ endLsn }) => endLsn >= lsn + bytes)?.timeline ?? timelineOfWal(last);
    files.add(segmentName(timeline, lsn as Lsn, bytes));
    if (timeline > timelineOfWal(first)) files.add(historyFileName(timeline));
  }
  return [...files];
}

describeLife(
  "asynchronous archiving with pgBackRest",
  make,
  (part) => {
    let first = "";

    part("takes WAL under load, and a backup is made", async (life) => {
      await life.bringUp();
      await life.command("backup", "set", "--archive-stanza", "orders", "--restart");
      await life.untilWhole();
      await life.startWriting();
      first = await archiveAll(life);
      await life.command("backup", "create");
    });

    part(
      "a killed primary's background archiver is ended, and the primary is rewound and returns",
      async (life) => {
        const former = await life.primary();
        const orphans = await suspendArchiver(life, former);
        try {
          await life.untilWritesGoOn();
          // The standbys get none of the following WAL, so the primary diverges by whole segments.
          const senders = await life.sql(former, "select pid from pg_stat_replication");
          for (const pid of senders.split("\n")) process.kill(Number(pid), "SIGSTOP");
          await life.sql(former, `set synchronous_commit = local; create table diverged (); ${SEGMENTS}`);
          await life.cluster.killEverything(former);
          const successor = await life.successorOf(former);
          await life.untilWritesGoOn();
          // This mark is what a timeline of the same number leaves behind before a major upgrade.
          const next =
            timelineOfWal(await life.sql(successor, "select pg_walfile_name(pg_current_wal_lsn())")) + 1;
          const mark = `${historyFileName(timelineOfWal(next.toString(16)))}.ok`;
          writeFileSync(join(spoolOf(former), "archive/orders/out", mark), "");
          expect(pgbackrestSpoolingIn(spoolOf(former))).not.toBeEmpty();
          await life.cluster.start(former);
          await life.untilWhole();
          expect(life.countEvents(former, "supervisor.rewind.started")).toBe(1);
          expect(pgbackrestSpoolingIn(spoolOf(former))).toEqual([]);
          await life.sql(successor, SEGMENTS);
          await life.command("switchover", "--to", former.name, "--yes");
          await life.untilWhole();
          await life.untilWritesGoOn();
        } finally {
          for (const each of orphans) signalProcess(each, "SIGKILL");
        }
      },
    );

    part(
      "the repository has each file of the history once, and a restore has each acknowledged row",
      async (life) => {
        await life.ledger.stop();
        const needed = await filesOfHistory(life, first, await archiveAll(life));
        expect(needed.filter((name) => name.endsWith(".history"))).toHaveLength(2);
        const notOnce = async () => {
          const stored = readdirSync(join(repositoryOf(life), "archive"), {
            recursive: true,
            encoding: "utf8",
          });
          const names = stored.map((path) => basename(path).split("-")[0]);
          return needed.filter((wal) => names.filter((name) => name === wal).length !== 1);
        };
        await life.untilNoneOf("the repository has the whole history", notOnce);
        await life.untilNoWarning(/^archive-/);
        await life.command("restore", "begin", "--latest", "--yes");
        await life.untilWhole();
        await life.expectNothingLost();
      },
    );
  },
  PGBACKREST.refusal,
);
