import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { systemClock } from "../../../src/main/process/system-clock.ts";
import { SupervisorLink } from "../../../src/main/supervisor-link.ts";
import { LineFraming } from "../../../src/supervisor/socket/line-framing.ts";
import type { SupervisorRequest } from "../../../src/supervisor/socket/protocol.ts";

const DISKS = [
  { place: "data", lastSyncMs: 1, pendingMs: 9_000, freeBytes: 1, totalBytes: 2, isFull: false },
] as const;
const ignore = () => undefined;

test("a member that connects while the disk hangs hears of the disk, and can ask for a stop", async () => {
  const directory = mkdtempSync(join(tmpdir(), "link-"));
  const socketPath = join(directory, "socket");
  const asked: string[] = [];
  const framing = new LineFraming();
  const response = { ok: false, code: "unavailable", message: "it waits for its disk", disks: DISKS };
  const listener = Bun.listen({
    unix: socketPath,
    socket: {
      open: () => void asked.push("connection"),
      data: (socket, chunk) => {
        for (const line of framing.push(chunk)) {
          const { id, request } = JSON.parse(line) as { id: number; request: SupervisorRequest };
          asked.push(request.kind);
          socket.write(`${JSON.stringify({ id, response })}\n`);
        }
      },
    },
  });
  const link = new SupervisorLink({
    socketPath,
    dataDirectory: directory,
    user: "postgres",
    start: null,
    tls: () => {
      throw new Error("no certificates are installed on a disk that hangs");
    },
    storeKey: () => null,
    environment: {},
    release: "test",
    clock: systemClock,
    log: { debug: ignore, info: ignore, warn: ignore, error: ignore },
  });
  try {
    for (let look = 0; look < 2; look += 1) {
      expect(await link.request({ kind: "look" }, 60_000).catch(String)).toContain(response.message);
      expect(link.stalledDisks).toEqual(DISKS);
    }
    await link.request({ kind: "stop", mode: "immediate", deadlineMs: 1 }, 60_000);
    expect(asked).toEqual(["connection", "look", "look", "stop"]);
  } finally {
    link.close();
    listener.stop(true);
    rmSync(directory, { recursive: true });
  }
});
