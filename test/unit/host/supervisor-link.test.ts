import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { Clock } from "../../../src/base/clock.ts";
import { OLDER_RELEASE_REMEDY } from "../../../src/cluster/feature-level.ts";
import { SupervisorLink } from "../../../src/host/supervisor-link.ts";
import { whyRunningSupervisorIsUnsupported } from "../../../src/supervisor/process/unsupported-supervisor.ts";
import { LineFraming } from "../../../src/supervisor/socket/line-framing.ts";
import type { SupervisorRequest } from "../../../src/supervisor/socket/protocol.ts";
import { patientClock } from "../../support/postgres/postgres-clock.ts";
import { EMPTY_REPORT } from "../../support/supervisor-report.ts";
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
  let [offers, isConnected] = [0, false];
  const listener = Bun.listen({
    unix: socketPath,
    socket: {
      data: (socket, chunk) => {
        for (const line of framing.push(chunk)) {
          const { id, request } = JSON.parse(line) as { id?: number; request?: SupervisorRequest };
          const response = { ok: true, look: EMPTY_REPORT, sharedPorts: [] };
          if (id === undefined) told.resolve();
          else if (request?.kind === "share-health" && ++offers === 1) deadline.resolve();
          else socket.write(`${JSON.stringify({ id, response })}\n`);
        }
      },
    },
  });
  const sleep: Clock["sleep"] = (ms, signal) =>
    isConnected && offers === 0 ? deadline.promise : patientClock.sleep(ms, signal);
  const link = linkTo(socketPath, { ...patientClock, sleep });
  try {
    await link.connectWithoutCluster();
    isConnected = true;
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

/** Runs `body` beside a supervisor that answers each request with `look`. @returns the requests. */
async function requestsTo(
  look: object,
  body: (link: SupervisorLink, socketPath: string) => Promise<void>,
): Promise<readonly SupervisorRequest[]> {
  const directory = mkdtempSync(join(tmpdir(), "link-"));
  const socketPath = join(directory, "socket");
  const framing = new LineFraming();
  const requests: SupervisorRequest[] = [];
  const listener = Bun.listen({
    unix: socketPath,
    socket: {
      data: (socket, chunk) => {
        for (const line of framing.push(chunk)) {
          const { id, request } = JSON.parse(line);
          requests.push(request);
          socket.write(`${JSON.stringify({ id, response: { ok: true, look } })}\n`);
        }
      },
    },
  });
  const link = linkTo(socketPath, patientClock, "/wal");
  try {
    await body(link, socketPath);
    return requests;
  } finally {
    link.close();
    listener.stop(true);
    rmSync(directory, { recursive: true });
  }
}

function ofRelease(release: string | null): object {
  return {
    ...EMPTY_REPORT,
    supervisor: release === null ? undefined : { ...EMPTY_REPORT.supervisor, release },
  };
}

test.each([
  "0.9.0 (4c6f9d55a5c0)",
  "0.10.0 (0123456789ab)",
  "1.2.0 (0123456789ab)",
  "0.0.0-source (unknown)",
])(
  "a supervisor of release %s is accepted, and gets the WAL disk with a request for new data",
  async (release) => {
    const requests = await requestsTo(ofRelease(release), async (link, socketPath) => {
      expect(await whyRunningSupervisorIsUnsupported(socketPath, patientClock)).toBeNull();
      await link.connectWithoutCluster();
      await link.request({ kind: "initdb" } as SupervisorRequest<"initdb">);
    });
    expect(requests.at(-1)).toMatchObject({ kind: "initdb", walDisk: "/wal" });
  },
);

test.each(["0.8.0 (adb50b9a951a)", "0.3.0 (3d2c3ade7022)", null])(
  "a supervisor of release %s is refused, and is asked for nothing but its report",
  async (release) => {
    const requests = await requestsTo(ofRelease(release), async (link, socketPath) => {
      const why = await whyRunningSupervisorIsUnsupported(socketPath, patientClock);
      expect(why).toContain(OLDER_RELEASE_REMEDY);
      await expect(link.connectWithoutCluster()).rejects.toThrow(`${why}`);
      await expect(link.request({ kind: "reload" })).rejects.toThrow(`${why}`);
      await expect(link.request({ kind: "stop", mode: "fast", deadlineMs: 1 })).rejects.toThrow(`${why}`);
    });
    expect(new Set(requests.map(({ kind }) => kind))).toEqual(new Set(["look"]));
  },
);
