/**
 * The second of two failovers in a row. A standby that follows the first successor receives again, from the beginning of a segment, what
 * it replayed long ago; if that successor is lost meanwhile, nothing of it may be gone (F1).
 */

import { expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { connect, createServer, type Server, type Socket } from "node:net";
import { join } from "node:path";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until } from "../../support/until.ts";

const ROWS = 100_000;
/** Little enough that what is on its way when the line is cut ends long before the fork. */
const PIECE_BYTES = 16_384;

test.each(postgresMajors().map((installation) => [installation.major, installation] as const))(
  "PostgreSQL %d: no acknowledged commit is lost if a new primary fails before its standbys have caught up",
  async (_major, installation) => {
    const farm = await PostgresFarm.create(installation);
    const lines: Line[] = [];
    try {
      const m1 = await farm.addPrimary("m1");
      await m1.probe.provision(WAIT_MS_MAX);
      const [m2, m3, m4] = await Promise.all(["m2", "m3", "m4"].map((name) => farm.addStandby(name, m1)));
      if (m2 === undefined || m3 === undefined || m4 === undefined) throw new Error("no standbys");
      m1.sql("CREATE TABLE told (x int)");
      m1.sql("SELECT pg_switch_wal()");
      m1.sql(`INSERT INTO told SELECT generate_series(1, ${ROWS})`);
      const written = m1.sql("SELECT pg_current_wal_lsn()");
      const hasAll = `SELECT pg_last_wal_replay_lsn() >= '${written}'`;
      for (const standby of [m2, m3, m4])
        await until("all is replayed", async () => (standby.sql(hasAll) === "t" ? true : null));
      await m1.ask({ kind: "stop", mode: "immediate", deadlineMs: 10_000 });
      for (const standby of [m2, m3, m4]) await standby.ask({ kind: "pledge", epoch: epoch(1) });
      await reign(m2, 2);

      for (const standby of [m3, m4]) {
        // The segment in which the second timeline began, under its own name.
        const segment = m2.sql("SELECT pg_walfile_name(pg_current_wal_lsn())");
        const path = join(standby.paths.dataDirectory, "pg_wal", segment);
        const line = await Line.open(m2.port, () => !existsSync(path));
        lines.push(line);
        const upstream = { host: "127.0.0.1", port: line.port };
        const settings = standby.settings({ upstream });
        await standby.ask({ kind: "configure", epoch: epoch(2), timelines: [], settings });
        await standby.ask({ kind: "reload" });
        await until("the segment is begun anew", async () => (existsSync(path) ? true : null));
      }
      await m2.ask({ kind: "stop", mode: "immediate", deadlineMs: 10_000 });
      for (const standby of [m3, m4]) {
        await standby.ask({ kind: "pledge", epoch: epoch(2) });
        await standby.probed("standby", ({ walReceiver }) => walReceiver === null);
      }

      // One that fell meanwhile still has, and says, all that it had.
      await m4.ask({ kind: "stop", mode: "immediate", deadlineMs: 10_000 });
      await m4.ask({ kind: "start", epoch: epoch(2) });
      await until("all is there after a start", async () => (m4.sql(hasAll) === "t" ? true : null));
      // One that goes on ends its recovery with it.
      await reign(m3, 3);
      expect(m3.sql("SELECT count(*) FROM told")).toBe(String(ROWS));
    } finally {
      for (const line of lines) line.close();
      await farm.remove();
    }
  },
);

async function reign(server: TestServer, at: number): Promise<void> {
  const settings = server.settings();
  await server.ask({ kind: "configure", epoch: epoch(at), timelines: [], settings });
  await server.ask({ kind: "reload" });
  await server.ask({ kind: "promote", epoch: epoch(at), timelines: [], needsLease: false });
  await server.probed("primary");
}

/** A slow line to a server, that falls silent for good at some point. */
class Line {
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();

  private constructor(server: Server) {
    this.#server = server;
  }

  /** @param mayPass asked before each piece that the server sends. */
  static async open(serverPort: number, mayPass: () => boolean): Promise<Line> {
    const server = createServer({ allowHalfOpen: false });
    const line = new Line(server);
    server.on("connection", (near) => {
      const far = connect({ host: "127.0.0.1", port: serverPort });
      for (const socket of [near, far]) {
        line.#sockets.add(socket);
        socket.on("error", () => socket.destroy());
        socket.on("close", () => [near, far].map((each) => each.destroy()));
      }
      near.on("data", (bytes) => far.write(bytes));
      pass(far, near, mayPass).catch(() => near.destroy());
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    return line;
  }

  get port(): number {
    const address = this.#server.address();
    if (address === null || typeof address === "string") throw new Error("the line is not open");
    return address.port;
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy();
    this.#server.close();
  }
}

async function pass(from: Socket, to: Socket, mayPass: () => boolean): Promise<void> {
  for await (const chunk of from as AsyncIterable<Buffer>) {
    for (let at = 0; at < chunk.length; at += PIECE_BYTES) {
      while (!mayPass()) await Bun.sleep(100);
      to.write(chunk.subarray(at, at + PIECE_BYTES));
      await Bun.sleep(1);
    }
  }
}
