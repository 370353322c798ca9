/** Backups of a server with tablespaces, and their recovery beside it: neither the server's files nor the backup's are touched. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync, readlinkSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import type { RestoreRequest } from "../../../src/cluster/backup/restore.ts";
import { mountRefusal, TinyDisk } from "../../support/hosts/small-disk.ts";
import { PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";
import { wording } from "../../support/wording/wording.ts";

type Source = RestoreRequest["source"];

/** Changes when a file below the directory is written, made or removed. */
const stateOf = (directory: string) =>
  readdirSync(directory, { recursive: true, encoding: "utf8" })
    .toSorted()
    .map((name) => `${name} ${statSync(join(directory, name)).mtimeMs}`);

describe.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "backups of PostgreSQL %d with tablespaces",
  (_major, installation) => {
    let farm: PostgresFarm;
    let m1: TestServer;
    let backup: string;
    const oids = { fast: "", gone: "", inside: "" };
    const place = (name: string) => join(dirname(m1.paths.dataDirectory), name);
    /** With what a shell and `--tablespace-mapping` would read otherwise. */
    const directory = () => place("backups=$(false)");
    const homes = { fast: "fast=disk", gone: "gone" } as const;
    const copiesIn = (name: keyof typeof homes) =>
      readdirSync(place(homes[name])).filter((each) => each.startsWith("guacamole-"));
    const liveFile = () => join(m1.paths.dataDirectory, m1.sql("SELECT pg_relation_filepath('account')"));
    const fromDirectory = (value = backup): Source => ({ kind: "directory", value });
    const byCommand = (...steps: readonly string[]): Source => ({
      kind: "command",
      value: [`cp -a '${backup}' %p`, ...steps].join(" && "),
    });

    const tool = () => ({ kind: "pg_basebackup", directory: directory(), walDirectory: null }) as const;
    const begin = () => m1.backups({ kind: "make-backup", tool: tool(), member: "m1" });
    async function makeBackup(): Promise<string> {
      await begin();
      const { backups, problem } = await until("the backup has ended", async () => {
        const report = await m1.backups({ kind: "list-backups", tool: tool() });
        return report.running === null ? report : null;
      });
      expect(problem).toBeNull();
      expect(backups.at(-1)?.isVerified).toBe(true);
      return join(directory(), backups.at(-1)?.name ?? "");
    }

    /** The primary's own WAL stands for the archive. */
    async function beginRestore(source: Source, point = "before"): Promise<void> {
      await m1.restore({ kind: "forget-restore" });
      const restoreCommand = `cp ${m1.paths.dataDirectory}/pg_wal/%f "%p"`;
      await m1.restore({
        kind: "begin-restore",
        restore: { target: { kind: "name", value: point }, source, restoreCommand },
      });
    }
    async function recover(source: Source, point = "before") {
      await beginRestore(source, point);
      return until("the recovery has ended", async () => {
        const report = await m1.restore({ kind: "describe-restore" });
        return report?.phase === "ready" || report?.phase === "failed" ? report : null;
      });
    }
    async function expectAllForgotten(): Promise<void> {
      await m1.restore({ kind: "forget-restore" });
      expect([...copiesIn("fast"), ...copiesIn("gone")]).toEqual([]);
      expect(readdirSync(place(".")).filter((name) => name.includes(".restored"))).toEqual([]);
      expect(existsSync(liveFile())).toBe(true);
    }
    const linkOf = (oid: string) => readlinkSync(join(m1.paths.restoreDirectory, "pg_tblspc", oid));

    beforeAll(async () => {
      farm = await PostgresFarm.create(installation);
      m1 = await farm.addPrimary("m1", {
        parameters: { allow_in_place_tablespaces: "on", autovacuum: "off" },
      });
      m1.runAsOwner(["mkdir", directory(), place(homes.fast), place(homes.gone)]);
      for (const name of ["fast", "gone", "inside"] as const) {
        const location = name === "inside" ? "" : place(homes[name]);
        expect(m1.sql(`CREATE TABLESPACE ${name} LOCATION '${location}'`)).toBe("");
        oids[name] = m1.sql(`SELECT oid FROM pg_tablespace WHERE spcname = '${name}'`);
      }
      m1.sql("CREATE TABLE account TABLESPACE fast AS SELECT generate_series(1, 100000) AS n");
      m1.sql("CREATE TABLE old TABLESPACE gone AS SELECT 1 AS n");
      m1.sql("CREATE TABLE near TABLESPACE inside AS SELECT 1 AS n");
    });
    afterAll(() => farm.remove());

    test("a backup has them inside, and the check reads them", async () => {
      backup = await makeBackup();
      const copy = place("copy");
      m1.runAsOwner(["cp", "-a", backup, copy]);
      const verify = [join(m1.binDirectory, "pg_verifybackup"), "--ignore=guacamole-tablespaces", copy];
      m1.runAsOwner(verify);
      const file = m1.sql("SELECT pg_relation_filepath('account')");
      m1.runAsOwner(["truncate", "-s", "0", join(copy, file)]);
      expect(() => m1.runAsOwner(verify)).toThrow(file);
      expect(statSync(join(backup, file)).size).toBeGreaterThan(0);
      for (const statement of [
        "INSERT INTO account SELECT generate_series(1, 1000)",
        "SELECT pg_create_restore_point('before')",
        "DROP TABLE old, near",
        "DROP TABLESPACE gone",
        "DROP TABLESPACE inside",
        "SELECT pg_create_restore_point('dropped')",
        "CHECKPOINT",
        "SELECT pg_switch_wal()",
      ])
        expect(m1.sql(statement)).not.toContain("ERROR");
    });

    test.each(["directory", "command"] as const)(
      "each is recovered in its home, also one that the server has no more (%s)",
      async (kind) => {
        const live = dirname(dirname(liveFile()));
        const before = [stateOf(live), stateOf(backup)];
        const report = await recover(kind === "directory" ? fromDirectory() : byCommand());
        expect(report).toMatchObject({ phase: "ready", problem: null });
        expect(linkOf(oids.fast)).toBe(join(place(homes.fast), "guacamole-1"));
        expect(linkOf(oids.gone)).toBe(join(place(homes.gone), "guacamole-1"));
        const { restoreDirectory } = m1.paths;
        const file = m1.sql("SELECT pg_relation_filepath('account')");
        expect(statSync(join(restoreDirectory, file)).size).toBe(statSync(liveFile()).size);
        expect(readdirSync(join(restoreDirectory, "pg_tblspc", oids.inside))).toHaveLength(1);
        expect(existsSync(join(restoreDirectory, "guacamole-tablespaces"))).toBe(false);
        await expectAllForgotten();
        expect([stateOf(live), stateOf(backup)]).toEqual(before);
      },
    );

    test("a plain copy of the backup runs by itself", () => {
      const live = dirname(dirname(liveFile()));
      const before = [stateOf(live), stateOf(backup)];
      const copy = place("by-hand");
      m1.runAsOwner(["cp", "-a", backup, copy]);
      const server = `'${join(m1.binDirectory, "postgres")}' --single -D ${copy} -c allow_in_place_tablespaces=on postgres`;
      const statement = `COPY (WITH d AS (DELETE FROM account RETURNING n) SELECT count(*) FROM d) TO '${place("count")}'`;
      m1.runAsOwner(["sh", "-c", `echo "${statement}" | ${server}`]);
      expect(readFileSync(place("count"), "utf8")).toBe("100000\n");
      expect([stateOf(live), stateOf(backup)]).toEqual(before);
    });

    test("nothing is left of those that are dropped on the way", async () => {
      expect(await recover(fromDirectory(), "dropped")).toMatchObject({ phase: "ready", problem: null });
      expect(readdirSync(join(m1.paths.restoreDirectory, "pg_tblspc"))).toEqual([oids.fast]);
      expect(copiesIn("gone")).toEqual([]);
      await expectAllForgotten();
    });

    test("a link to the server's tablespace, or to the backup's, is neither followed nor emptied", async () => {
      const backups = join(backup, "guacamole-tablespaces", oids.fast);
      const before = stateOf(backups);
      const linkedTo = (target: string) => byCommand(`ln -sfn '${target}' %p/pg_tblspc/${oids.fast}`);
      expect((await recover(linkedTo(place(homes.fast)))).problem).toContain(
        wording("which-this-member-data-has"),
      );
      expect((await recover(linkedTo(backups))).problem).toContain("--tablespace-map-all=%p.tablespaces");
      await expectAllForgotten();
      expect(stateOf(backups)).toEqual(before);
      const link = join(place("copy"), "pg_tblspc", oids.fast);
      m1.runAsOwner(["ln", "-sfn", place(homes.fast), link]);
      await expect(beginRestore(fromDirectory(place("copy")))).rejects.toThrow(
        wording("which-this-member-data-has"),
      );
      m1.runAsOwner(["rm", link]);
      await expect(beginRestore(fromDirectory(place("copy")))).rejects.toThrow(wording("has-no-link"));
    });

    test("tablespace_map names a home that nobody knows, and PostgreSQL does not see it", async () => {
      const unrecorded = "rm %p/guacamole-tablespaces/homes %p/guacamole-state.homes";
      expect((await recover(byCommand(unrecorded))).problem).toContain(
        wording("where-tablespace-belongs", oids.gone),
      );
      const naming = (home: string) =>
        byCommand(unrecorded, `echo '${oids.gone} ${home}' > %p/tablespace_map`);
      expect((await recover(naming(place("nowhere")))).problem).toContain(wording("make-that-directory"));
      expect(await recover(naming(place(homes.gone)))).toMatchObject({ phase: "ready", problem: null });
      expect(linkOf(oids.gone)).toBe(join(place(homes.gone), "guacamole-1"));
      await expectAllForgotten();
    });

    test.skipIf(mountRefusal() !== null)(
      "a home without room is refused before anything is copied (needs mounts)",
      async () => {
        m1.runAsOwner(["mv", place(homes.fast), place("away")]);
        const disk = TinyDisk.mount(place(homes.fast), 1);
        try {
          await expect(beginRestore(fromDirectory())).rejects.toThrow(
            wording("it-takes-mb", place(homes.fast)),
          );
        } finally {
          disk.unmount();
          m1.runAsOwner(["mv", "-T", place("away"), place(homes.fast)]);
        }
      },
    );

    test("the next supervisor removes the copy of one that was killed, and ends its command", async () => {
      expect((await recover(fromDirectory())).phase).toBe("ready");
      await m1.endSupervisor("SIGKILL");
      await m1.supervise();
      await expectAllForgotten();
      await beginRestore(byCommand("mkdir %p.tablespaces", `echo $$ > ${place("pid")}`, "sleep 600"));
      const pid = await until("the command waits", async () =>
        existsSync(place("pid")) ? readFileSync(place("pid"), "utf8").trim() || null : null,
      );
      await m1.endSupervisor("SIGKILL");
      await m1.supervise();
      await expectAllForgotten();
      await until("the command has ended", async () => (existsSync(`/proc/${pid}/cwd`) ? null : true));
    });

    test("a copy that somebody keeps under another name keeps its tablespaces", async () => {
      expect((await recover(fromDirectory())).phase).toBe("ready");
      const kept = linkOf(oids.fast);
      const before = stateOf(kept);
      m1.runAsOwner(["mv", m1.paths.restoreDirectory, place("kept")]);
      expect((await recover(fromDirectory())).phase).toBe("ready");
      await m1.restore({ kind: "forget-restore" });
      expect(copiesIn("fast")).toEqual(["guacamole-1"]);
      expect(stateOf(kept)).toEqual(before);
    });

    test("the next supervisor ends and removes the backup of one that was killed", async () => {
      const before = readdirSync(directory()).toSorted();
      const checkpointer = Number(
        m1.sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'"),
      );
      // The backup waits for its checkpoint.
      process.kill(checkpointer, "SIGSTOP");
      try {
        await begin();
        await until("it waits", async () => m1.sql("SELECT pid FROM pg_stat_progress_basebackup") || null);
        const { pid } = JSON.parse(readFileSync(m1.paths.backupProgramFile, "utf8")) as { pid: number };
        await m1.endSupervisor("SIGKILL");
        expect(readdirSync(directory())).toHaveLength(before.length + 1);
        await m1.supervise();
        await until("pg_basebackup has ended", async () => (existsSync(`/proc/${pid}/cwd`) ? null : true));
        await until("it is removed", async () =>
          readdirSync(directory()).length === before.length ? true : null,
        );
        expect(readdirSync(directory()).toSorted()).toEqual(before);
      } finally {
        process.kill(checkpointer, "SIGCONT");
      }
    });

    test("a backup takes no name that another has, whether that is complete or not", async () => {
      const nowMs = Date.now();
      const names = Array.from({ length: 600 }, (_, second) => {
        const time = new Date(nowMs + second * 1000).toISOString().slice(0, 19).replaceAll(":", "");
        return [`${time}Z-m1`, `${time}Z-m1-2.incomplete`].map((name) => join(directory(), name));
      }).flat();
      m1.runAsOwner(["mkdir", "-p", ...names]);
      expect(await makeBackup()).toEndWith("Z-m1-3");
      expect(names.filter((name) => !existsSync(name))).toEqual([]);
    });
  },
);
