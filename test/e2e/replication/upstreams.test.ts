/** Standbys that follow another standby: of two data centres one receives WAL once, and every failure moves whoever it concerns. */
import { afterAll, expect } from "bun:test";
import type { TopologyDocument } from "../../../src/api/failover/policy-documents.ts";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster } from "../../support/cluster-life.ts";
import { LOGIN } from "../../support/cluster-story.ts";
import { PGBENCH_BOOKS, Pgbench } from "../../support/postgres/pgbench.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";

const ZONES = { m1: "a", m2: "a", m3: "b", m4: "b", m5: "b" };

/** Whom each member follows, as the cluster says it. */
async function followed(life: ClusterLife): Promise<Readonly<Record<string, string | null>>> {
  const { members } = JSON.parse(
    await life.command("topology", "show", "--output", "json"),
  ) as TopologyDocument;
  return Object.fromEntries(members.map(({ name, follows }) => [name, follows]));
}

function untilFollowed(life: ClusterLife, wanted: Readonly<Record<string, string>>): Promise<void> {
  return life.until(`members follow as wanted: ${JSON.stringify(wanted)}`, async () => {
    const now = await followed(life);
    return Object.entries(wanted).every(([name, upstream]) => now[name] === upstream);
  });
}

/** The servers that receive WAL from this member, as its PostgreSQL says it. */
const receivers = (life: ClusterLife, member: LocalMember) =>
  life.sql(member, "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'");

for (const installation of postgresMajors()) {
  let pgbench: Pgbench | null = null;
  afterAll(() => pgbench?.stop());

  describeLife(
    `five members in two zones, under pgbench on PostgreSQL ${installation.major}`,
    () => makeCluster(5, installation),
    (part) => {
      part("a zone receives WAL once, and its other members follow the one that does", async (life) => {
        await life.bringUp("zones");
        for (const [name, zone] of Object.entries(ZONES))
          await life.command("member", "set", name, "--zone", zone);
        if (!["m1", "m2"].includes((await life.primary()).name)) await life.command("switchover", "m1");
        await life.untilWhole();
        await life.startWriting();
        await life.command("topology", "set", "--member-slots", "yes");
        pgbench = await Pgbench.start(life);
        await life.command("topology", "set", "--upstream", "m4=nearest", "--upstream", "m5=nearest");
        await untilFollowed(life, { m4: "m3", m5: "m3" });
        expect(await receivers(life, life.cluster.member("m3"))).toBe("2");
        expect(await receivers(life, await life.primary())).toBe("2");
      });

      part("without it another one takes its place, and with it all is as before", async (life) => {
        const relay = life.cluster.member("m3");
        const { name } = await life.primary();
        await life.cluster.killEverything(relay);
        await untilFollowed(life, { m4: name, m5: "m4" });
        await life.untilWritesGoOn();
        await life.cluster.start(relay);
        await untilFollowed(life, { m3: name, m4: "m3", m5: "m3" });
        await life.untilWhole();
      });

      part("standbys acknowledge only while too few others do", async (life) => {
        const primary = await life.primary();
        const others = ["m1", "m2", "m3"].filter((name) => name !== primary.name);
        for (const name of others) await life.cluster.killEverything(life.cluster.member(name));
        // Three of five are gone with the primary's other standbys: no majority, so nothing changes until one is back.
        await life.cluster.start(life.cluster.member(others[0] ?? ""));
        await life.untilWritesGoOn();
        await life.cluster.start(life.cluster.member(others[1] ?? ""));
        await untilFollowed(life, { m4: "m3", m5: "m3" });
        await life.untilWhole();
      });

      part("a failover and a switchover into the other zone lose nothing", async (life) => {
        const former = await life.primary();
        await life.cluster.killEverything(former);
        await life.successorOf(former);
        await life.untilWritesGoOn();
        await life.cluster.start(former);
        await life.untilWhole();
        const isInFirstZone = ["m1", "m2"].includes((await life.primary()).name);
        await life.command("switchover", isInFirstZone ? "m3" : "m1");
        // In its own zone, the primary is the nearest.
        await untilFollowed(life, isInFirstZone ? { m4: "m3", m5: "m3" } : { m3: "m1", m4: "m3", m5: "m3" });
        await life.untilWhole();
        await life.expectNothingLost();
      });

      part("all five have the same transactions, and each of them whole", async (life) => {
        await pgbench?.stop();
        const books = (member: LocalMember) => life.sql(member, PGBENCH_BOOKS, LOGIN.database);
        await life.until(
          "all have replayed everything",
          async () => new Set(await Promise.all(life.cluster.members.map(books))).size === 1,
        );
        expect(await books(await life.primary())).toMatch(/^[1-9]\d*\|(-?\d+)\|\1\|\1\|\1$/);
      });
    },
  );
}
