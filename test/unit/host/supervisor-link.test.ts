import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { Clock } from "../../../src/base/clock.ts";
import { SupervisorLink } from "../../../src/host/supervisor-link.ts";
import { LineFraming } from "../../../src/supervisor/socket/line-framing.ts";
import type { SupervisorRequest } from "../../../src/supervisor/socket/protocol.ts";
import { patientClock } from "../../support/postgres/postgres-clock.ts";
import { untilTrue } from "../../support/until.ts";

const DISKS = [
  { place: "data", lastSyncMs: 1, pendingMs: 9_000, freeBytes: 1, totalBytes: 2, isFull: false },
] as const;
const ignore = () => undefined;

function linkTo(socketPath: string, clock: Clock, walDisk?: string): SupervisorLink {
  return new SupervisorLink({
    walDisk,
    socketPath,
    dataDirectory: dirname(socketPath),
    user: "postgres",
    start: null,
    desiredSettings: { binDirectory: null, namesPrograms: false, watchdog: null, environment: null },
    tls: () => {
      throw new Error("no certificates are installed on a disk that hangs");
    },
    storeKey: () => null,
    environment: {},
    release: "test",
    clock,
    log: { debug: ignore, info: ignore, warn: ignore, error: ignore },
  });
}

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
  const link = linkTo(socketPath, patientClock);
  try {
    for (let look = 0; look < 2; look += 1) {
      expect(await link.request({ kind: "look" }).catch(String)).toContain(response.message);
      expect(link.stalledDisks).toEqual(DISKS);
    }
    await link.request({ kind: "stop", mode: "immediate", deadlineMs: 1 });
    expect(asked).toEqual(["connection", "look", "look", "stop"]);
  } finally {
    link.close();
    listener.stop(true);
    rmSync(directory, { recursive: true });
  }
});

test("a member whose offer of the ports gets no answer in time offers them again", async () => {
  const directory = mkdtempSync(join(tmpdir(), "link-"));
  const socketPath = join(directory, "socket");
  const framing = new LineFraming();
  const [deadline, told] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  let offers = 0;
  const listener = Bun.listen({
    unix: socketPath,
    socket: {
      data: (socket, chunk) => {
        for (const line of framing.push(chunk)) {
          const { id } = JSON.parse(line) as { id?: number };
          if (id === undefined) told.resolve();
          else if (++offers === 1) deadline.resolve();
          else socket.write(`${JSON.stringify({ id, response: { ok: true, look: {}, sharedPorts: [] } })}\n`);
        }
      },
    },
  });
  const sleep: Clock["sleep"] = (ms, signal) =>
    offers === 0 ? deadline.promise : patientClock.sleep(ms, signal);
  const link = linkTo(socketPath, { ...patientClock, sleep });
  try {
    await link.connectWithoutCluster();
    await untilTrue("the ports are offered again", () => {
      link.shareHealth({ secure: null, plain: null, program: "guacamole" }, { view: null, body: {} });
      return offers > 1;
    });
    await told.promise;
    expect(offers).toBe(2);
  } finally {
    link.close();
    listener.stop(true);
    rmSync(directory, { recursive: true });
  }
});

test.each([
  ["gets the WAL disk with a request for new data", { knowsWalDisk: true }, ["/wal"]],
  ["of an older release is not asked for new data, because it would ignore the WAL disk", {}, []],
])("a supervisor %s", async (_, look, expected) => {
  const directory = mkdtempSync(join(tmpdir(), "link-"));
  const socketPath = join(directory, "socket");
  const framing = new LineFraming();
  const disks: string[] = [];
  const listener = Bun.listen({
    unix: socketPath,
    socket: {
      data: (socket, chunk) => {
        for (const line of framing.push(chunk)) {
          const { id, request } = JSON.parse(line);
          if (request.kind === "initdb") disks.push(request.walDisk);
          socket.write(`${JSON.stringify({ id, response: { ok: true, look } })}\n`);
        }
      },
    },
  });
  const link = linkTo(socketPath, patientClock, "/wal");
  try {
    await link.connectWithoutCluster();
    const answer = await link.request({ kind: "initdb" } as SupervisorRequest<"initdb">);
    expect([answer.ok, disks]).toEqual([expected.length > 0, expected]);
  } finally {
    link.close();
    listener.stop(true);
    rmSync(directory, { recursive: true });
  }
});
