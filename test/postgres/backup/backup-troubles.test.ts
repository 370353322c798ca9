/** What goes wrong with a backup costs that backup, with a reason, and leaves nothing behind. With both tools. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { chownSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { restoreSourceOf } from "../../../src/cluster/backup/backup.ts";
import type { BackupTool } from "../../../src/cluster/backup/backup-tool.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { DEBIANS, PGBACKREST } from "../../support/backup/backup-tools.ts";
import { FreezableDisk, freezeRefusal, mountRefusal, TinyDisk } from "../../support/hosts/small-disk.ts";
import { epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";
import { regex, wording, wordingLike } from "../../support/wording/wording.ts";

const CHECKPOINTER = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'";
const SENDERS = "SELECT count(*) FROM pg_stat_progress_basebackup";
const [canMount, noFreeze] = [mountRefusal() === null, freezeRefusal()];
const WHY = noFreeze === null ? "" : ` (${noFreeze})`;

for (const kind of ["pg_basebackup", "pgbackrest"] as const) {
  const isOwn = kind === "pg_basebackup";
  const installation = isOwn ? postgresMajors().at(-1) : DEBIANS;
  describe.skipIf(!canMount || (!isOwn && PGBACKREST.refusal !== null))(
    `a backup by ${kind} (needs mounts and pgbackrest)`,
    () => {
      let farm: PostgresFarm;
      let m1: TestServer;
      let disk: TinyDisk;
      let count = 0;
      const place = (name: string) => join(dirname(m1.paths.dataDirectory), name);
      /** With what a shell and a restore would read otherwise. */
      const configFile = () => place("it's %p.conf");
      const toolFor = (directory: string): BackupTool => {
        if (isOwn) return { kind, directory, walDirectory: null };
        const global = [`repo2-path=${directory}`, `lock-path=${place("locks")}`, "log-level-file=off"];
        // Options that must not get in the way.
        const hostile = [
          "log-level-console=info",
          "log-level-stderr=off",
          "link-all=y",
          "delta=y",
          "archive-check=n",
          "checksum-page=n",
        ];
        const lines = ["[global]", ...global, ...hostile, "compress-type=none", "archive-timeout=8", ""];
        for (const file of [configFile(), place("plain.conf")]) writeFileSync(file, lines.join("\n"));
        return { kind, program: "pgbackrest", stanza: "s", configFile: configFile(), repository: null };
      };
      let tool: BackupTool;
      const written = (directory = disk.directory) =>
        readdirSync(isOwn ? directory : join(directory, "backup/s")).filter((name) => /^\d/.test(name));
      const progress = () => m1.backups({ kind: "list-backups", tool, onlyProgress: true });
      const list = () => m1.backups({ kind: "list-backups", tool });
      const ended = () =>
        until("the backup has ended", async () => {
          const report = await progress();
          return report.running === null ? report : null;
        });
      async function begin(): Promise<string> {
        count += 1;
        await m1.backups({ kind: "make-backup", tool, member: "m1", operationId: `op-${count}` });
        return `op-${count}`;
      }
      /** Null: the backup is complete. */
      const problemOfBackup = () =>
        begin().then(
          async () => (await ended()).problem,
          (error: Error) => error.message,
        );
      const programPid = (): number => JSON.parse(readFileSync(m1.paths.backupProgramFile, "utf8")).pid;
      const untilGone = (group: number) =>
        until("the tool's processes have ended", async () => {
          const states = Bun.spawnSync(["ps", "-o", "stat=", "-s", `${group}`]).stdout.toString();
          return /^[^Z]/m.test(states) ? null : true;
        });
      const own = (directory: string) => chownSync(directory, postgresUser().uid, postgresUser().gid);
      /** As the refusal of a backup says it. */
      async function createStanza(): Promise<void> {
        if (isOwn) return;
        const advice = regex`${wordingLike("system-user", /(.*)/)}$`.exec(
          (await problemOfBackup()) ?? "",
        )?.[1];
        m1.runAsOwner(["sh", "-c", advice ?? "false"]);
      }

      /** `pg_basebackup` waits for its checkpoint, and pgBackRest, with all files copied, for its WAL. */
      async function whileHeld(use: (operationId: string) => Promise<void>): Promise<void> {
        const checkpointer = Number(m1.sql(CHECKPOINTER));
        m1.sql("SELECT pg_switch_wal()");
        const next = m1.sql("SELECT pg_walfile_name(pg_create_restore_point('a') + 16777216)");
        if (isOwn) process.kill(checkpointer, "SIGSTOP");
        else writeFileSync(place(`hold.${next}`), "");
        try {
          const before = written().length;
          const operationId = await begin();
          await until("the backup waits", async () => {
            const isCopied = (await progress()).running?.percent === 100;
            return (isOwn ? m1.sql(SENDERS) === "1" : isCopied) ? true : null;
          });
          expect(written()).toHaveLength(before + 1);
          await use(operationId);
        } finally {
          if (existsSync(`/proc/${checkpointer}`)) process.kill(checkpointer, "SIGCONT");
          rmSync(place(`hold.${next}`), { force: true });
        }
      }

      beforeAll(async () => {
        farm = await PostgresFarm.create(installation as NonNullable<typeof installation>);
        const home = '"$(dirname "$PWD")"';
        const push = `pgbackrest --config=${home}/plain.conf --stanza=s --pg1-path="$PWD" archive-push %p`;
        const archive_command = `while test -e ${home}/hold.%f; do sleep 0.1; done; ${isOwn ? "true" : push}`;
        m1 = await farm.addPrimary("m1", { parameters: { archive_mode: "on", archive_command } });
        m1.sql("CREATE TABLE account AS SELECT generate_series(1, 1000) AS n");
        disk = TinyDisk.mount(place("disk"), 1_000);
        own(disk.directory);
      });
      afterAll(async () => {
        disk.unmount();
        await farm.remove();
      });

      test("a storage that is missing is an error, and no empty list", async () => {
        tool = toolFor(place("missing"));
        await expect(list()).rejects.toThrow(regex`${wording("not-be-mounted")}|${wording("not-mounted")}`);
        expect(await problemOfBackup()).toContain(
          isOwn ? wording("cannot-write-to") : wording("has-no-stanza", "s"),
        );
        expect(existsSync(place("missing"))).toBe(false);
      });

      test("is listed as what it is, and restored by its source", async () => {
        tool = toolFor(disk.directory);
        await createStanza();
        expect((await list()).backups).toEqual([]);
        expect(await problemOfBackup()).toBeNull();
        const report = await list();
        const systemIdentifier = m1.sql("SELECT system_identifier FROM pg_control_system()");
        expect(report.backups).toMatchObject([
          { name: report.begun?.name, member: "m1", isVerified: true, systemIdentifier },
        ]);
        m1.sql("SELECT pg_create_restore_point('after'); SELECT pg_switch_wal()");
        const [source] = report.backups.map((backup) => restoreSourceOf(report, backup));
        const restoreCommand = `cp ${m1.paths.dataDirectory}/pg_wal/%f "%p"`;
        const target = { kind: "name", value: "after" } as const;
        if (source === undefined) throw new Error("there is no backup");
        await m1.restore({ kind: "begin-restore", restore: { target, source, restoreCommand } });
        const restored = await until("the recovery has ended", async () => {
          const now = await m1.restore({ kind: "describe-restore", withOutput: true });
          return now?.phase === "ready" || now?.phase === "failed" ? now : null;
        });
        expect(restored).toMatchObject({ phase: "ready" });
        await m1.restore({ kind: "forget-restore" });
      });

      test("answers a repeated request without making a second backup", async () => {
        const before = await list();
        await m1.backups({ kind: "make-backup", tool, member: "m1", operationId: `op-${count}` });
        expect(await list()).toEqual(before);
      });

      test("is cancelled without a trace, and only by its own operation", async () => {
        const before = written();
        await whileHeld(async (operationId) => {
          await m1.ask({ kind: "cancel-work", operationId: "op-1" });
          expect((await progress()).running).not.toBeNull();
          await m1.ask({ kind: "cancel-work", operationId });
          expect((await ended()).problem).toBe(wording("it-was-cancelled"));
          await untilGone(programPid());
        });
        expect(written()).toEqual(before);
        await m1.ask({ kind: "cancel-work", operationId: `op-${count + 1}` });
        expect(await problemOfBackup()).toEndWith(wording("it-was-cancelled"));
      });

      test("ends with a supervisor that is killed, and the next one removes its rest", async () => {
        await whileHeld(async () => {
          const pid = programPid();
          await m1.endSupervisor("SIGKILL");
          await m1.supervise();
          await untilGone(pid);
        });
        expect(await problemOfBackup()).toBeNull();
        const names = (await list()).backups.map(({ name }) => name);
        expect(
          written()
            .filter((name) => !name.endsWith(".json"))
            .toSorted(),
        ).toEqual(names);
      });

      test("fails on a read-only disk", async () => {
        disk.refuseWrites();
        const problem = await problemOfBackup();
        disk.takeWrites();
        expect(problem).toMatch(/read-only/i);
      });

      test("leaves the last room of a disk to the cluster", async () => {
        const before = written();
        m1.runAsOwner([
          "sh",
          "-c",
          `fallocate -l $(($(df --output=avail -k "$0" | tail -1) - 70000))k "$0"/filler`,
          disk.directory,
        ]);
        const problem = await problemOfBackup();
        disk.free();
        expect(problem).toContain(wording("there-is-too-little-room", disk.directory));
        expect(written()).toEqual(before);
        expect(await problemOfBackup()).toBeNull();
      });

      test("does not go below the mount point of a disk that is not mounted", async () => {
        const other = TinyDisk.mount(place("other"), 400);
        own(other.directory);
        tool = toolFor(other.directory);
        await createStanza();
        expect(await problemOfBackup()).toBeNull();
        other.unmount();
        own(other.directory);
        expect(await problemOfBackup()).toContain(
          isOwn ? wording("is-not-mounted-and-backups") : wording("pgbackrest-repository-has-no-stanza"),
        );
        expect(readdirSync(other.directory)).toEqual([]);
      });

      if (isOwn)
        test("fails on a full disk of its own, and frees it", async () => {
          const small = TinyDisk.mount(place("small"), 10);
          try {
            own(small.directory);
            tool = { kind: "pg_basebackup", directory: small.directory, walDirectory: m1.socketDirectory };
            expect(await problemOfBackup()).toContain("No space left");
            expect(written(small.directory)).toEqual([]);
          } finally {
            small.unmount();
          }
        });

      test.skipIf(noFreeze !== null)(
        `waits alone for a disk that hangs, and can be cancelled${WHY}`,
        async () => {
          const hanging = FreezableDisk.mount(place("hanging"), 400);
          try {
            own(hanging.directory);
            tool = toolFor(hanging.directory);
            await createStanza();
            hanging.freeze();
            try {
              const operationId = await begin();
              expect(m1.sql("INSERT INTO account VALUES (0)")).toBe("");
              await m1.ask({ kind: "cancel-work", operationId });
            } finally {
              hanging.thaw();
            }
            expect((await ended()).problem).toBe(wording("it-was-cancelled"));
            expect(written(hanging.directory)).toEqual([]);
            expect(await problemOfBackup()).toBeNull();
          } finally {
            hanging.unmount();
          }
        },
      );

      if (isOwn)
        test.skipIf(noFreeze !== null)(
          `keeps a bounded amount of WAL while its disk hangs${WHY}`,
          async () => {
            const hanging = FreezableDisk.mount(place("hangs-later"), 400);
            const slots = (condition: string) =>
              m1.sql(`SELECT count(*) FROM pg_replication_slots WHERE ${condition}`);
            try {
              own(hanging.directory);
              tool = toolFor(hanging.directory);
              const checkpointer = Number(m1.sql(CHECKPOINTER));
              process.kill(checkpointer, "SIGSTOP");
              try {
                const operationId = await begin();
                await until("the backup waits", async () => (m1.sql(SENDERS) === "1" ? true : null));
                hanging.freeze();
                try {
                  process.kill(checkpointer, "SIGCONT");
                  await until("its slot has a limit", async () =>
                    slots("safe_wal_size > 0") === "1" ? true : null,
                  );
                  expect(m1.sql("INSERT INTO account VALUES (0)")).toBe("");
                  await m1.ask({ kind: "cancel-work", operationId });
                } finally {
                  hanging.thaw();
                }
              } finally {
                process.kill(checkpointer, "SIGCONT");
              }
              expect((await ended()).problem).toBe(wording("it-was-cancelled"));
              await untilGone(programPid());
              await until("its slot is gone", async () => (slots("true") === "0" ? true : null));
              expect(written(hanging.directory)).toEqual([]);
            } finally {
              hanging.unmount();
            }
          },
        );

      if (isOwn)
        test("fails at once when its standby is promoted", async () => {
          const m2 = await farm.add("m2");
          await farm.installCertificates(m2);
          const settings = m2.settings();
          const options = { encoding: "UTF8", locale: "C.UTF-8" };
          await m2.ask({ kind: "initdb", clusterId: settings.clusterId, options });
          await m2.ask({ kind: "configure", epoch: epoch(1), timelines: [], settings });
          await m2.ask({ kind: "start", epoch: epoch(1) });
          await m2.probed("standby");
          const checkpointer = Number(m2.sql(CHECKPOINTER));
          process.kill(checkpointer, "SIGSTOP");
          try {
            await m2.backups({ kind: "make-backup", tool: toolFor(disk.directory), member: "m2" });
            await m2.ask({ kind: "promote", epoch: epoch(1), timelines: [], needsLease: false });
            const { problem } = await until("the backup has ended", async () => {
              const report = await m2.backups({ kind: "list-backups", tool: toolFor(disk.directory) });
              return report.running === null ? report : null;
            });
            expect(problem).toBe(wording("during-backup", wording("this-member-became-primary")));
            expect(written().filter((name) => name.includes("m2"))).toEqual([]);
          } finally {
            process.kill(checkpointer, "SIGCONT");
          }
        });

      test("fails when PostgreSQL stops", async () => {
        tool = toolFor(disk.directory);
        const before = written();
        await whileHeld(async () => {
          await m1.ask({ kind: "stop", mode: "immediate", deadlineMs: 20_000 });
          expect((await ended()).problem).toMatch(
            regex`${wording("postgresql-was-stopped")}|connection|COPY`,
          );
          await untilGone(programPid());
        });
        expect(written()).toEqual(before);
      });
    },
  );
}
