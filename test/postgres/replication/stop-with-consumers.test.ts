/** A shutdown does not wait for a logical consumer that has every change, and cuts off none that lacks one. */
import { expect, test } from "bun:test";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { describePrimary } from "../../support/postgres/one-primary.ts";
import { epoch, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { untilTrue } from "../../support/until.ts";

/** It has no types. */
const pg = import.meta.require("pg");

/** The limit never passes, so only the consumer or the supervisor's look at it can end this stop. */
const STOP = { kind: "stop", mode: "fast", deadlineMs: 3_600_000, whileAdvancing: true } as const;
/** Several times as long as the supervisor needs to end a sender. */
const WATCHED_MS = 1_500;

/** It answers each keepalive, but confirms only the position at which it began, until `confirmAll`. */
async function startConsumer(server: TestServer, way: "TCP" | "a Unix socket") {
  const tcp = { host: "127.0.0.1", user: "reader", password: "pass", ssl: { rejectUnauthorized: false } };
  const place = way === "TCP" ? tcp : { host: server.socketDirectory, user: "postgres" };
  const client = new pg.Client({
    ...place,
    port: server.port,
    database: "postgres",
    replication: "database",
  });
  const errors: unknown[] = [];
  client.on("error", (error: unknown) => errors.push(error));
  await client.connect();
  await client.query("CREATE_REPLICATION_SLOT changes TEMPORARY LOGICAL test_decoding");
  const { connection } = client;
  let [rows, confirmed, isConfirming] = [0, 1n, false];
  connection.on("copyData", ({ chunk }: { chunk: Buffer }) => {
    if (chunk.toString("latin1", 0, 1) === "w") {
      if (chunk.includes("INSERT")) rows += 1;
      return;
    }
    if (isConfirming) confirmed = chunk.readBigUInt64BE(1);
    const status = Buffer.alloc(34, 0);
    status.write("r");
    for (const offset of [1, 9]) status.writeBigUInt64BE(confirmed, offset);
    if (chunk[17] === 1) connection.sendCopyFromChunk(status);
  });
  const started = new Promise((resolve) => connection.once("replicationStart", resolve));
  const ended = client.query("START_REPLICATION SLOT changes LOGICAL 0/0").then(
    () => "confirmed",
    () => "cut off",
  );
  await started;
  return {
    socket: connection.stream,
    ended,
    rows: () => rows,
    /** Sends a status message. @returns its error. */
    report: () => {
      const message = Buffer.concat([Buffer.from("d\0\0\0\x26r"), Buffer.alloc(33)]);
      return new Promise((resolve) =>
        connection.stream.write(message, (error?: Error | null) => resolve(error ?? null)),
      );
    },
    confirmAll: () => {
      isConfirming = true;
    },
    [Symbol.dispose]: () => connection.stream.destroy(),
  };
}

describePrimary((primary) => {
  const insert = (rows: number) => primary.server.sql(`INSERT INTO t SELECT generate_series(1, ${rows})`);
  const isStillStopping = (stopping: Promise<unknown>) =>
    Promise.race([stopping.then(() => false), Bun.sleep(WATCHED_MS).then(() => true)]);
  const startAgain = async (stopping: ReturnType<TestServer["ask"]>) => {
    const { dataDirectory } = await stopping;
    expect(dataDirectory).toMatchObject({ state: "shut down" });
    await primary.server.ask({ kind: "start", epoch: epoch(1) });
    await primary.server.probed("standby");
    await primary.server.ask({ kind: "promote", epoch: epoch(1), timelines: [], needsLease: false });
    await primary.server.probed("primary");
  };

  test("the server decodes, and spills large transactions to disk", async () => {
    const { server } = primary;
    server.sql("ALTER SYSTEM SET wal_level = logical");
    server.sql("ALTER SYSTEM SET logical_decoding_work_mem = '64kB'");
    server.sql("CREATE TABLE t (a int); CREATE ROLE reader LOGIN REPLICATION PASSWORD 'pass'");
    await server.ask({ kind: "restart-in-place", epoch: epoch(1), withinMs: WAIT_MS_MAX, needsLease: false });
    await server.probed("primary");
    expect(server.sql("SHOW wal_level")).toBe("logical");
  });

  for (const way of ["TCP", "a Unix socket"] as const) {
    test(`a consumer over ${way} that confirms late gets every change, and holds up nothing`, async () => {
      using consumer = await startConsumer(primary.server, way);
      insert(500);
      // The shutdown itself has to flush this one.
      primary.server.sql("SET synchronous_commit = off; INSERT INTO t VALUES (0)");
      await startAgain(primary.server.ask(STOP));
      expect([await consumer.ended, consumer.rows()]).toEqual(["cut off", 501]);
    });

    test(`a consumer over ${way} that reports its position gets the changes that lay unread when the server ended`, async () => {
      using consumer = await startConsumer(primary.server, way);
      consumer.socket.pause();
      // A paused stream goes on reading until its own buffer is full.
      const { readableHighWaterMark: bytes } = consumer.socket;
      primary.server.sql(`SELECT pg_logical_emit_message(true, 'filler', repeat('x', ${bytes}))`);
      await untilTrue("the consumer reads no more", () => consumer.socket.readableLength >= bytes);
      insert(20);
      await startAgain(primary.server.ask(STOP));
      // A closed connection would answer the first with a reset, and fail the second.
      for (const _ of [1, 2]) expect(await consumer.report()).toBeNull();
      consumer.socket.resume();
      await consumer.ended;
      expect(consumer.rows()).toBe(20);
    });

    test(`a consumer over ${way} that reads a large transaction slowly gets all of it`, async () => {
      using consumer = await startConsumer(primary.server, way);
      consumer.socket.on("data", () => {
        consumer.socket.pause();
        setTimeout(() => consumer.socket.resume(), 2);
      });
      insert(100_000);
      await startAgain(primary.server.ask(STOP));
      await consumer.ended;
      expect(consumer.rows()).toBe(100_000);
    });
  }

  test("the stop for a major upgrade waits for the confirmation", async () => {
    using consumer = await startConsumer(primary.server, "TCP");
    insert(500);
    await untilTrue("the consumer has every row", () => consumer.rows() === 500);
    const stopping = primary.server.ask({ ...STOP, awaitsConsumers: true });
    expect(await isStillStopping(stopping)).toBe(true);
    consumer.confirmAll();
    expect((await stopping).dataDirectory).toMatchObject({ state: "shut down" });
  });
});
