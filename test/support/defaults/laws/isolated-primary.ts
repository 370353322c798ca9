/** The primary is cut off from the other members, while the applications and a publisher still reach it. All laws judge the same partition. */
import { expect } from "bun:test";
import { defined } from "../../../../src/base/assert.ts";
import { APP } from "../application.ts";
import type { DefaultCluster } from "../default-cluster.ts";
import { Publisher } from "../publisher.ts";
import type { Laws } from "./law.ts";

const PUBLISHED = "SELECT count(*), max(id) FROM published";

/** Inserts one row after the other, and opens a new session after each error. */
class Writer {
  readonly acknowledged: number[] = [];
  /** The address of the server that has acknowledged the last row. */
  server = "";
  readonly #loop: Promise<void>;
  #isOver = false;

  constructor(cluster: DefaultCluster, dsn: string) {
    this.#loop = this.#write(cluster, dsn);
  }

  stop(): Promise<void> {
    this.#isOver = true;
    return this.#loop;
  }

  async #write({ application }: DefaultCluster, dsn: string): Promise<void> {
    let session = application.connect(dsn);
    for (let id = 1; !this.#isOver; id += 1) {
      const answer = await session.ask(`INSERT INTO written VALUES (${id}) RETURNING inet_server_addr()`);
      if (answer instanceof Error) session = application.connect(dsn);
      else {
        this.acknowledged.push(id);
        this.server = answer;
      }
      await Bun.sleep(50);
    }
    await session.close();
  }
}

/** Subscribes as PostgreSQL's manual shows it, without any option. */
async function subscribe(cluster: DefaultCluster, dsn: string): Promise<Publisher> {
  const { application, story } = cluster;
  const publisher = await Publisher.start(cluster);
  await application.query(dsn, "CREATE TABLE published (id int PRIMARY KEY)");
  const subscription = `CREATE SUBSCRIPTION feed CONNECTION '${publisher.conninfo}' PUBLICATION feed`;
  await cluster.administer(APP.database, subscription);
  // The manual says that a subscription is unprotected until guacamole has noticed it.
  const isNoticed = "SELECT subsynccommit <> 'off' FROM pg_subscription";
  await story.until(
    "guacamole has noticed the subscription",
    async () => (await cluster.administer(APP.database, isNoticed)) === "t",
  );
  // The first row may be copied, but the second one is streamed.
  for (const id of [1, 2]) {
    await publisher.publish(id, id);
    await story.until(
      "a row arrives",
      async () => (await application.query(dsn, PUBLISHED)) === `${id}|${id}`,
    );
  }
  return publisher;
}

export const isolatedPrimaryLaws: Laws = (law) => {
  let outcome: {
    readonly dsn: string;
    readonly acknowledged: readonly number[];
    readonly idleAnswer: string | Error;
    readonly publisher: Publisher;
  } | null = null;
  const afterPartition = () => defined(outcome, "the partition is over");

  law("a writer with the printed string leaves an isolated primary for its successor", async (cluster) => {
    const { application, story } = cluster;
    const [dsn, primary] = [await cluster.dsn(), await cluster.primary()];
    await application.query(
      dsn,
      "CREATE TABLE written (id int); CREATE TABLE stock AS SELECT 'old' AS amount",
    );
    const publisher = await subscribe(cluster, dsn);
    const idle = application.connect(dsn);
    expect(await idle.ask("TABLE stock")).toBe("old");
    const writer = new Writer(cluster, dsn);
    try {
      await story.until("the writer writes", async () => writer.server === primary.address);
      await cluster.whileCutOff(primary, async () => {
        await publisher.publish(3, 100);
        // Only the fence makes the writer leave.
        await story.until("the writer has moved", async () => writer.server !== primary.address);
        await application.query(dsn, "UPDATE stock SET amount = 'new'");
        const idleAnswer = await idle.ask("TABLE stock");
        outcome = { dsn, acknowledged: writer.acknowledged, idleAnswer, publisher };
      });
    } finally {
      await writer.stop();
    }
    expect(writer.server).toBe((await cluster.primary()).address);
  });

  law("no acknowledged commit was lost in that partition", async ({ application }) => {
    const { dsn, acknowledged } = afterPartition();
    const stored = new Set((await application.query(dsn, "TABLE written")).split("\n").map(Number));
    expect(acknowledged.filter((id) => !stored.has(id))).toEqual([]);
  });

  law("an idle session read no old row on the fenced primary", async () => {
    expect(afterPartition().idleAnswer).toBeInstanceOf(Error);
  });

  law("a subscription that was made with SQL has lost no row", async ({ application, story }) => {
    const { dsn, publisher } = afterPartition();
    await publisher.publish(101, 101);
    await story.until("it goes on", async () => (await application.query(dsn, PUBLISHED)).endsWith("|101"));
    expect(await application.query(dsn, PUBLISHED)).toBe("101|101");
  });
};
