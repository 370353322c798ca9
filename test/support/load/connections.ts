/** Sessions that stay, or come in crowds. */
import { type Client, TOO_MANY_CONNECTIONS } from "./client.ts";
import { type Kind, kind } from "./kind.ts";
import { type Server, type Session, SessionError } from "./session.ts";

const listen = kind({
  name: "listen",
  choices: {},
  async run(client) {
    const [listener, sender] = [await client.open(), await client.open()];
    await listener.ask("listen news");
    await client.repeat(200, async () => {
      const before = listener.notifications;
      await sender.ask("select pg_notify('news', repeat(n::text, 500)) from generate_series(1, 10) n");
      // The notifications come before the answer.
      await listener.ask("select");
      if (listener.notifications === before) throw new SessionError("LISTEN", "no notification has come");
    });
  },
});

/** So few that the crowd of a pooler takes few server connections. */
const LOGINS_AT_ONCE = 4;
const POOLED_CROWD = 120;

/** Null: the server is full. */
async function join(client: Client, on: Server): Promise<Session | null> {
  try {
    const session = await client.open({ on });
    await session.ask("select count(*) from load_orders");
    return session;
  } catch (error) {
    if (error instanceof SessionError && error.sqlState === TOO_MANY_CONNECTIONS) return null;
    throw error;
  }
}

const storm = kind({
  name: "storm",
  isPoolable: true,
  hinders: true,
  choices: { crowd: ["all", "all", "30"], on: ["primary", "primary", "standby"] },
  async run(client, { crowd, on }) {
    const wanted =
      crowd !== "all" ? Number(crowd) : client.isPooled ? POOLED_CROWD : Number.POSITIVE_INFINITY;
    await client.repeat(3_000, async () => {
      const { server } = await client.open(on === "standby" ? { on } : {});
      let isFull = false;
      for (let count = 1; count < wanted && !isFull; count += LOGINS_AT_ONCE) {
        const joined = await Promise.all(Array.from({ length: LOGINS_AT_ONCE }, () => join(client, server)));
        isFull = joined.includes(null) || client.progress.isEnding;
      }
      // Places that become free are taken, as by a pool that retries.
      const endMs = performance.now() + client.grounds.holdMs;
      while (!client.progress.isEnding && performance.now() < endMs) {
        await client.wait(300);
        if (isFull) await join(client, server);
      }
      client.closeAll();
    });
  },
});

/** Their slots are temporary and few, so they leave nothing, and leave room for declared ones. */
const LOGICAL_CONSUMERS = 2;
/** By default. With more consumers a member ends one of them when it needs a sender. */
const WAL_SENDERS = 10;

const consumers = kind({
  name: "wal-consumers",
  needs: "replication",
  choices: { count: ["12", "3"] },
  clients: ({ count }) => Number(count),
  async run(client, { count }) {
    const isLogical = client.grounds.hasLogicalWal && client.index < LOGICAL_CONSUMERS;
    const session = await client.open({
      as: "consumer",
      replication: isLogical ? "database" : "true",
      isExpendable: Number(count) > WAL_SENDERS,
    });
    const slot = `load_${client.grounds.random.integer(0, 2 ** 30)}`;
    if (isLogical)
      await session.ask(
        `CREATE_REPLICATION_SLOT ${slot} TEMPORARY LOGICAL test_decoding (SNAPSHOT 'nothing')`,
      );
    const from = isLogical
      ? `SLOT ${slot} LOGICAL 0/0`
      : (await session.ask("IDENTIFY_SYSTEM"))[0]?.["xlogpos"];
    let hasReceived = false;
    await session.stream(`START_REPLICATION ${from}`, () => {
      if (!hasReceived) client.progress.turns += 1;
      hasReceived = true;
      if (client.progress.isEnding) client.close(session);
    });
  },
});

export const CONNECTIONS: readonly Kind[] = [listen, storm, consumers];
