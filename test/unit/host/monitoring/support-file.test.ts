import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { FILE_BYTES_MAX } from "../../../../src/cluster/monitoring/support-files.ts";
import { secretsOf } from "../../../../src/cluster/monitoring/without-secrets.ts";
import { maskedConfig } from "../../../../src/host/monitoring/host-sources.ts";
import { createSupportFile } from "../../../../src/host/monitoring/support-file.ts";
import { readLogFileTail } from "../../../../src/postgres/log-file-tails.ts";
import { systemClock } from "../../../../src/system/system-clock.ts";
import { clusterState } from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";

const directory = mkdtempSync(join(tmpdir(), "support-file-"));
afterAll(() => rmSync(directory, { recursive: true }));

test("a log's end reaches into the file before it, begins with a whole line, and follows no link", async () => {
  const log = join(directory, "log");
  writeFileSync(log, "three\n");
  writeFileSync(`${log}.1`, "one\ntwo\n");
  expect(await readLogFileTail([log, `${log}.1`], 12)).toEqual({ text: "two\nthree\n", isCut: true });
  symlinkSync(log, `${log}.link`);
  await expect(readLogFileTail([`${log}.link`], 12)).rejects.toThrow("ELOOP");
});

test("a long log keeps its end, and says so", async () => {
  const text = `${"a line\n".repeat(200_000)}the last\n`;
  const file = await createSupportFile("x.log", async () => ({ text }), [], systemClock);
  expect(file.text.length).toBeLessThanOrEqual(FILE_BYTES_MAX);
  expect(file.text).toEndWith("the last\n");
  expect(file.note).toStartWith(wording("cut-to-its-last"));
});

test("the host's file shows only keys that are known to be harmless", () => {
  const file = 'name = "m1" # a\nfuture = "b"\n[hooks]\non-event = "/bin/tell --key c"\n';
  expect(maskedConfig(file, { GUACAMOLE_CLUSTER_SECRET: "d", OTHER: "e" }).text).toBe(
    'name = "m1"\nfuture = "***"\nhooks.on-event = "***"\n# GUACAMOLE_CLUSTER_SECRET = "***"\n',
  );
  expect(maskedConfig("secret = hunter2", {}).text).toBe(wording("file-is-not-valid-toml", "line 1"));
});

test("other work gets a turn before a file is read, and again before it is masked", async () => {
  const order: string[] = [];
  const queueOtherWork = () => setImmediate(() => order.push("other"));
  const source = async () => {
    order.push("read");
    queueOtherWork();
    return { text: "" };
  };
  queueOtherWork();
  await createSupportFile("x.txt", source, [], systemClock);
  expect(order).toEqual(["other", "read", "other"]);
});

test("a state is searched for its secrets once, however many files there are", () => {
  const state = clusterState();
  expect(secretsOf(state)).toBe(secretsOf(state));
  expect(secretsOf({ ...state })).not.toBe(secretsOf(state));
});
