/** Transactions that are unusual in their length or their make. */
import { type Kind, kind } from "./kind.ts";
import { PREPARED_PREFIX } from "./schema.ts";

const order = (name: string): string => `insert into load_orders (kind) values ('${name}')`;
const forget = (name: string): string => `delete from load_orders where kind = '${name}'`;

/** With more than 64 at a checkpoint, a standby that starts from there admits nobody until the transaction is over. */
const savepoints = kind({
  name: "savepoints",
  isPoolable: true,
  choices: { count: ["200", "70", "600"] },
  async run(client, { count }) {
    const session = await client.open();
    const owner = client.isPooled ? null : await client.open({ as: "owner" });
    const steps = Array.from(
      { length: Number(count) },
      (_, at) => `savepoint step; ${order("savepoints")}; ${at % 20 === 19 ? "rollback to" : "release"} step`,
    );
    await client.repeat(300, async () => {
      await session.ask("begin", forget("savepoints"), steps.join("; "));
      await owner?.ask("checkpoint");
      await client.hold();
      await session.ask("commit");
    });
  },
});

const prepared = kind({
  name: "prepared",
  isPoolable: true,
  needs: "two-phase",
  // The backend of a broken connection may finish the transaction first, and an `async` failover may lose it.
  bears: ["42704"],
  choices: {},
  async run(client) {
    const { random } = client.grounds;
    const session = await client.open();
    const finish = (gid: string | undefined) =>
      session.ask(`${random.chance(70) ? "commit" : "rollback"} prepared '${gid}'`);
    // As a transaction manager does after a failure.
    const inDoubt = await session.ask(
      `select gid from pg_prepared_xacts where gid like '${PREPARED_PREFIX}%'`,
    );
    for (const { gid } of inDoubt) await finish(gid);
    await client.repeat(300, async () => {
      const gid = `${PREPARED_PREFIX}${random.integer(0, 2 ** 30)}`;
      await session.ask("begin", forget("prepared"), order("prepared"), `prepare transaction '${gid}'`);
      await client.hold();
      await finish(gid);
    });
  },
});

const long = kind({
  name: "long-transaction",
  choices: { isolation: ["repeatable-read", "read-committed", "serializable"] },
  async run(client, { isolation }) {
    const session = await client.open();
    await client.repeat(300, async () => {
      await session.ask(
        `begin isolation level ${isolation.replace("-", " ")}`,
        forget("long"),
        order("long"),
      );
      await session.ask("select sum(balance) from load_accounts");
      await client.hold();
      await session.ask("commit");
    });
  },
});

/** The updates, and the VACUUM after them, conflict with the report's snapshot and hold up replay. */
const standbyQuery = kind({
  name: "standby-query",
  choices: { conflict: ["yes", "no"] },
  async run(client, { conflict }) {
    const report = await client.open({ on: "standby" });
    const writer = conflict === "yes" ? await client.open() : null;
    const query = "select sum(balance), pg_sleep(0.2) from load_accounts";
    await client.repeat(1_000, async () => {
      await report.ask("begin isolation level repeatable read", query);
      await writer?.ask(
        "update load_accounts set balance = balance + 1 where id <= 300",
        "vacuum load_accounts",
      );
      const endMs = performance.now() + client.grounds.holdMs;
      while (!client.progress.isEnding && performance.now() < endMs) await report.ask(query);
      await report.ask("commit");
    });
  },
});

export const TRANSACTIONS: readonly Kind[] = [savepoints, prepared, long, standbyQuery];
