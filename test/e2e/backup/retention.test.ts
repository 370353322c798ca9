/** Old backups and their WAL go with both tools, what is needed stays, and the oldest moment that is kept comes back. */
import { expect } from "bun:test";
import { appendFileSync, existsSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { BackupsDocument } from "../../../src/api/backup/backup-documents.ts";
import type { ExpiryDocument } from "../../../src/api/backup/expiry-routes.ts";
import { segmentPositionDigitsOf } from "../../../src/base/wal-names.ts";
import {
  archiveByCp,
  archiveOf,
  BACKUP_TOOLS,
  makeOwned,
  OWN_BACKUPS,
} from "../../support/backup/backup-tools.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const ROWS = "select string_agg(entry::text, ',' order by entry) from ledger";

async function listed(life: ClusterLife): Promise<readonly string[]> {
  const { backups } = JSON.parse(await life.command("backup", "list", "-o", "json")) as BackupsDocument;
  return backups.map(({ name }) => name);
}

async function plan(life: ClusterLife): Promise<ExpiryDocument> {
  return JSON.parse(await life.command("backup", "expire", "--dry-run", "-o", "json"));
}

async function reasons(life: ClusterLife): Promise<readonly (string | undefined)[]> {
  return (await plan(life)).backups.map(({ stays }) => stays?.reason);
}

async function retain(life: ClusterLife, { window = "off", fullBackups = 0 }): Promise<void> {
  await life.command("backup", "set", "--keep", window, "--keep-full", `${fullBackups || "off"}`);
}

async function untilOnly(life: ClusterLife, names: readonly string[]): Promise<string> {
  let told = await plan(life);
  await life.until(`only ${names.join(", ")} and their WAL are left`, async () => {
    told = await plan(life);
    const isSettled = told.walFrom !== null && !told.hasOldWal && !told.isRunning && told.holds.length === 0;
    return isSettled && told.backups.map(({ name }) => name).join() === names.join();
  });
  expect(await listed(life)).toEqual(names);
  return segmentPositionDigitsOf(told.walFrom ?? "");
}

for (const tool of BACKUP_TOOLS) {
  const isOwn = tool === OWN_BACKUPS;
  const mountOf = ({ root }: ClusterLife["cluster"]) => join(root, "wal-dir");
  let entries = 0;
  let names: readonly string[] = [];
  let moment = { time: "", rows: "" };

  function makeCluster() {
    const cluster = tool.makeCluster();
    // The tool's own retention would leave one backup.
    if (!isOwn)
      appendFileSync(
        join(cluster.root, "pgbackrest.conf"),
        "[global:expire]\nrepo1-retention-full=1\nrepo1-retention-archive=1\n",
      );
    else {
      symlinkSync(join(cluster.root, "archive"), mountOf(cluster));
      for (const { configPath } of cluster.members)
        appendFileSync(configPath, `\n[backup]\nwal-dir = "${mountOf(cluster)}"\n`);
    }
    return cluster;
  }

  /** Where the archive begins, by its files. */
  function firstWal(life: ClusterLife): string | undefined {
    const archive = isOwn ? archiveOf(life) : join(life.cluster.root, "pgbackrest-repo1-path", "archive");
    const files = readdirSync(archive, { recursive: true, withFileTypes: true });
    return files
      .flatMap(({ name }) => (/^[0-9A-F]{24}/.test(name) ? [segmentPositionDigitsOf(name)] : []))
      .sort()[0];
  }

  async function write(life: ClusterLife): Promise<typeof moment> {
    const primary = await life.primary();
    entries += 1;
    expect(await life.sql(primary, `insert into ledger values (${entries})`)).toBe("");
    const [time = "", rows = ""] = (await life.sql(primary, `select now(), (${ROWS})`)).split("|");
    return { time, rows };
  }

  /** Of the primary, where each backup begins in a new WAL file. */
  async function backUp(life: ClusterLife): Promise<void> {
    await write(life);
    await life.command("backup", "create", "--member", (await life.primary()).name);
    names = await listed(life);
  }

  describeLife(
    `a retention, with ${tool.name}`,
    makeCluster,
    (part) => {
      part("removes nothing before it is set, nor within its window", async (life) => {
        await life.bringUp();
        await (isOwn ? archiveByCp(life) : tool.setUp(life));
        await life.command("config", "set", "archive_timeout=3s");
        expect(await life.sql(await life.primary(), "create table ledger (entry int)")).toBe("");
        await backUp(life);
        if (!isOwn) await life.command("backup", "create", "--type", "incremental");
        await backUp(life);
        moment = await write(life);
        await backUp(life);
        const refused = await life.ask(await life.primary(), "backup", "expire");
        expect(refused.stderr).toContain(wording("no-retention-is-set"));

        await retain(life, { window: "1h" });
        expect(await life.command("backup", "expire")).toContain(wording("all-wal-stays"));
        expect(await reasons(life)).toEqual(names.map(() => "window"));
      });

      part("waits for a member that does not answer, and then removes and records", async (life) => {
        const [silent] = await life.standbys();
        if (silent === undefined) expect.unreachable();
        await life.cluster.killMemberProcess(silent);
        await life.seen(
          "there is a leader",
          ({ raft: { leader } }) => leader !== null && leader !== silent.name,
        );
        await retain(life, { window: "1s", fullBackups: 2 });
        const held = await life.ask(await life.primary(), "backup", "expire");
        expect(held.stdout).toContain(
          wording("held-back", wording("decide-retention-it-is-not-known", silent.name)),
        );
        expect(held.exitCode).toBe(5);
        expect(await listed(life)).toEqual(names);

        await life.cluster.start(silent);
        expect(await untilOnly(life, names.slice(-2))).toBe(firstWal(life) ?? "");
        const gone = names.slice(0, -2);
        expect(await life.command("events")).toContain(gone.join(", "));
        const values = (await life.trail(await life.primary())).flatMap((each) =>
          each.kind === "end-expiry" ? each.values : [],
        );
        expect(
          values.filter(({ path }) => path === "backup").map(({ before }) => JSON.parse(before ?? "")),
        ).toEqual(gone);
        names = names.slice(-2);
      });

      part("keeps all for a restore that runs", async (life) => {
        const flag = join(life.cluster.root, "go-on");
        const waiting = `until [ -e ${flag} ]; do sleep 0.2; done; false %p`;
        await life.untilWhole();
        const restore = life.ask(
          await life.primary(),
          "restore",
          "begin",
          "--latest",
          "--only-recover",
          "--command",
          waiting,
        );
        await life.until("it copies", async () =>
          (await life.command("restore", "status")).includes("copying"),
        );
        await retain(life, { fullBackups: 1 });
        const held = await life.ask(await life.primary(), "backup", "expire");
        expect(held.stdout).toContain(wording("backup-stays", wording("runs-on", "restore")));
        expect(await listed(life)).toEqual(names);
        await retain(life, { fullBackups: 2 });
        writeFileSync(flag, "");
        expect((await restore).exitCode).not.toBe(0);
      });

      part(
        "gives back the oldest moment, and removes the replaced history when it has left the window",
        async (life) => {
          await retain(life, { window: "1h" });
          await life.command("restore", "begin", "--to", moment.time, "--yes");
          await life.untilWhole();
          expect(await life.sql(await life.primary(), ROWS)).toBe(moment.rows);
          await backUp(life);
          expect(names).toHaveLength(3);

          await retain(life, { window: "1s" });
          expect(await untilOnly(life, names.slice(-1))).toBe(firstWal(life) ?? "");
        },
      );

      part("keeps the WAL of a delayed standby", async (life) => {
        const [late] = await life.standbys();
        await life.command("topology", "set", "--apply-delay", `${late?.name}=1h`);
        await life.until(
          "it is late",
          async () => late !== undefined && (await life.sql(late, "show recovery_min_apply_delay")) === "1h",
        );
        const before = firstWal(life);
        await backUp(life);
        await life.until("the standby alone holds something", async () => {
          const { holds, isRunning, backups } = await plan(life);
          // Once the new backup has left the window, the older one waits until its WAL is checked.
          const isCovering = backups.at(-1)?.stays?.reason === "cover";
          const isSettled = isCovering && !isRunning && backups.every(({ stays }) => stays !== null);
          return (
            isSettled &&
            holds.length === 1 &&
            holds[0]?.why.includes(wording("standby-as-holder", wording("delayed-standby-prefix"))) === true
          );
        });
        await life.command("backup", "expire");
        expect(firstWal(life)).toBe(before);

        await life.command("topology", "set", "--apply-delay", `${late?.name}=0`);
        expect(await untilOnly(life, names.slice(-1))).toBe(firstWal(life) ?? "");
        expect(firstWal(life)).not.toBe(before);
      });

      if (isOwn)
        part("removes nothing while wal-dir is not mounted", async (life) => {
          const mount = (target: string) => {
            rmSync(mountOf(life.cluster));
            symlinkSync(target, mountOf(life.cluster));
          };
          mount(makeOwned(join(life.cluster.root, "empty")));
          await backUp(life);
          await life.seen("status warns", ({ warnings }) =>
            warnings.some(({ code }) => code === "expiry-failed"),
          );
          await life.until(
            "the older backup is held",
            async () => (await reasons(life)).join() === "held,cover",
          );
          expect((await life.ask(await life.primary(), "backup", "expire")).stderr).toContain(
            wording("correct-wal-dir"),
          );

          mount(archiveOf(life));
          expect(await life.command("backup", "expire")).toContain(wording("wal-stays-from"));
          await untilOnly(life, names.slice(-1));
          expect(existsSync(join(life.cluster.root, "backups", `${names[0]}.json`))).toBe(false);
        });

      part("has raised no alarm over the archive, and leaves no warning", async (life) => {
        await life.seen("all is well", ({ warnings }) => warnings.length === 0);
        await life.until("the rest is restorable", async () =>
          (await life.command("backup", "list")).includes(
            wording("render-status-restorable-from-verified-up-to"),
          ),
        );
        expect(await life.command("events")).not.toMatch(
          regex`${wording("backup-needs-but-restore-command-does")}|${wording("restore-command-does-not-return-wal")}`,
        );
      });

      part("keeps the last backup that has passed, until a newer one has", async (life) => {
        await life.command("backup", "set", "--rehearse", "0 0 29 2 *");
        await life.command("backup", "rehearse");
        const [passed = "", before] = [names.at(-1), firstWal(life)];
        await backUp(life);
        await backUp(life);
        const newest = names.at(-1) ?? "";
        await life.until(
          "the one between is gone",
          async () => (await listed(life)).join() === `${passed},${newest}`,
        );
        await life.until("the removal has ended", async () => !(await plan(life)).isRunning);
        expect(await life.command("backup", "expire")).toContain(wording("no-newer-backup-has-passed"));
        expect(firstWal(life)).toBe(before);
        await life.command("backup", "rehearse", "--backup", passed);
        await life.command("backup", "rehearse");
        await untilOnly(life, [newest]);
      });

      part("that a file has shortened waits for 'backup expire'", async (life) => {
        await retain(life, { fullBackups: 2 });
        await backUp(life);
        const file = join(life.cluster.root, "shorter.yaml");
        writeFileSync(file, "backups:\n  retention: {window: 1s}\n");
        await life.command("apply", "-f", file, "--yes");
        await life.until(
          "only the day of grace keeps the older backup",
          async () =>
            (await plan(life)).backups[0]?.stays?.why.includes(wording("shortened-less-than-day-ago")) ===
            true,
        );
        expect(await listed(life)).toEqual(names);
        await life.command("backup", "expire");
        await untilOnly(life, names.slice(-1));
      });
    },
    tool.refusal,
  );
}
