/**
 * The archive for WAL, through failovers that come while it cannot be reached: a backup from before them can be restored to the end. Its
 * command is the one that PostgreSQL's manual shows, which refuses a file that is there.
 */
import { expect } from "bun:test";
import {
  chownSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import type { BackupsDocument } from "../../../src/api/backup/backup-documents.ts";
import type { Backup } from "../../../src/cluster/backup/backup.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const { uid, gid } = postgresUser();
/** The one that was made. */
const backupOf = ({ cluster }: ClusterLife) => {
  const place = join(cluster.root, "backups");
  return join(place, readdirSync(place).find((name) => !name.endsWith(".json")) ?? "");
};
const archiveOf = ({ cluster }: ClusterLife) => join(cluster.root, "archive");
/** How often the primary's host dies while the archive is away. */
const LOSSES = Number(process.env["ARCHIVE_LOSSES"] ?? 2);
/** What the table held at some moments. */
const moments: { readonly time: string; readonly rows: string }[] = [];
/** A few segments. */
const FILL = "insert into filling select repeat('x', 1000) from generate_series(1, 8000)";

describeLife(
  "the archive",
  () => {
    const cluster = makeCluster(3);
    makeOwned(join(cluster.root, "backups"));
    for (const { configPath } of cluster.members) {
      const config = readFileSync(configPath, "utf8");
      const key = `backup-dir = "${join(cluster.root, "backups")}"\n`;
      writeFileSync(configPath, config.replace("[postgres]\n", `[postgres]\n${key}`));
    }
    return cluster;
  },
  (part) => {
    part("takes WAL, and a backup is made", async (life) => {
      await life.bringUp();
      makeOwned(archiveOf(life));
      const archive = archiveOf(life);
      const command = `test -d ${archive} && test ! -f ${archive}/%f && cp %p ${archive}/%f`;
      const primary = await life.primary();
      const set = await life.ask(primary, "config", "set", "archive_mode=on", `archive_command=${command}`);
      expect(set).toMatchObject({ exitCode: 0 });
      expect(await life.ask(primary, "restart", "--pending-only")).toMatchObject({ exitCode: 0 });
      await life.untilWhole();
      await life.sql(await life.primary(), "create table filling (line text)");
      await untilArchived(life);
      // A backup begins at its standby's last restartpoint, and the archive counts as whole from what it was first seen to take.
      await life.sql(await life.primary(), "checkpoint");
      await untilArchived(life);
      for (const standby of await life.standbys()) await life.sql(standby, "checkpoint");
      const made = await life.ask(await life.primary(), "backup", "create", "--output", "json");
      expect(made).toMatchObject({ exitCode: 0 });
      const { backups } = JSON.parse(made.stdout) as BackupsDocument;
      expect(backups).toMatchObject([{ isVerified: true, seenBy: ["m1", "m2", "m3"] }]);
      expect((await life.standbys()).map(({ name }) => name)).toContain(backups[0]?.member ?? "");
      await untilArchived(life);
    });

    part(`gets what ${LOSSES} lost primaries had not archived, though it has some of it`, async (life) => {
      const archive = archiveOf(life);
      for (let count = 0; count < LOSSES; count += 1) {
        const lost = await life.primary();
        await life.sql(lost, FILL);
        renameSync(archive, `${archive}.away`);
        await life.sql(lost, FILL);
        await noteMoment(life, lost);
        await life.sql(lost, FILL);
        // The old primary could archive one more, of which nobody heard.
        const [waiting = ""] = await unarchived(life, lost);
        copyFileSync(join(lost.dataDirectory, "pg_wal", waiting), join(`${archive}.away`, waiting));
        chownSync(join(`${archive}.away`, waiting), uid, gid);
        const at = await life.sql(lost, "select pg_current_wal_lsn()");
        await life.until("a standby has it all", async () => hasStandbyAll(life, lost, at));
        await life.cluster.killEverything(lost);
        const successor = await life.successorOf(lost);
        renameSync(`${archive}.away`, archive);
        await life.cluster.start(lost);
        await life.untilWhole();
        await life.sql(successor, FILL);
      }
      await untilArchived(life);
    });

    part("gives back everything, and each moment between", async (life) => {
      const rows = await life.sql(await life.primary(), "select count(*) from filling");
      await untilArchived(life);
      const restored = await restoredRows(life, [...moments.map(({ time }) => time), null]);
      expect(restored).toEqual([...moments.map((moment) => moment.rows), rows]);
    });

    part("is said to be restorable only with a restore_command that returns its WAL", async (life) => {
      const archive = archiveOf(life);
      await untilUnknown(life, wording("no-restore-command-is-set"));
      await setRestoreCommand(life, `KEY=hush cp ${archive}/nowhere/%f %p`);
      await untilUnknown(life, wording("restore-command-does-not-return-on"));
      expect(await life.command("status")).not.toMatch(
        regex`hush|nowhere|${wording("render-status-restorable-from-verified-up-to")}`,
      );
      // Every segment is there under this command, and is another than was asked for.
      const [oldest] = segmentsIn(archive);
      await setRestoreCommand(
        life,
        `case %f in *.history) cp ${archive}/%f %p;; *) cp ${archive}/${oldest} %p;; esac`,
      );
      await untilUnknown(life, wording("it-holds-other-wal"));
      await setRestoreCommand(life, `cp ${archive}/%f %p`);
      await untilRestorable(life);
      await setRestoreCommand(life, "true");
      const listed = await life.command("backup", "list");
      expect(listed).toContain(wording("no-moment-is-known"));
      await setRestoreCommand(life, `cp ${archive}/%f %p && echo %f >> ${archive}/fetched`);
      await untilRestorable(life);
    });

    part("gets again what a power cut has taken, although the check had seen it", async (life) => {
      const { members } = life.cluster;
      await life.sql(await life.primary(), FILL);
      await untilArchived(life);
      const names = segmentsIn(archiveOf(life)).slice(-2);
      const fetched = () => readFileSync(join(archiveOf(life), "fetched"), "utf8").split("\n");
      await life.until("they are checked", async () => names.every((name) => fetched().includes(name)));
      await untilRestorable(life);
      const [gone = "", short = ""] = names.map((name) => join(archiveOf(life), name));
      const contents = [gone, short].map((file) => readFileSync(file));
      for (const member of members) await life.cluster.killEverything(member);
      rmSync(gone);
      truncateSync(short, 10_000);
      for (const member of members) await life.cluster.start(member);
      await life.untilWhole();
      // This command refuses the short file.
      await life.seen("status names the way out", ({ warnings }) =>
        warnings.some(({ hint }) =>
          hint?.includes(wording("replace-short-one", wording("move-out-of-archive", names[1]))),
        ),
      );
      rmSync(short);
      await untilArchived(life);
      await untilRestorable(life);
      expect([gone, short].map((file, at) => contents[at]?.equals(readFileSync(file)))).toEqual([true, true]);
    });

    part("is not said to be restorable while it has other contents, and keeps them", async (life) => {
      const { startWal } = JSON.parse(readFileSync(`${backupOf(life)}.json`, "utf8")) as Backup;
      const file = join(archiveOf(life), startWal);
      const right = readFileSync(file);
      writeFileSync(file, "other contents");
      await untilUnknown(life, wording("wal-is-not-returned", startWal, "m"));
      await life.until("the primary's status names the file", async () =>
        (await life.command("status")).includes(wording("backup-needs-but-restore-command", startWal)),
      );
      expect(readFileSync(file, "utf8")).toBe("other contents");
      writeFileSync(file, right);
      await untilRestorable(life);
    });

    part("goes on by itself after the plain copy has left half a file", async (life) => {
      const [archive, primary] = [archiveOf(life), await life.primary()];
      const before = await life.sql(primary, "show archive_command");
      await life.command("config", "set", "archive_command=false");
      const wal = await life.sql(
        primary,
        "select pg_walfile_name(pg_create_restore_point('half')) from pg_switch_wal()",
      );
      await life.sql(primary, "select pg_switch_wal()");
      const whole = readFileSync(join(primary.dataDirectory, "pg_wal", wal));
      writeFileSync(join(archive, wal), whole.subarray(0, whole.length / 2));
      chownSync(join(archive, wal), uid, gid);
      await life.command("config", "set", `archive_command=test ! -f ${archive}/%f && cp %p ${archive}/%f`);
      await life.until(
        "it is whole",
        async () => existsSync(join(archive, wal)) && whole.equals(readFileSync(join(archive, wal))),
      );
      await life.command("config", "set", `archive_command=${before}`);
      await untilArchived(life);
    });

    part("gives a standby the WAL that the primary has removed", async (life) => {
      const primary = await life.primary();
      const restoreCommand = `restore_command=cp ${archiveOf(life)}/%f %p`;
      await life.command("topology", "set", "--member-slots", "no");
      const set = await life.ask(primary, "config", "set", restoreCommand, "wal_keep_size=0");
      expect(set).toMatchObject({ exitCode: 0 });
      const [standby] = await life.standbys();
      if (standby === undefined) throw new Error("there is no standby");
      const clones = life.countEvents(standby, "supervisor.clone.started");
      const at = await life.sql(standby, "select pg_last_wal_replay_lsn()");
      await life.cluster.killEverything(standby);
      await life.sql(primary, FILL);
      await untilArchived(life);
      await untilGone(life, primary, at);
      await life.cluster.start(standby);
      // It seems to stream until the primary's first refusal has arrived.
      await life.until("it has fetched", async () => life.countEvents(standby, "supervisor.wal.fetched") > 0);
      await life.untilWhole();
      expect(life.countEvents(standby, "supervisor.clone.started")).toBe(clones);
    });

    part("gets from a former primary what no other member has", async (life) => {
      const archive = archiveOf(life);
      const lost = await life.primary();
      await untilArchived(life);
      renameSync(archive, `${archive}.away`);
      const at = await life.sql(lost, "select pg_current_wal_lsn()");
      await life.sql(lost, FILL);
      await noteMoment(life, lost);
      await life.sql(lost, "checkpoint");
      for (const standby of await life.standbys()) await untilGone(life, standby, at);
      await life.cluster.killEverything(lost);
      const successor = await life.successorOf(lost);
      renameSync(`${archive}.away`, archive);
      await life.seen("the archive has a gap", (seen) => seen.archive?.restorable === null);
      await life.cluster.start(lost);
      await life.untilWhole();
      await life.sql(successor, FILL);
      await untilRestorable(life);
      await untilArchived(life);
      const last = moments.slice(-1);
      expect(last.length).toBe(1);
      // Earlier times are restorable while the former primary is still filling the gap.
      await life.seen("the archive reaches that moment", ({ archive: state }) =>
        last.every(({ time }) => Date.parse(state?.restorable?.until ?? "") > Date.parse(time)),
      );
      expect(
        await restoredRows(
          life,
          last.map(({ time }) => time),
        ),
      ).toEqual(last.map(({ rows }) => rows));
    });

    part("says which files to move if another server has taken the primary's timeline", async (life) => {
      const archive = archiveOf(life);
      const former = await life.primary();
      const own = await life.sql(former, "select left(pg_walfile_name(pg_current_wal_lsn()), 8)");
      const next = (Number.parseInt(own, 16) + 1).toString(16).toUpperCase().padStart(8, "0");
      const history = join(archive, `${next}.history`);
      writeFileSync(history, `${Number.parseInt(own, 16)}\t0/1000000\tno recovery target specified\n`);
      chownSync(history, uid, gid);
      await life.command("switchover");
      await life.successorOf(former);
      await life.untilWhole();
      await life.seen("status names the files", ({ warnings }) =>
        warnings.some(({ hint }) =>
          hint?.includes(
            wording("if-archive-belongs", wording("move-whose-names-begin-with", wording("all-files"), next)),
          ),
        ),
      );
      rmSync(history);
      await untilArchived(life);
      await life.seen("the warning is gone", ({ warnings }) =>
        warnings.every(({ code }) => code !== "archive-differs"),
      );
    });
  },
);

/** Something is committed after it, so that recovery knows where to end. */
async function noteMoment(life: ClusterLife, primary: LocalMember): Promise<void> {
  const rows = await life.sql(primary, "select count(*) from filling");
  const time = await life.sql(primary, "select now()");
  moments.push({ time, rows });
  await life.sql(primary, "select pg_sleep(0.1)");
  await life.sql(primary, "insert into filling values ('later')");
}

/** Both commands say that everything since the backup can be restored. */
async function untilRestorable(life: ClusterLife): Promise<void> {
  const listed = await life.ask(await life.primary(), "backup", "list", "--output", "json");
  const { backups } = JSON.parse(listed.stdout) as BackupsDocument;
  const from = backups[0]?.endedAt ?? "there is no backup";
  await life.seen("status says so", ({ archive }) => archive?.restorable?.from === from);
  // Another member may have answered first.
  await life.until("the list says so", async () => {
    const again = JSON.parse(await life.command("backup", "list", "--output", "json")) as BackupsDocument;
    return again.restorable?.from === from;
  });
}

async function untilUnknown(life: ClusterLife, why: string): Promise<void> {
  await life.seen(
    `status says: ${why}`,
    ({ archive }) => archive?.restorable === null && archive.restorableNote.includes(why),
  );
}

async function setRestoreCommand(life: ClusterLife, command: string): Promise<void> {
  await life.command("config", "set", `restore_command=${command}`);
}

function segmentsIn(archive: string): readonly string[] {
  return readdirSync(archive)
    .filter((name) => /^[0-9A-F]{24}$/.test(name))
    .sort();
}

/** Restartpoints and checkpoints end what nobody needs that the server knows of. */
async function untilGone(life: ClusterLife, member: LocalMember, lsn: string): Promise<void> {
  const segment = await life.sql(await life.primary(), `select substr(pg_walfile_name('${lsn}'), 9)`);
  await life.until(`${member.name} has given up the WAL at ${lsn}`, async () => {
    await life.sql(member, "checkpoint");
    const gone = `select min(substr(name, 9)) > '${segment}' from pg_ls_waldir() where length(name) = 24`;
    return (await life.sql(member, gone)) === "t";
  });
}

async function hasStandbyAll(life: ClusterLife, primary: LocalMember, lsn: string): Promise<boolean> {
  const others = life.cluster.members.filter((member) => member !== primary);
  const asked = others.map((member) => life.sql(member, `select pg_last_wal_replay_lsn() >= '${lsn}'`));
  return (await Promise.all(asked)).every((answer) => answer === "t");
}

async function unarchived(life: ClusterLife, member: LocalMember): Promise<readonly string[]> {
  const waiting =
    "select left(name, 24) from pg_ls_archive_statusdir() where name ~ '^[0-9A-F]{24}.ready$' order by name";
  return (await life.sql(member, waiting)).split("\n");
}

/** All that was written by now is in the archive. */
async function untilArchived(life: ClusterLife): Promise<void> {
  const primary = await life.primary();
  const last = await life.sql(primary, "select pg_walfile_name(pg_switch_wal() - 1)");
  await life.until(`${last} is archived, and nothing waits`, async () => {
    // What refuses a file is not settled before others are taken.
    await life.sql(primary, "select pg_logical_emit_message(false, '', ''), pg_switch_wal()");
    await Bun.sleep(500);
    return (
      existsSync(join(archiveOf(life), last)) &&
      !(await unarchived(life, primary)).some((name) => name <= last && name !== "")
    );
  });
}

function makeOwned(directory: string): void {
  mkdirSync(directory, { mode: 0o700 });
  chownSync(directory, uid, gid);
}

/**
 * Recovers the backup to one time after the other, in one pass over the archive. Null: with everything that the archive has.
 *
 * @returns what the table held at each.
 */
async function restoredRows(life: ClusterLife, times: readonly (string | null)[]): Promise<string[]> {
  const data = join(life.cluster.root, "restored-by-hand");
  expect(Bun.spawnSync(["cp", "-a", backupOf(life), data]).success).toBe(true);
  // It was made on a standby.
  rmSync(join(data, "standby.signal"), { force: true });
  writeFileSync(join(data, "recovery.signal"), "");
  const rows: string[] = [];
  try {
    for (const time of times) rows.push(await recoverTo(life, data, time));
    return rows;
  } finally {
    rmSync(data, { recursive: true });
  }
}

async function recoverTo(life: ClusterLife, data: string, time: string | null): Promise<string> {
  const [member] = life.cluster.members;
  if (member === undefined) throw new Error("a cluster has members");
  const socketDirectory = join(life.cluster.root, "restored");
  rmSync(socketDirectory, { recursive: true, force: true });
  makeOwned(socketDirectory);
  const hbaFile = join(life.cluster.root, "restored-hba.conf");
  writeFileSync(hbaFile, "local all all trust\n");
  const settings = {
    listen_addresses: "",
    port: "5432",
    unix_socket_directories: socketDirectory,
    archive_mode: "off",
    hba_file: hbaFile,
    restore_command: `cp ${archiveOf(life)}/%f %p`,
    ...(time === null ? {} : { recovery_target_time: time, recovery_target_action: "pause" }),
  };
  const options = Object.entries(settings).flatMap(([name, value]) => ["-c", `${name}=${value}`]);
  const log = join(life.cluster.root, "restored.log");
  const server = Bun.spawn([join(life.binDirectory, "postgres"), "-D", data, ...options], {
    uid,
    gid,
    cwd: data,
    env: bareEnvironment(),
    stdout: "ignore",
    stderr: Bun.file(log),
  });
  try {
    const restored = { ...member, socketDirectory, postgresPort: 5432 };
    const isThere =
      time === null ? "select not pg_is_in_recovery()" : "select pg_get_wal_replay_pause_state() = 'paused'";
    await life.until(`the backup has recovered to ${time ?? "the end"}`, async () => {
      if (server.exitCode !== null) throw new Error(readFileSync(log, "utf8"));
      return (await life.sql(restored, isThere)) === "t";
    });
    return await life.sql(restored, "select count(*) from filling");
  } finally {
    // Cleanly: the next one goes on from here.
    server.kill("SIGINT");
    await server.exited;
  }
}
