/** The manual's S3 example, with the real pgBackRest over TLS: from the first backup to a lost cluster, through each trouble of a store. */
import { afterAll, expect } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { BackupsDocument } from "../../../src/api/backup/backup-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { blocksOf } from "../../manual/runner/blocks.ts";
import { PGBACKREST } from "../../support/backup/backup-tools.ts";
import { keyFileOf, ROWS, recovered, refused, wipe, writeArchived } from "../../support/backup/lost-hosts.ts";
import {
  archiveInStanza,
  fileOf,
  makeClusterWithFiles,
  writeFileOf,
} from "../../support/backup/own-files.ts";
import { LOOPBACK, S3, S3Store, type StoreTrouble, whyNoSeaweedFs } from "../../support/backup/s3-store.ts";
import { type ClusterLife, describeLife } from "../../support/cluster-life.ts";
import { documentAt } from "../../support/documents.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const BLOCKS = blocksOf(documentAt("docs/reference/archive-and-restore.md"));
const block = (name: string) =>
  BLOCKS.find(({ mark }) => mark.kind === "run" && mark.name === name)?.text ?? "";

/** What pgBackRest says of each outage. */
const OUTAGES = {
  away: regex`${wording("pgbackrest-cannot-read-repository")}`,
  busy: /503/,
} as const;
/** By default pgBackRest tries each request for a minute, and each file three times. */
const IMPATIENT = ["io-timeout=4", "job-retry=0"];
/** Each list of backups reads this file. */
const LISTS = /^GET \S*\/backup\.info /;
const DATA = /^GET \S*\/bundle\//;
const WAL = /^GET \S*\/[0-9A-F]{24}-/;
const RARELY = "@yearly";

let store: S3Store;
afterAll(() => store?.stop());

/** The example with this store's address and keys. @throws {Error} if the example no longer has a place for one: no request may go elsewhere. */
function configure({ cluster }: ClusterLife, ...more: readonly string[]): void {
  const own = ["s3-uri-style=path", `storage-port=${store.port}`, `storage-ca-file=${store.caFile}`];
  for (const member of cluster.members) {
    const values = {
      "repo1-s3-endpoint": LOOPBACK,
      "repo1-s3-key": S3.key,
      "repo1-s3-key-secret": S3.secret,
    };
    let text = block("s3-conf");
    for (const [key, value] of Object.entries(values)) {
      if (!text.includes(`\n${key}=`)) throw new Error(`the example has no ${key}`);
      text = text.replace(new RegExp(`^${key}=.*`, "m"), () => `${key}=${value}`);
    }
    writeFileOf(member, text, [...own.map((each) => `repo1-${each}`), ...more]);
    const closing = block("s3-mode")
      .replace("postgres:", `${postgresUser().name}:`)
      .replaceAll("/etc/pgbackrest.conf", fileOf(member));
    expect(Bun.spawnSync(["sh", "-c", closing]).exitCode).toBe(0);
  }
}

/** While the store has this trouble, which some request must meet. A failing store is given up soon, and a slow one has pgBackRest's own patience. */
async function during(life: ClusterLife, trouble: StoreTrouble, work: () => Promise<void>): Promise<void> {
  configure(life, ...(typeof trouble.how === "number" ? [] : IMPATIENT));
  [store.trouble, store.troubledCount] = [trouble, 0];
  await work().finally(() => {
    store.trouble = null;
    configure(life);
  });
  expect(store.troubledCount).toBeGreaterThan(0);
}

const listOf = async (life: ClusterLife): Promise<BackupsDocument> =>
  JSON.parse(await life.command("backup", "list", "-o", "json"));

/** The complete backups, by the store itself. */
async function stored(): Promise<readonly string[]> {
  const folder = "pgbackrest/backup/orders";
  const labels = (await store.list(folder)).filter((name) => /^\d/.test(name));
  const files = await Promise.all(labels.map((label) => store.list(`${folder}/${label}`)));
  return labels.filter((_, at) => files[at]?.includes("backup.manifest"));
}

async function failure(life: ClusterLife, ...args: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await life.ask(await life.primary(), ...args);
  expect({ exitCode, stdout, stderr }).not.toMatchObject({ exitCode: 0 });
  return stderr;
}

async function untilWarned(life: ClusterLife, ...codes: readonly string[]): Promise<void> {
  await life.seen(`status warns of ${codes}`, ({ warnings }) =>
    codes.every((code) => warnings.some((each) => each.code === code)),
  );
}

/** The present can be restored, nothing is marked, and these backups are all there. */
async function untilWell(life: ClusterLife, kept: readonly string[]): Promise<void> {
  const time = Date.now();
  await life.seen(
    "status has no warning, and calls the present restorable",
    ({ warnings, archive }) => warnings.length === 0 && Date.parse(archive?.restorable?.until ?? "") > time,
  );
  await expectUnharmed(life, kept);
}

async function expectUnharmed(life: ClusterLife, kept: readonly string[]): Promise<void> {
  const { backups } = await listOf(life);
  expect(backups.filter(({ failedRehearsal }) => failedRehearsal !== null)).toEqual([]);
  expect(backups.map(({ name }) => name)).toEqual(expect.arrayContaining([...kept]));
}

async function untilIdle(life: ClusterLife): Promise<void> {
  await life.until("no operation runs", async () => {
    await Bun.sleep(500);
    return !/"status": ?"running"/.test(await life.command("operation", "list", "-o", "json"));
  });
}

async function moment(life: ClusterLife): Promise<{ readonly time: string; readonly rows: string }> {
  await writeArchived(life);
  const [time = "", rows = ""] = (await life.sql(await life.primary(), `select now(), (${ROWS})`)).split("|");
  return { time, rows };
}

describeLife(
  "backups in S3",
  makeClusterWithFiles,
  (part) => {
    part("begin with the manual's example, and are made and rehearsed by schedule", async (life) => {
      store = new S3Store(join(life.cluster.root, "s3"));
      configure(life);
      await Promise.all([store.untilReady(), life.bringUp("orders")]);
      await archiveInStanza(life);
      await life.command("config", "set", "archive_timeout=5s");
      await life.startWriting();
      expect(await life.sql(await life.primary(), "create table ledger (entry int)")).toBe("");
      await life.command("backup", "key", "create", keyFileOf(life));
      await life.command("backup", "set", "--full", RARELY, "--rehearse", "every 10s", "--keep", "1h");
      await life.seen("a rehearsal has passed", ({ rehearsal }) => rehearsal?.succeeded != null);
      await life.command("backup", "set", "--rehearse", RARELY);
      await untilIdle(life);
      expect(await stored()).toHaveLength(1);
      await untilWell(life, await stored());
    });

    // To guacamole a store that refuses is one more that answers with an error. The later parts have it.
    for (const how of ["away", "busy"] as const)
      part(`wait for a store that is ${how}, say so, and go on by themselves`, async (life) => {
        const before = await stored();
        await during(life, { how }, async () => {
          await life.command("backup", "set", "--incremental", "every 15s");
          await untilWarned(life, "archive-failing", "backup-failed");
          await life.untilWritesGoOn();
          const { archive } = await life.now();
          expect(archive?.restorableNote).toMatch(
            regex`${wording("no-wal-is-archived-now")}|${wording("no-moment-is-known-to-be-restorable")}`,
          );
          const { problems, restorableNote } = await listOf(life);
          expect(problems.map(({ problem }) => problem).join()).toMatch(OUTAGES[how]);
          expect(restorableNote).not.toContain(wording("sees-no-backup"));
          const refusal = await failure(life, "restore", "begin", "--latest", "--yes");
          expect(refusal).toMatch(OUTAGES[how]);
          expect(refusal).toContain(wording("cannot-be-listed"));
          expect(await stored()).toEqual(before);
        });
        await life.until("a backup is made", async () => (await stored()).length > before.length);
        await life.command("backup", "set", "--incremental", RARELY);
        await untilIdle(life);
        await untilWell(life, before);
      });

    part("are not marked if the store fails in the middle of a rehearsal or a restore", async (life) => {
      const [before, { reign }] = [await stored(), await life.now()];
      for (const trouble of [
        { how: "busy", at: DATA },
        { how: "refusing", at: WAL },
      ] as const) {
        await during(life, trouble, async () => {
          await failure(life, "backup", "rehearse");
          await untilWarned(life, "rehearsal-failed");
          await failure(life, "restore", "begin", "--latest", "--yes");
        });
        await expectUnharmed(life, before);
      }
      expect((await life.now()).reign).toEqual(reign);
      await life.command("backup", "rehearse");
      await untilWell(life, before);
    });

    part("are made, listed, rehearsed and recovered in a slow store", async (life) => {
      await during(life, { how: 100 }, async () => {
        await life.command("backup", "create");
        await life.untilWritesGoOn();
      });
      // Longer than one call between members may take.
      await during(life, { how: 11_000, at: LISTS }, async () => {
        const [{ backups }] = await Promise.all([listOf(life), life.command("backup", "rehearse")]);
        expect(backups.map(({ name }) => name)).toEqual([...(await stored())]);
        const told = await life.command("restore", "begin", "--latest", "--only-recover", "-o", "json");
        await life.command("restore", "forget", JSON.parse(told)[0].member, "--yes");
      });
    });

    part("expire in a slow store, and the removal outlasts an outage", async (life) => {
      const newest = (await stored()).slice(-1);
      await untilWell(life, newest);
      await during(life, { how: 20_000, at: LISTS }, async () => {
        await life.command("backup", "set", "--keep", "off", "--keep-full", "1", "--yes");
        await life.until("the removal has begun", async () => {
          const { stdout } = await life.ask(
            await life.primary(),
            "backup",
            "expire",
            "--dry-run",
            "-o",
            "json",
          );
          return JSON.parse(stdout).isRunning;
        });
      });
      await during(life, { how: "busy", at: /^(DELETE |POST \S*delete)/ }, () =>
        untilWarned(life, "expiry-failed"),
      );
      await life.until("only the newest backup is left", async () => `${await stored()}` === `${newest}`);
      await untilWell(life, newest);
      await life.expectNothingLost();
      await life.ledger.stop();
    });

    part(
      "give back a moment, and then a later one whose backup that restore has left behind",
      async (life) => {
        await life.command("backup", "set", "--keep", "1h", "--yes");
        const earlier = await moment(life);
        await life.command("backup", "create", "--type", "incremental");
        const later = await moment(life);
        await writeArchived(life);
        for (const { time, rows } of [earlier, later]) {
          await life.command("restore", "begin", "--to", time, "--yes");
          await life.untilWhole();
          expect(await life.sql(await life.primary(), ROWS)).toBe(rows);
          await life.command("restore", "forget", (await life.primary()).name, "--yes");
          await writeArchived(life);
          await untilIdle(life);
        }
        expect(await life.command("events")).not.toContain("recovery_target_timeline");
      },
    );

    part("keep the store's secret out of the logs", async (life) => {
      const logs = life.cluster.members.flatMap(({ logPath, dataDirectory }) => [
        logPath,
        ...["supervisor", "postgresql"].map((name) => `${dataDirectory}.guacamole/${name}.log`),
      ]);
      expect(logs.filter((file) => readFileSync(file, "utf8").includes(S3.secret))).toEqual([]);
    });

    part(
      "bring back a lost cluster, and no failure of the store passes for the end of the archive",
      async (life) => {
        await life.command("backup", "create");
        await writeArchived(life);
        const lastWal = await writeArchived(life);
        const rows = await life.sql(await life.primary(), ROWS);
        const [first] = life.cluster.members as [LocalMember];
        await wipe(life, life.cluster.members);
        await life.cluster.start(first);
        await during(life, { how: "away" }, async () => {
          expect(await refused(life, first)).toMatch(OUTAGES.away);
        });
        for (const how of ["busy", "refusing"] as const)
          await during(life, { how, at: new RegExp(lastWal) }, async () => {
            expect(await refused(life, first)).toContain(lastWal);
          });
        await during(life, { how: 50 }, async () => {
          expect(await recovered(life, first)).toMatchObject({ cluster: "orders", missing: null });
        });
        expect(await life.sql(first, ROWS)).toBe(rows);
        await writeArchived(life);
      },
    );
  },
  PGBACKREST.refusal ?? whyNoSeaweedFs(),
);
