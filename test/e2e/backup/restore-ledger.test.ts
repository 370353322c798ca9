/**
 * A ledger is written through failovers and restores. Each of ten moments then comes back with exactly the rows that it had (R1).
 * `LEDGER_SEED` gives another story.
 */
import { expect } from "bun:test";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { RestoreDocument } from "../../../src/api/backup/restore-documents.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { archiveOf, BACKUP_TOOLS, commandOf, OWN_BACKUPS } from "../../support/backup/backup-tools.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { SeededRandom } from "../../support/seeded-random.ts";
import { bareEnvironment } from "../../support/tested-binary.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const SEED = Number(process.env["LEDGER_SEED"] ?? 1);
const HISTORIES = 3;
const ROWS = "select coalesce(string_agg(entry::text, ',' order by entry), '') as rows from ledger";

interface Moment {
  readonly time: string;
  readonly rows: string;
}

for (const tool of BACKUP_TOOLS) {
  const random = new SeededRandom(SEED);
  const any = <T>(among: readonly T[]) => among[random.integer(0, among.length - 1)] as T;
  /** By history. */
  const moments: Moment[][] = [];
  let entries = 0;

  /** The rows are read from the server, so the test does not compute what a restore should give. */
  async function write(life: ClusterLife): Promise<void> {
    const primary = await life.primary();
    for (let left = random.integer(2, 4); left > 0; left -= 1) {
      entries += 1;
      const filling = `repeat('x', ${any([10, 10, 300_000])})`;
      expect(await life.sql(primary, `insert into ledger values (${entries}, ${filling})`)).toBe("");
      const [time = "", rows = ""] = (await life.sql(primary, `select now(), (${ROWS})`)).split("|");
      moments.at(-1)?.push({ time, rows });
    }
  }

  async function changePrimary(life: ClusterLife, isCrash: boolean): Promise<void> {
    const former = await life.primary();
    if (isCrash) await life.cluster.killEverything(former);
    else await life.command("switchover");
    await life.successorOf(former);
    if (isCrash) await life.cluster.start(former);
    await life.untilWhole();
  }

  describeLife(
    `a ledger of seed ${SEED}, with ${tool.name}`,
    tool.makeCluster,
    (part) => {
      part("is backed up", async (life) => {
        await life.bringUp();
        await tool.setUp(life);
        const table =
          "create table ledger (entry int, filling text); alter table ledger alter filling set storage external";
        expect(await life.sql(await life.primary(), table)).toBe("");
        await tool.backUp(life);
      });

      for (let history = 1; history <= HISTORIES; history += 1)
        part(`is written through a change of the primary, in history ${history}`, async (life) => {
          if (history > 1) {
            const { time, rows } = any(moments.flat());
            await life.command("restore", "begin", "--to", time, "--yes");
            await life.untilWhole();
            for (const member of life.cluster.members)
              await life.until(
                `${member.name} has the ledger`,
                async () => (await life.sql(member, ROWS)) === rows,
              );
            await life.command("restore", "forget", (await life.primary()).name, "--yes");
          }
          moments.push([]);
          await write(life);
          await tool.backUp(life);
          await changePrimary(life, history === 1 || random.integer(0, 1) === 1);
          await write(life);
        });

      for (let count = 1; count <= 10; count += 1)
        part(`comes back as it was at moment ${count}`, async (life) => {
          const { time, rows } = any(moments[count % HISTORIES] ?? []);
          expect({ time, rows: await rowsAt(life, time) }).toEqual({ time, rows });
        });

      part("is not taken from a backup that is newer than the moment", async (life) => {
        const primary = await life.primary();
        const { time } = any(moments.at(-1) ?? []);
        // After this checkpoint the backup has no commit to replay that would betray it.
        await life.sql(primary, "delete from ledger");
        await life.sql(primary, "select pg_sleep(1)");
        await life.sql(primary, "checkpoint");
        await tool.backUp(life);
        const backups = join(life.cluster.root, "backups");
        const newest = () =>
          readdirSync(backups)
            .sort()
            .findLast((name) => !name.endsWith(".json")) ?? "";
        const source =
          tool === OWN_BACKUPS
            ? ["--from", join(backups, newest())]
            : ["--command", `${commandOf(life)} --pg1-path=%p --target-timeline=current restore`];
        const { exitCode, stderr } = await life.ask(
          primary,
          "restore",
          "begin",
          "--to",
          time,
          ...source,
          "--yes",
        );
        expect(stderr).toMatch(
          regex`${wording("choose-earlier-backup")}|${wording("backup-ended-after-target-choose")}`,
        );
        expect(exitCode).toBe(5);
        expect((await life.now()).reign?.primary).toBe(primary.name);
      });

      if (tool === OWN_BACKUPS)
        part("has left each timeline once in the archive, as the primary knows it", async (life) => {
          const { dataDirectory } = await life.primary();
          const { reign } = await life.now();
          const archived = readdirSync(archiveOf(life))
            .filter((name) => name.endsWith(".history"))
            .sort();
          const numbers = archived.map((name) => Number.parseInt(name, 16));
          const first = numbers[0] ?? 0;
          expect(numbers).toEqual(
            Array.from({ length: (reign?.timeline ?? 0) - first + 1 }, (_, at) => first + at),
          );
          const own = (name: string) => readFileSync(join(dataDirectory, "pg_wal", name), "utf8");
          const parents =
            own(archived.at(-1) ?? "")
              .match(/^\d+/gm)
              ?.map(Number) ?? [];
          // An empty file holds the number of a timeline that is none of the primary's history.
          const isSkipped = (name: string) =>
            own(name) === "" && !parents.includes(Number.parseInt(name, 16));
          for (const name of archived.filter((each) => existsSync(join(dataDirectory, "pg_wal", each))))
            if (!isSkipped(name)) expect(readFileSync(join(archiveOf(life), name), "utf8")).toBe(own(name));
          await life.untilNoWarning();
        });
    },
    tool.refusal,
  );
}

/** Read from the recovered copy by a server of its own, and removed. */
async function rowsAt(life: ClusterLife, time: string): Promise<string> {
  const told = await life.command("restore", "begin", "--to", time, "--only-recover", "-o", "json");
  const [{ member = "", copyIn = "" } = {}] = JSON.parse(told) as RestoreDocument[];
  const { uid, gid } = postgresUser();
  const { stdout, stderr } = Bun.spawnSync(
    [join(life.binDirectory, "postgres"), "--single", "-D", copyIn, "postgres"],
    {
      uid,
      gid,
      cwd: "/",
      env: bareEnvironment(),
      stdin: Buffer.from(`${ROWS}\n`),
    },
  );
  await life.command("restore", "forget", member, "--yes");
  return /rows = "([\d,]*)"/.exec(stdout.toString())?.[1] ?? stderr.toString();
}
