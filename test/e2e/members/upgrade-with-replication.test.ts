/**
 * A cluster of the previous release with slots, a publication, a subscription, a delayed standby and a backup. Its
 * members work beside those of this build, go back, and forward again. What the cluster has is made by that release's own command line.
 */
import { afterAll, expect } from "bun:test";
import { chownSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { BackupsDocument } from "../../../src/api/backup/backup-documents.ts";
import type { SlotsDocument } from "../../../src/api/replication/slot-documents.ts";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import {
  isWritableAndAllStreaming,
  type LocalCluster,
  type LocalMember,
} from "../../../src/demo/local-cluster.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { ClusterLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";
import { describeStory, LOGIN } from "../../support/cluster-story.ts";
import { InstalledBinary } from "../../support/releases/installed-binary.ts";
import { releasedBinary } from "../../support/releases/released-binary.ts";
import { LAST_RELEASE, nameOf, whyNoHistory } from "../../support/releases/releases.ts";
import { commandOf, finishUpgrade, moveMembers } from "../../support/releases/upgrade-steps.ts";
import { testedBinary } from "../../support/tested-binary.ts";
import { verbatim, wording } from "../../support/wording/wording.ts";

const SLOT = "nightly_backup";

const installed = new InstalledBinary(testedBinary());
afterAll(() => installed.remove());

/** A delayed standby reads the archive, and never streams. */
class LifeWithDelay extends ClusterLife {
  override untilWhole(): Promise<ClusterDocument> {
    return this.seen("the primary takes writes, and everybody else streams or is delayed", (seen) =>
      isWritableAndAllStreaming({
        ...seen,
        members: seen.members.filter(({ state }) => state !== "delayed"),
      }),
    );
  }
}

/** Four, so that commits go on through a failover although none waits for the delayed standby. */
function makeOldCluster(): LocalCluster {
  installed.replace(releasedBinary(LAST_RELEASE));
  const cluster = makeCluster(4, newestPostgres(), undefined, installed.path);
  const { uid, gid } = postgresUser();
  for (const name of ["archive", "backups"]) {
    mkdirSync(join(cluster.root, name), { mode: 0o700 });
    chownSync(join(cluster.root, name), uid, gid);
  }
  const key = `backup-dir = "${join(cluster.root, "backups")}"\n`;
  for (const { configPath } of cluster.members)
    writeFileSync(configPath, readFileSync(configPath, "utf8").replace("[postgres]\n", `[postgres]\n${key}`));
  return cluster;
}

async function untilArchived(life: ClusterLife): Promise<void> {
  const switched = "SELECT pg_walfile_name(pg_switch_wal() - 1)";
  const file = await life.sql(await life.primary(), switched);
  await life.until(`${file} is archived`, async () => existsSync(join(life.cluster.root, "archive", file)));
}

/** A row that is written now arrives through the subscription, and so has every row before it. */
async function untilRowsFlow(life: ClusterLife): Promise<void> {
  await life.untilWritesGoOn();
  const primary = await life.primary();
  const rowsIn = async (database: string) =>
    (await life.sql(primary, "SELECT row FROM ledger", database)).split("\n");
  const published = await rowsIn(LOGIN.database);
  expect(published.length).toBeGreaterThan(10);
  await life.until("the subscription has every row", async () => {
    const arrived = new Set(await rowsIn("reports"));
    return published.every((row) => arrived.has(row));
  });
}

describeStory(
  `an upgrade from release ${LAST_RELEASE.version} with slots, a subscription, a delayed standby and a backup`,
  () => new LifeWithDelay(makeOldCluster()),
  (part) => {
    let late: LocalMember;
    let exported = "";
    let backups: BackupsDocument["backups"] = [];

    const old = (life: ClusterLife, ...args: readonly string[]) => commandOf(LAST_RELEASE, life, ...args);

    const promptStandbys = async (life: ClusterLife) =>
      (await life.standbys()).filter((member) => member !== late);

    const listedBackups = async (life: ClusterLife) =>
      (JSON.parse(await life.command("backup", "list", "--output", "json")) as BackupsDocument).backups;

    /** Otherwise the subscription could not go on with the next primary. */
    async function untilSlotIsCopied(life: ClusterLife): Promise<void> {
      const copies = "SELECT count(*) FROM pg_replication_slots WHERE synced AND NOT temporary";
      await life.until("the standbys have complete copies of the subscription's slot", async () => {
        const counts = (await promptStandbys(life)).map((member) => life.sql(member, copies));
        return (await Promise.all(counts)).every((count) => count === "1");
      });
    }

    async function expectAllIsThere(life: ClusterLife): Promise<void> {
      await life.untilWhole();
      await untilRowsFlow(life);
      await life.until("every member has the declared slot", async () => {
        const slots = JSON.parse(await life.command("slot", "list", "--output", "json")) as SlotsDocument;
        const members = slots.find(({ name }) => name === SLOT)?.members ?? [];
        return members.length === life.cluster.members.length && members.every(({ isReady }) => isReady);
      });
      // After a change of the primary the delayed standby is restarted, and only then has its delay again.
      await life.until("the delayed standby has its delay", async () => {
        return (await life.sql(late, "SHOW recovery_min_apply_delay")) === "1h";
      });
      await life.seen("the delayed standby replays late", ({ members }) =>
        members.some(({ name, state }) => name === late.name && state === "delayed"),
      );
      expect(await life.sql(late, "SELECT to_regclass('after_delay')")).toBe("");
      // A later release may add fields.
      await life.until("every member sees the backup", async () =>
        Bun.deepMatch(backups, await listedBackups(life)),
      );
      expect(await life.command("spec", "export")).toBe(exported);
      expect(await old(life, "spec", "export")).toBe(exported);
      await life.expectNothingLost();
    }

    part("begins with a cluster that has them all", async (life) => {
      await life.bringUp();
      const archive = join(life.cluster.root, "archive");
      await old(life, "config", "set", "wal_level=logical", "archive_mode=on", "--restart");
      await old(life, "backup", "set", "--archive-dir", archive);
      await life.untilWhole();
      await life.startWriting();
      const primary = await life.primary();
      await old(life, "slot", "add", SLOT);
      await old(life, "database", "set", "reports");
      const table = "CREATE TABLE ledger (row bigint PRIMARY KEY, written_at timestamptz NOT NULL)";
      await life.until(
        "the database is there",
        async () => (await life.sql(primary, table, "reports")) === "",
      );
      await old(life, "publication", "set", LOGIN.database, "rows", "--table", "ledger");
      await old(
        life,
        "subscription",
        "set",
        "reports",
        "rows",
        "--from",
        LOGIN.database,
        "--publication",
        "rows",
      );

      await untilArchived(life);
      await old(life, "backup", "create");
      await life.until("every member sees the backup", async () => {
        ({ backups } = JSON.parse(await old(life, "backup", "list", "--output", "json")) as BackupsDocument);
        return backups[0]?.seenBy.length === life.cluster.members.length;
      });
      expect(backups).toMatchObject([{ isVerified: true }]);

      late = (await life.standbys()).at(-1) ?? primary;
      await old(life, "topology", "set", "--apply-delay", `${late.name}=1h`);
      await life.until("it replays late", async () => {
        return (await life.sql(late, "SHOW recovery_min_apply_delay")) === "1h";
      });
      expect(await life.sql(primary, "CREATE TABLE after_delay ()")).toBe("");
      exported = await old(life, "spec", "export");
      for (const word of [SLOT, "publications:", "subscriptions:", "delays:"])
        expect(exported).toContain(word);
      await expectAllIsThere(life);
    });

    part("members of both releases work side by side, and agree on changes of the spec", async (life) => {
      const [first = late] = await promptStandbys(life);
      await moveMembers(life, installed, null, [late, first]);
      // The primary answers, and it runs the old release.
      expect(await life.command("status")).toContain(verbatim("Members run different releases: "));
      await expectAllIsThere(life);

      expect(await life.ask(first, "config", "set", "work_mem=12MB")).toMatchObject({ exitCode: 0 });
      await old(life, "config", "set", "maintenance_work_mem=99MB");
      const both = "SELECT current_setting('work_mem'), current_setting('maintenance_work_mem')";
      await life.until("every server has both parameters", async () => {
        const values = await Promise.all(life.cluster.members.map((member) => life.sql(member, both)));
        return values.every((each) => each === "12MB|99MB");
      });
      exported = await old(life, "spec", "export");
      expect((await life.ask(first, "spec", "export")).stdout).toBe(exported);
      expect((await life.ask(first, "upgrade", "finish")).stderr).toContain(
        wording("still-runs-old-release"),
      );
    });

    part(
      "the primary goes over to a member of this build, and fails over to one of the old",
      async (life) => {
        const [upgraded = late] = await promptStandbys(life);
        await untilSlotIsCopied(life);
        await old(life, "switchover", "--to", upgraded.name);
        expect((await life.primary()).name).toBe(upgraded.name);
        await expectAllIsThere(life);

        await untilSlotIsCopied(life);
        await life.cluster.killEverything(upgraded);
        const successor = await life.successorOf(upgraded);
        await life.untilOfRelease(successor, nameOf(LAST_RELEASE));
        await life.cluster.start(upgraded);
        await expectAllIsThere(life);
      },
    );

    part("all members are upgraded", async (life) => {
      await moveMembers(life, installed, null, [...(await promptStandbys(life)), await life.primary()]);
      await expectAllIsThere(life);
    });

    part("all go back", async (life) => {
      await moveMembers(life, installed, LAST_RELEASE, [...(await life.standbys()), await life.primary()]);
      await expectAllIsThere(life);
    });

    part("all go forward again, and once that is finished the old release refuses to start", async (life) => {
      await moveMembers(life, installed, null, [await life.primary(), ...(await life.standbys())]);
      await finishUpgrade(life, installed, LAST_RELEASE, late);
      await expectAllIsThere(life);
    });

    part("the old release's backup is restored, with every acknowledged row", async (life) => {
      await life.ledger.stop();
      await life.command("topology", "set", "--apply-delay", `${late.name}=0`);
      await life.until("the delayed standby has caught up", async () => {
        return (await life.sql(late, "SELECT to_regclass('after_delay')")) === "after_delay";
      });
      await untilArchived(life);
      const { reign } = await life.now();
      await life.command("restore", "begin", "--latest", "--from", backups[0]?.path ?? "", "--yes");
      expect((await life.untilWhole()).reign?.epoch).toBeGreaterThan(reign?.epoch ?? 0);
      await life.expectNothingLost();
    });
  },
  whyNoHistory(LAST_RELEASE),
);
