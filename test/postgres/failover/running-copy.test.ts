/** What the supervisor makes of a directory that takes the data's place while the server runs on the original. */

import { afterAll, beforeAll, expect, test } from "bun:test";
import { existsSync, readFileSync, renameSync } from "node:fs";
import { COPIED_WHILE_RUNNING, HAS_RUN_SINCE_COPY } from "../../../src/cluster/members/data-copy.ts";
import { isCleanShutdown } from "../../../src/postgres/control-file.ts";
import { readMarker } from "../../../src/postgres/data-directory.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { epoch, PostgresFarm, type TestServer } from "../../support/postgres/postgres-farm.ts";
import { postgresMajors } from "../../support/postgres/postgres-majors.ts";
import { untilTrue } from "../../support/until.ts";

let farm: PostgresFarm;

beforeAll(async () => {
  const [installation] = postgresMajors();
  if (installation === undefined) throw new Error("there is no PostgreSQL");
  farm = await PostgresFarm.create(installation);
});
afterAll(() => farm.remove());

const recordOf = ({ paths }: TestServer) => JSON.parse(readFileSync(paths.notedDataFile, "utf8"));
const stop = (server: TestServer) => server.ask({ kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX });

/** Starts a primary, and returns once the supervisor has recorded its running server. */
async function recordedPrimary(name: string) {
  const server = await farm.addPrimary(name);
  await untilTrue("the server is recorded", async () => {
    await server.look();
    const { notedDataFile } = server.paths;
    return existsSync(notedDataFile) && recordOf(server).walEpoch === epoch(1);
  });
  const { dataDirectory: data } = server.paths;
  return { server, data, copy: `${data}.copy`, original: `${data}.original` };
}

test.each([
  ["a file copy", "m1", "true", COPIED_WHILE_RUNNING],
  ["a base backup", "m2", "touch backup_label", HAS_RUN_SINCE_COPY],
])("%s is marked although no member asks for a report", async (_what, name, command, why) => {
  const { server, data, copy, original } = await recordedPrimary(name);
  server.runAsOwner(["sh", "-c", `cp -a "${data}" "${copy}" && cd "${copy}" && ${command}`]);
  renameSync(data, original);
  renameSync(copy, data);
  await untilTrue("the copy is marked", async () => readMarker(data)?.foundBy !== undefined);
  expect([readMarker(data)?.foundBy, readMarker(original)?.foundBy]).toEqual([why, undefined]);
  renameSync(data, copy);
  renameSync(original, data);
});

test("a copy is marked although the stopping server has written a clean stop into it", async () => {
  const { server, data, copy, original } = await recordedPrimary("m3");
  const pid = Number.parseInt(readFileSync(`${data}/postmaster.pid`, "utf8"), 10);
  server.runAsOwner(["cp", "-a", data, copy]);
  renameSync(data, original);
  renameSync(copy, data);
  process.kill(pid, "SIGINT");
  await untilTrue("the server has stopped", async () => !existsSync(`${original}/postmaster.pid`));
  await untilTrue("the copy is marked", async () => readMarker(data)?.foundBy === COPIED_WHILE_RUNNING);
  expect(isCleanShutdown(readFileSync(`${data}/global/pg_control`))).toBe(true);
});

test("a clean stop is forgotten before the next server starts", async () => {
  const { server } = await recordedPrimary("m4");
  await stop(server);
  await untilTrue("the stop is recorded", async () => {
    await server.look();
    return recordOf(server).stoppedServer !== undefined;
  });
  await server.ask({ kind: "start", epoch: epoch(1) });
  expect(recordOf(server).stoppedServer).toBeUndefined();
});

test("a copy with an older checkpoint is marked before its start, and refused while its server runs", async () => {
  const { server, data, copy, original } = await recordedPrimary("m5");
  server.runAsOwner(["cp", "-a", data, copy]);
  await stop(server);
  await untilTrue("the stop is recorded", async () => {
    await server.look();
    return recordOf(server).stoppedServer !== undefined;
  });
  renameSync(data, original);
  renameSync(copy, data);
  await server.ask({ kind: "start", epoch: epoch(1) });
  expect(readMarker(data)?.foundBy).toStartWith(COPIED_WHILE_RUNNING);
  await server.probed("standby");

  renameSync(data, copy);
  renameSync(original, data);
  expect((await server.look()).foundRestore?.foundBy).toStartWith(COPIED_WHILE_RUNNING);
  await server.ask({ kind: "stop", mode: "immediate", deadlineMs: WAIT_MS_MAX });
  await untilTrue("the original is accepted", async () => (await server.look()).foundRestore === undefined);
  expect(readMarker(data)?.foundBy).toBeUndefined();
});
