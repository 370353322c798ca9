import { expect, test } from "bun:test";
import {
  processStat,
  type StartedProcess,
  signalProcess,
  startedProcessOf,
} from "../../../src/system/own-processes.ts";
import { runBlocking, runProgram } from "../../../src/system/program.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { wording } from "../../support/wording/wording.ts";

const shell = (script: string) => ["/bin/sh", "-c", script];
const ENDLESS = ["sleep", "1000"];

test("a program that cannot be followed to its end is a failure, not a rejection", async () => {
  const onOutputLine = (): never => {
    throw new Error("unreadable");
  };
  const run = { command: ["/bin/echo", "a line"], onOutputLine, deadlineMs: WAIT_MS_MAX };
  expect(await runProgram(run)).toMatchObject({
    ok: false,
    error: { message: expect.stringContaining("unreadable"), wasCancelled: false },
  });
});

test("a program's own failure names no limit", async () => {
  expect(await runProgram({ command: shell("echo no >&2; exit 3"), deadlineMs: WAIT_MS_MAX })).toMatchObject({
    error: {
      message: wording("program-ended-with-exit-code", "/bin/sh", "3", "no"),
      exitCode: 3,
      wasCancelled: false,
      hasTimedOut: false,
    },
  });
});

test.each([
  [{ deadlineMs: 20 }, `sleep ${wording("took-longer", "0.02")}`],
  [{ stillMs: 20 }, `sleep ${wording("stood-still-for-and-was-stopped", "0.02")}`],
])("a failure names its limit: %j", async (limit, message) => {
  expect(await runProgram({ command: ENDLESS, signal: new AbortController().signal, ...limit })).toEqual({
    ok: false,
    error: { message, stderr: "", wasCancelled: false, hasTimedOut: true },
  });
});

test("a blocking run has its deadline, too", () => {
  expect(runBlocking(ENDLESS, { deadlineMs: 20 })).toMatchObject({ error: { hasTimedOut: true } });
});

test("a silent program whose child works does not stand still", async () => {
  const command = shell("timeout --foreground 2 sh -c 'while :; do read x < /proc/uptime; done'; true");
  expect((await runProgram({ command, stillMs: 600 })).ok).toBe(true);
});

test("a cancelled run waits for a child outside its group, but not beyond its deadline", async () => {
  const cancel = new AbortController();
  const left: StartedProcess[] = [];
  const ran = await runProgram({
    command: shell("setsid sh -c 'echo $$; exec sleep 1000' & wait"),
    onOutputLine(line) {
      left.push(...[startedProcessOf(Number(line)) ?? []].flat());
      cancel.abort();
    },
    signal: cancel.signal,
    deadlineMs: 5_000,
  });
  const states = left.map(({ pid }) => processStat(pid)?.[0]);
  for (const each of left) signalProcess(each, "SIGKILL");
  expect(states).toEqual([expect.stringMatching(/[RSD]/)]);
  expect(ran).toMatchObject({ error: { wasCancelled: true, hasTimedOut: false } });
});

test("a long output is kept whole only on request", async () => {
  const run = { command: ["head", "-c", "200000", "/dev/zero"], deadlineMs: WAIT_MS_MAX };
  const runs = [await runProgram(run), await runProgram({ ...run, keepsAllOutput: true })];
  expect(runs.map((ran) => ran.ok && ran.value.stdout.length)).toEqual([65_536, 200_000]);
});
