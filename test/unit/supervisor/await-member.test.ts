import { afterAll, expect, test } from "bun:test";
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { awaitMember, mustAwaitMember, recordLevel } from "../../../src/supervisor/process/await-member.ts";
import { connectSupervisor } from "../../../src/supervisor/socket/client.ts";
import { statePaths } from "../../../src/supervisor/state-directory.ts";
import { patientClock as clock } from "../../support/postgres/postgres-clock.ts";
import { until } from "../../support/until.ts";

const root = mkdtempSync("/tmp/gcm-");
afterAll(() => rmSync(root, { recursive: true }));
const socketPath = join(root, "socket");

const connect = () =>
  until("it listens", async () => {
    const client = await connectSupervisor({ socketPath, clock });
    return client.ok ? client.value : null;
  });

test("only the first supervisor of this release waits, and only where another one has run", () => {
  const paths = statePaths(join(root, "data"));
  mkdirSync(paths.stateDirectory);
  expect(mustAwaitMember(paths)).toBe(false);
  writeFileSync(paths.lockFile, "");
  expect(mustAwaitMember(paths)).toBe(true);
  writeFileSync(paths.levelFile, "\0");
  expect(mustAwaitMember(paths)).toBe(true);
  recordLevel(paths);
  expect(mustAwaitMember(paths)).toBe(false);
});

test.each([
  ["look", true],
  ["end-host", false],
] as const)("after the request %s, the supervisor starts: %p", async (kind, isWanted) => {
  writeFileSync(socketPath, "left by a killed supervisor");
  const waiting = awaitMember(socketPath, new AbortController().signal, clock);
  await expect((await connect()).request({ kind })).rejects.toThrow();
  expect(await waiting).toBe(isWanted);
  expect(existsSync(socketPath)).toBe(false);
});

test("a second supervisor leaves the socket to the first, which a signal ends", async () => {
  const shutdown = new AbortController();
  const waiting = awaitMember(socketPath, shutdown.signal, clock);
  (await connect()).close();
  expect(await awaitMember(socketPath, shutdown.signal, clock)).toBe(true);
  shutdown.abort();
  expect(await waiting).toBe(false);
});
