/** On PostgreSQL 19 the listing of many gigabytes of buffers needs a temporary file, so a stand-in reads the login. */
import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { listBuffers } from "../../../src/postgres/replication/list-buffers.ts";
import { systemClock } from "../../../src/system/system-clock.ts";

test("the session that lists shared buffers lifts the operator's temp_file_limit", async () => {
  const socketDirectory = mkdtempSync("/tmp/gcm-buffers-");
  const refusal = Buffer.from("E\0\0\0\0SFATAL\0C28000\0Mrefused\0\0");
  refusal.writeInt32BE(refusal.length - 1, 1);
  let login = "";
  const listener = Bun.listen({
    unix: `${socketDirectory}/.s.PGSQL.5432`,
    socket: {
      data(socket, bytes) {
        login = bytes.toString();
        socket.end(refusal);
      },
    },
  });
  try {
    const server = { socketDirectory, port: 5432, clock: systemClock };
    await expect(listBuffers(server, { database: "postgres", major: 19 })).rejects.toThrow("refused");
    expect(login).toContain("\0temp_file_limit\0-1\0");
  } finally {
    listener.stop(true);
    rmSync(socketDirectory, { recursive: true });
  }
});
