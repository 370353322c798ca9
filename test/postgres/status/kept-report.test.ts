/** A report that stands at rest must not hide a change from the very next look. */

import { afterAll, beforeAll, expect, test } from "bun:test";
import { appendFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { defined } from "../../../src/base/assert.ts";
import { processState } from "../../../src/supervisor/process/process-table.ts";
import type { SupervisorReport } from "../../../src/supervisor/socket/protocol.ts";
import { PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { until, untilTrue } from "../../support/until.ts";

let farm: PostgresFarm;
let server: TestServer;

beforeAll(async () => {
  farm = await PostgresFarm.create(defined(postgresMajors()[0], "a PostgreSQL is installed"));
  server = await farm.addPrimary("m1");
});
afterAll(() => farm.remove());

/** Waits until a report stands, makes the change, and looks once. */
async function lookAfter(change: (before: SupervisorReport) => unknown): Promise<SupervisorReport> {
  const standing = await until("a report stands", async () => {
    const { look, revision = 0 } = await server.answer({ kind: "look", since: 0 });
    const again = await server.answer({ kind: "look", since: revision });
    return again.isUnchanged === true ? { look, revision } : null;
  });
  await change(standing.look);
  const answer = await server.answer({ kind: "look", since: standing.revision });
  expect(answer.isUnchanged).toBeUndefined();
  return answer.look;
}

test("ALTER SYSTEM", async () => {
  const { altered } = await lookAfter(() => server.sql("ALTER SYSTEM SET work_mem = '5MB'"));
  expect(altered).toContainEqual(["work_mem", "5MB"]);
});

test("an edit in place", async () => {
  const { settingsHash } = await lookAfter((before) => {
    expect(before.settingsHash).not.toBeNull();
    appendFileSync(server.paths.hbaFile, "# by hand\n");
  });
  expect(settingsHash).toBeNull();
});

test("a postmaster that is stopped by a signal", async () => {
  const pid = await server.postmasterPid();
  const { postmaster } = await lookAfter(() => {
    process.kill(pid, "SIGSTOP");
    return untilTrue("it is stopped", () => processState(pid) === "stopped");
  }).finally(() => process.kill(pid, "SIGCONT"));
  expect(postmaster?.state).toBe("stopped");
});

test("a socket that was removed", async () => {
  const { postmaster } = await lookAfter((before) => {
    const { socketDirectory, port } = defined(before.postmaster?.place, "it listens");
    rmSync(join(socketDirectory, `.s.PGSQL.${port}`));
  });
  expect(postmaster?.lostSocket?.cause).toBe("socket");
});
