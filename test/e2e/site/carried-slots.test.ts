/** Consumers of logical replication through a handover, the way back, a lost head, and a forced promotion. */
import { afterAll, expect } from "bun:test";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import { makeCluster } from "../../support/cluster-life.ts";
import { describeStory, LOGIN } from "../../support/cluster-story.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { ChangeReader, LoneServer } from "../../support/replication/logical-consumers.ts";
import { type Site, TwoSites } from "../../support/site/two-sites.ts";
import { regex, wording } from "../../support/wording/wording.ts";

const SLOTS =
  "select string_agg(slot_name, ',' order by slot_name) from pg_replication_slots where slot_type = 'logical' and not temporary";
const NEWS = "select string_agg(id::text, ',' order by id) from news";
const CARRIED = "batch,live,orders";
/** The other site tries its storage before it answers. */
const TRYING = { deadlineMs: 90_000 };

const write = async (site: Site, text: string) => site.sql(await site.primary(), text, LOGIN.database);

/** The notes that the slot `batch` has not given yet. It is read only now and then, by SQL. */
const readBatch = (site: Site) =>
  write(
    site,
    `set client_min_messages = error;
    select string_agg(substring(data from '''(.*)'''), ',') from pg_logical_slot_get_changes('batch', null, null)
      where data like 'table public.notes:%'`,
  );

function placeOf({ sites }: TwoSites): string {
  const servers = sites.flatMap((site) => site.servers);
  const { username, password, database } = LOGIN;
  return `host=${servers.map(({ host }) => host).join()} port=${servers.map(({ port }) => port).join()} user=${username} password=${password} dbname=${database} target_session_attrs=read-write connect_timeout=2`;
}

async function untilCopied(sites: TwoSites, writer: Site): Promise<void> {
  await sites.until("the standby and the other site have all copies", async () => {
    await readBatch(writer);
    const { slots = [] } = await writer.client.get("/v1/site/handover", TRYING);
    const { warnings } = await writer.now();
    return slots.join() === CARRIED && !warnings.some(({ code }) => code === "slot-not-copied");
  });
}

for (const installation of postgresMajors().filter(({ major }) => major >= 17)) {
  let reader: ChangeReader | null = null;
  let subscriber: LoneServer | null = null;
  /** So many rows were acknowledged before the consumers' slots were there. */
  let before = 0;

  async function expectNoGap(sites: TwoSites): Promise<void> {
    await sites.untilWritesGoOn();
    const wanted = sites.ledger.acknowledged.slice(before).map(({ row }) => row);
    await sites.until("both consumers have every acknowledged row", async () => {
      const got = [reader?.rows, subscriber?.sql("select row from ledger").split("\n").map(Number)];
      return got.map((rows) => new Set(rows)).every((rows) => wanted.every((row) => rows.has(row)));
    });
    await sites.expectNothingLost();
  }

  describeStory(
    `logical slots of two sites on PostgreSQL ${installation.major}`,
    () => new TwoSites(2, (hosts) => makeCluster(2, installation, hosts)),
    (part) => {
      afterAll(() => reader?.stop());

      part("hold up a handover while one has no copy, and say why", async (sites) => {
        const { first, second } = sites;
        await sites.bringUp();
        await first.command("config", "set", "wal_level=logical");
        await first.command("restart", "--allow-stall");
        await first.untilWhole();
        await second.command(...(await sites.invitation()));
        await second.command("config", "set", "wal_level=logical", "--restart");
        await sites.startWriting();
        await write(first, "alter role ledger replication; create table notes (v text)");
        await write(first, "create publication orders for table ledger");
        await first.command("slot", "add", "live", "--database", LOGIN.database, "--plugin", "test_decoding");
        await write(
          first,
          "select pg_create_logical_replication_slot('batch', 'test_decoding', false, false, true)",
        );
        await write(first, "select pg_create_logical_replication_slot('plain', 'test_decoding')");
        before = sites.ledger.acknowledged.length + 10;
        reader = new ChangeReader(
          first.binDirectory,
          join(first.cluster.root, "live"),
          "live",
          placeOf(sites),
        );
        subscriber = new LoneServer(first.binDirectory, join(first.cluster.root, "subscriber"));
        subscriber.sql("create table ledger (row bigint primary key, written_at timestamptz)");
        expect(
          subscriber.sql(
            `create subscription orders connection '${placeOf(sites)}' publication orders with (failover)`,
          ),
        ).not.toContain("ERROR");

        await first.seen("the slot that nothing reads is a warning", ({ warnings }) =>
          warnings.some(({ text }) =>
            regex`${wording("slot-has-no-complete-copy", "batch")}.*${wording("named-site", "west")}`.test(
              text,
            ),
          ),
        );
        const { reign } = await first.now();
        const refused = await first.run("site", "handover", "--yes");
        expect(refused.stderr).toContain(
          wording("logical-slot-could-not-go", "batch", wording("nothing-reads")),
        );
        expect(refused.stderr).toContain("--leave-slots");
        expect((await first.now()).reign?.epoch).toBe(reign?.epoch);
        expect(await first.command("site", "handover", "--dry-run", "--leave-slots")).toMatch(
          regex`${wording("no-complete-copy")}.*batch`,
        );
      });

      part("give every unread change after a handover", async (sites) => {
        const { first, second } = sites;
        await untilCopied(sites, first);
        const { price } = await first.client.get("/v1/site/handover", TRYING);
        expect(price?.slots.map(({ name }) => name)).toEqual(["plain"]);
        await write(first, "insert into notes values ('read')");
        expect(await readBatch(first)).toBe("read");
        await write(first, "insert into notes values ('unread 1'), ('unread 2')");
        expect(await first.command("site", "handover", "--yes")).toContain(
          wording("these-logical-slots-go", "batch, live, orders"),
        );
        await write(second, "insert into notes values ('west')");
        expect(await write(second, SLOTS)).toBe(CARRIED);
        expect(await readBatch(second)).toBe("unread 1,unread 2,west");
        await expectNoGap(sites);
      });

      part("come back, without old changes", async (sites) => {
        const { first, second } = sites;
        await sites.untilSettled();
        await untilCopied(sites, second);
        await write(second, "insert into notes values ('unread 3')");
        await second.command("site", "handover", "--yes");
        expect(await write(first, SLOTS)).toBe(CARRIED);
        expect(await readBatch(first)).toBe("unread 3");
        await expectNoGap(sites);
      });

      part("keep nothing on the writer for a site that is away", async (sites) => {
        const { first, second } = sites;
        await sites.untilSettled();
        await untilCopied(sites, first);
        const news = "create table news (id int primary key)";
        subscriber?.sql(`${news}; insert into news values (1); create publication news for table news`);
        await write(first, news);
        await write(first, `create subscription news connection '${subscriber?.place}' publication news`);
        await sites.until("both sites have a subscription that runs", async () => {
          const states = "select string_agg(srsubstate::text, '') from pg_subscription_rel";
          return (await second.sql(await second.memberAs("source"), states, LOGIN.database)) === "r";
        });
        const kept = () =>
          write(
            first,
            "select num_nonnulls(restart_lsn, xmin, catalog_xmin) from pg_replication_slots where slot_name = 'guacamole_site'",
          );
        await sites.until("the head holds rows and WAL", async () => Number(await kept()) > 1);
        sites.cutApart();
        // Instead of two minutes of silence.
        await write(
          first,
          "select pg_terminate_backend(active_pid) from pg_replication_slots where slot_name = 'guacamole_site'",
        );
        await sites.until("the site's slot is empty", async () => (await kept()) === "0");
        expect(await second.sql(await second.memberAs("source"), SLOTS)).toBe(CARRIED);
      });

      part(
        "are dropped by a forced promotion, and no subscription runs before its pause",
        async ({ first, second }) => {
          const other = defined(subscriber, "the other server runs");
          await reader?.stop();
          for (const member of first.cluster.members) await first.cluster.killEverything(member);
          other.sql("insert into news values (2)");
          const starts = () => other.log.split('logical decoding for slot "news"').length;
          const startsBefore = starts();
          const { token } = JSON.parse(
            await second.command("site", "promote", "--dry-run", "--output", "json"),
          );
          await second.command("site", "promote", "--accept-loss", token);
          await second.untilWhole();
          for (const member of second.cluster.members)
            await second.until(
              `${member.name} has no slot`,
              async () => (await second.sql(member, SLOTS)) === "",
            );
          await second.seen("it is paused", ({ warnings }) =>
            warnings.some(({ code }) => code === "subscriptions-paused"),
          );
          expect([await write(second, NEWS), starts()]).toEqual(["1", startsBefore]);
          await write(second, "alter subscription news enable");
          await second.until("it goes on", async () => (await write(second, NEWS)) === "1,2");
          other.stop();
        },
      );
    },
  );
}
