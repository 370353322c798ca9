/** The options that a user has given pgBackRest, in its file or in variables, do not disturb guacamole's own calls. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import {
  appendFileSync,
  chmodSync,
  copyFileSync,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import type { TimelineId } from "../../../src/base/ids.ts";
import type { Lsn } from "../../../src/base/lsn.ts";
import { stanzaArchiveCommands } from "../../../src/cluster/backup/archive-setting.ts";
import { restoreSourceOf } from "../../../src/cluster/backup/backup.ts";
import type { PgBackRest } from "../../../src/cluster/backup/backup-tool.ts";
import { asSinglePush } from "../../../src/postgres/backup/pgbackrest.ts";
import { replaySpoolOf } from "../../../src/postgres/backup/replay-spool.ts";
import { DEBIANS, makeOwned, PGBACKREST } from "../../support/backup/backup-tools.ts";
import { RehearsedServer } from "../../support/backup/rehearsed-server.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import {
  CLUSTER_ID,
  epoch,
  PostgresFarm,
  SUPERVISE,
  type TestServer,
} from "../../support/postgres/postgres-farm.ts";
import { until } from "../../support/until.ts";

const OPTIONS = [
  "job-retry=0",
  ...["misspelled=y", "log-level-console=off", "log-level-stderr=off", "log-level-file=off"],
  ...["archive-push-queue-max=1GB", "backup-standby=y", "compress-type=none", "delta=y", "db-include=none"],
];
/** pgBackRest fails if it uses the spool or the lock of this configuration, because nobody can create them. */
const PREFETCH_SECTION = [
  "[global:archive-get]",
  ...["archive-async=y", "spool-path=/proc/no-spool", "lock-path=/proc/no-locks", "log-level-console=info"],
];
const VARIABLES = ["TYPE=diff", "SET=20200101-000000F", "DRY_RUN=y", "OLDEST=y", "DETAIL_LEVEL=progress"];

function untilRecoveryEnds(server: TestServer) {
  return until("the recovery has ended", async () => {
    const now = await server.restore({ kind: "describe-restore", withOutput: true });
    return now?.phase === "ready" || now?.phase === "failed" ? now : null;
  });
}

describe.skipIf(PGBACKREST.refusal !== null)("with a user's options (needs pgbackrest)", () => {
  let farm: PostgresFarm;
  let m1: TestServer;
  let tool: PgBackRest;
  let commands: ReturnType<typeof stanzaArchiveCommands>;
  const place = (...names: readonly string[]) => join(dirname(m1.paths.dataDirectory), ...names);
  const list = () => m1.backups({ kind: "list-backups", tool });
  const filesNamed = (name: string) =>
    readdirSync(place("repository"), { recursive: true, encoding: "utf8" })
      .filter((path) => path.includes(name))
      .map((path) => place("repository", path));

  function configure(...archivePushOptions: readonly string[]): void {
    const paths = [`repo1-path=${place("repository")}`, `lock-path=${place("locks")}`];
    const lines = [
      "[global]",
      ...paths,
      ...OPTIONS,
      ...PREFETCH_SECTION,
      "[s:archive-push]",
      ...archivePushOptions,
      "",
    ];
    writeFileSync(place("pgbackrest.conf"), lines.join("\n"));
  }

  async function backUp(operationId: string): Promise<void> {
    await m1.backups({ kind: "make-backup", tool, member: "m1", operationId });
    const { problem } = await until("the backup has ended", async () => {
      const report = await m1.backups({ kind: "list-backups", tool, onlyProgress: true });
      return report.running === null ? report : null;
    });
    expect(problem).toBeNull();
  }

  async function restoreOldestBackup() {
    const report = await list();
    const [source] = report.backups.map((backup) => restoreSourceOf(report, backup));
    if (source === undefined) throw new Error("there is no backup");
    const target = { kind: "name", value: "after" } as const;
    const restoreCommand = commands.restore_command;
    await m1.restore({ kind: "begin-restore", restore: { target, source, restoreCommand } });
    const restored = await untilRecoveryEnds(m1);
    await m1.restore({ kind: "forget-restore" });
    return restored;
  }

  async function archiveSegment(): Promise<string> {
    m1.sql("SELECT pg_create_restore_point('after')");
    const wal = m1.sql("SELECT pg_walfile_name(pg_switch_wal())");
    await until(`${wal} is archived`, async () =>
      m1.sql("SELECT last_archived_wal FROM pg_stat_archiver") === wal ? true : null,
    );
    return wal;
  }

  beforeAll(async () => {
    farm = await PostgresFarm.create(DEBIANS as NonNullable<typeof DEBIANS>);
    const archive_command =
      'pgbackrest --config="$(dirname "$PWD")/pgbackrest.conf" --stanza=s --pg1-path="$PWD" archive-push %p';
    m1 = await farm.addPrimary("m1", { parameters: { archive_mode: "on", archive_command } });
    const configFile = place("pgbackrest.conf");
    tool = { kind: "pgbackrest", program: "pgbackrest", stanza: "s", configFile, repository: null };
    commands = stanzaArchiveCommands("s", tool);
    makeOwned(place("repository"));
    configure();
    const options = [`--config=${configFile}`, "--stanza=s", `--pg1-path=${m1.paths.dataDirectory}`];
    m1.runAsOwner(["pgbackrest", ...options, "--no-online", "stanza-create"]);
    await m1.probe.provision(WAIT_MS_MAX);
    await m1.endSupervisor("SIGKILL");
    await m1.supervise(["env", ...VARIABLES.map((each) => `PGBACKREST_${each}`), ...SUPERVISE]);
  });
  afterAll(() => farm.remove());

  test("a backup is taken, listed and restored", async () => {
    await backUp("first");
    await archiveSegment();
    expect(await restoreOldestBackup()).toMatchObject({ phase: "ready" });
  });

  test("a standby is cloned from the backup, and fetches later WAL from the archive", async () => {
    const m2 = await farm.add("m2");
    await farm.installCertificates(m2);
    const report = await list();
    const backup = defined(report.backups[0], "there is a backup");
    const { ancestors } = await m1.look();
    const wal = { timeline: Number.parseInt(backup.startWal.slice(0, 8), 16) as TimelineId, ancestors };
    // The primary has the WAL too, so a failure of the command would otherwise go unnoticed.
    const restoreCommand = `${commands.restore_command} && echo %f >> ${place("fetched")}`;
    const systemIdentifier = m1.sql("SELECT system_identifier FROM pg_control_system()");
    const source = restoreSourceOf(report, backup);
    const fromBackup = {
      ...wal,
      name: backup.name,
      bytes: 1,
      source,
      systemIdentifier,
      restoreCommand,
      parameters: {},
    };
    const request = {
      clusterId: CLUSTER_ID,
      epoch: epoch(1),
      timelines: [],
      source: m1.upstream,
      replace: null,
    };
    // The clone is complete when it sees a new record.
    const writer = setInterval(() => m1.sql("SELECT pg_create_restore_point('write')"), 500);
    await m2.ask({ kind: "clone", ...request, backup: fromBackup }).finally(() => clearInterval(writer));
    expect(readFileSync(place("fetched"), "utf8")).toContain(backup.startWal);
    expect(existsSync(replaySpoolOf(m2.paths.dataDirectory))).toBe(false);

    await archiveSegment();
    const fromLsn = Number(m1.sql("SELECT pg_current_wal_insert_lsn() - '0/0'")) as Lsn;
    const later = await archiveSegment();
    await m2.ask({
      kind: "fetch-wal",
      epoch: epoch(1),
      restoreCommand,
      ...wal,
      fromLsn,
      toLsn: (fromLsn + 1) as Lsn,
    });
    expect(readFileSync(place("fetched"), "utf8")).toContain(later);
    expect(existsSync(replaySpoolOf(m2.paths.dataDirectory))).toBe(false);
  });

  test("a restore that fails says why", async () => {
    for (const file of filesNamed("F/pg_data/PG_VERSION")) rmSync(file);
    expect(JSON.stringify(await restoreOldestBackup())).toContain("unable to open missing file");
  });

  test("a backup is really removed", async () => {
    const names = (await list()).backups.map(({ name }) => name);
    await backUp("second");
    const systemIdentifier = m1.sql("SELECT system_identifier FROM pg_control_system()");
    await m1.answer({ kind: "remove-old", tool, systemIdentifier, step: { kind: "remove-backups", names } });
    await until("one backup is left", async () => ((await list()).backups.length === 1 ? true : null));
    expect(names).not.toContain((await list()).backups[0]?.name);
  });

  test("the trial of a stanza tells a missing file from an error", async () => {
    const ids = ["0b1e6f0a-5c1d-4c7e-9a55-3f2d8e7b6a41"];
    const request = { ids, nonce: "one", archiveCommand: commands.archive_command, tool: null };
    const { storageTrial } = await m1.answer({ kind: "try-storage", step: "seek", ...request });
    expect(storageTrial.hasFile).toBe(false);
  });

  test.each([
    ["the file", ["archive-async=y", "archive-push-queue-max=0"], ""],
    ["the command", [], " --archive-async --spool-path=/nonexistent --archive-push-queue-max=0"],
  ])(
    "a lost WAL file is archived again, with options for the queue in %s",
    async (_where, lines, options) => {
      const wal = await archiveSegment();
      for (const file of filesNamed(wal)) rmSync(file);
      configure(...lines);
      const archiveCommand = commands.archive_command.replace(" archive-push", `${options} archive-push`);
      const restoreCommand = commands.restore_command.replace(" archive-get", " --archive-async archive-get");
      const request = { wal, archiveCommand, restoreCommand, ancestors: [] };
      const { offered } = await m1.answer({ kind: "offer-wal", ...request }).finally(configure);
      expect(offered).toBe("same");
    },
  );

  test("a file behind a full queue is stored, and not dropped", async () => {
    const wal = await archiveSegment();
    for (const file of filesNamed(wal)) rmSync(file);
    // The queue is beside the file, where PostgreSQL's archiver does not work it off.
    const queue = makeOwned(join(m1.paths.dataDirectory, "pg_wal", "queue"));
    copyFileSync(join(m1.paths.dataDirectory, "pg_wal", wal), join(queue, wal));
    chmodSync(join(queue, wal), 0o644);
    writeFileSync(join(makeOwned(join(queue, "archive_status")), `${wal}.ready`), "");
    configure("archive-push-queue-max=0");
    const { command, environment } = asSinglePush(commands.archive_command);
    const variables = Object.entries(environment).map((entry) => entry.join("="));
    const push = (...prefix: readonly string[]) =>
      m1.runAsOwner([
        "env",
        "-C",
        m1.paths.dataDirectory,
        ...prefix,
        "sh",
        "-c",
        command.replace("%p", join(queue, wal)),
      ]);
    push();
    expect(filesNamed(wal)).toEqual([]);
    push(...variables);
    expect(filesNamed(wal)).toHaveLength(1);
  });
});

describe.skipIf(PGBACKREST.refusal !== null)("with archive-async (needs pgbackrest)", () => {
  const rehearsed = new RehearsedServer(DEBIANS as NonNullable<typeof DEBIANS>, "pgbackrest");

  test("a restore test prefetches WAL as a restore does", async () => {
    appendFileSync(rehearsed.place("pgbackrest.conf"), `${PREFETCH_SECTION.join("\n")}\n`);
    const log = rehearsed.place("said");
    const restoreCommand = `${rehearsed.restoreCommand} >> ${log}`;
    expect(await rehearsed.rehearse({ restoreCommand })).toStartWith("succeeded");
    expect(readFileSync(log, "utf8")).toContain("in the archive asynchronously");
  });

  test("a restore takes the WAL that the backup's repository lacks from another repository", async () => {
    const { server } = rehearsed;
    const configFile = rehearsed.place("pgbackrest.conf");
    const second = `[global]\nrepo2-path=${makeOwned(rehearsed.place("second"))}`;
    writeFileSync(configFile, readFileSync(configFile, "utf8").replace("[global]", second));
    server.runAsOwner(["pgbackrest", `--config=${configFile}`, "--stanza=orders", "stanza-create"]);
    const lost = await rehearsed.archive("DELETE FROM account");
    const { source, restoreCommand, point } = await rehearsed.request();
    rmSync(
      defined(
        rehearsed.stored().find((file) => file.includes(lost)),
        "the first repository has the file",
      ),
    );
    const target = { kind: "name", value: point.name } as const;
    await server.restore({ kind: "begin-restore", restore: { target, source, restoreCommand } });
    expect(await untilRecoveryEnds(server)).toMatchObject({ phase: "ready" });
  });
});
