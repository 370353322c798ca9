/** `.ci/run` with stand-ins for make and for Debian's tools: however they end, its last line and its exit code say the same. */

import { afterEach, beforeEach, expect, test } from "bun:test";
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "../../support/source-tree.ts";
import { untilTrue } from "../../support/until.ts";

/** `count LINE` leaves it where the runner would. The script is that of the first make, and `REST` that of the second. */
const MAKE = `
echo "$* RECORD=$RECORD" >>"$TMPDIR/asked"
target=$1
for each; do case $each in RUNNER_ARGS=*) eval "set -- \${each#RUNNER_ARGS=}";; esac; done
for file; do :; done
count() { echo "$1" >"$file"; }
if [ "$target" = test-full ]; then eval "\${REST:-true}"; exit; fi
`;
/** As the runner does at a signal. */
const COUNTS_WHEN_ENDED = `trap 'count "4 passed, 2 failed"; exit 2' TERM`;
const HANG = "while :; do sleep 1; done";
/** `timeout` leads make's process group, and its time is over when this signal comes. */
const TIME_IS_OVER = `kill -ALRM "$(cut -d ' ' -f 5 /proc/$$/stat)"`;

let directory = "";
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "guacamole-ci "));
});
afterEach(() => rmSync(directory, { recursive: true }));

function start(make: string, standIns: Readonly<Record<string, string>> = {}, args: readonly string[] = []) {
  const all = {
    ...{ id: "echo 1000", node: "echo v26.0.0", npm: "" },
    ...{ "apt-get": "exit 100", "dpkg-query": "echo installed", make: `${MAKE}${make}` },
    ...standIns,
  };
  for (const [name, script] of Object.entries(all))
    writeFileSync(join(directory, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  // The copy finds no Node.js that an earlier run has put into the clone.
  cpSync(join(ROOT, ".ci"), join(directory, ".ci"), { recursive: true });
  return Bun.spawn(["bash", join(directory, ".ci/run"), ...args], {
    env: { PATH: `${directory}:${process.env["PATH"]}`, TMPDIR: directory, RECORD: "1" },
    stdio: ["ignore", "pipe", "ignore"],
  });
}

async function endOf(run: ReturnType<typeof start>) {
  const lines = (await new Response(run.stdout).text()).trimEnd().split("\n");
  return { code: await run.exited, last: lines.at(-1), before: lines.at(-2) };
}

const asked = (): string => readFileSync(join(directory, "asked"), "utf8");

test.each([
  ["all is well", 'count "7 passed, 0 failed, 1 skipped"', "7 passed, 0 failed, 1 skipped", 0],
  ["tests fail", 'count "5 passed, 2 failed"; echo "make: Error 1"; exit 2', "5 passed, 2 failed", 1],
  ["the build fails", "exit 2", "0 passed, 1 failed", 1],
  ["make runs no test", "exit 0", "0 passed, 1 failed", 1],
  ["all tests are skipped", 'count "0 passed, 0 failed, 3 skipped"', "0 passed, 1 failed, 3 skipped", 1],
  ["make fails after the count", 'count "7 passed, 0 failed"; exit 2', "7 passed, 1 failed", 1],
])("ends with a count when %s", async (_what, make, last, code) => {
  expect(await endOf(start(make))).toMatchObject({ last, code });
});

test.each([
  ["both pass", "", 'count "5 passed, 0 failed, 1 skipped"', "12 passed, 0 failed, 1 skipped", 0],
  ["the quick tests fail", "exit 2", 'count "5 passed, 0 failed"', "12 passed, 1 failed", 1],
  ["the rest fails", "", 'count "5 passed, 3 failed"; exit 2', "12 passed, 3 failed", 1],
  ["the linter fails", "", "exit 2", "7 passed, 1 failed", 1],
])("sums the counts of both depths when %s", async (_what, quick, rest, last, code) => {
  const make = `REST='${rest}'${MAKE}count "7 passed, 0 failed"; ${quick}`;
  expect(await endOf(start("", { make }))).toMatchObject({ last, code });
});

test("runs no test on an older Node.js, if 26 cannot be fetched", async () => {
  const run = start('count "7 passed, 0 failed"', { node: "echo v25.9.0", micromamba: "exit 1" });
  expect(await endOf(run)).toMatchObject({ last: "0 passed, 1 failed", code: 1 });
  expect(existsSync(join(directory, "asked"))).toBe(false);
});

test("fails with the runner's count when the time is over", async () => {
  expect(await endOf(start(`${COUNTS_WHEN_ENDED}; ${TIME_IS_OVER}; ${HANG}`))).toEqual({
    before: "ci: FAILED: not through after 85 minutes",
    last: "4 passed, 2 failed",
    code: 1,
  });
});

test("fails when the time is over before any test has begun", async () => {
  expect(await endOf(start(`${TIME_IS_OVER}; ${HANG}`))).toMatchObject({
    last: "0 passed, 1 failed",
    code: 1,
  });
});

test("hands an interruption on, and waits for the count", async () => {
  const run = start(`${COUNTS_WHEN_ENDED}; touch "$TMPDIR/begun"; ${HANG}`);
  await untilTrue("make runs", () => existsSync(join(directory, "begun")));
  run.kill("SIGTERM");
  expect(await endOf(run)).toMatchObject({ last: "4 passed, 2 failed", code: 1 });
  expect(asked()).not.toContain("test-full");
});

test("lets no test be skipped where it can install, and none record", async () => {
  await endOf(start("", { id: "echo 0" }));
  expect(asked()).toMatch(
    /^majors test RUNNER_ARGS=--complete .* RECORD=\ntest-full RUNNER_ARGS=--complete .* ONLY=rest RECORD=\n$/,
  );
  rmSync(join(directory, "asked"));
  await endOf(start(""));
  expect(asked()).not.toContain("--complete");
});

test("runs one shard of the long tests, in which none may be skipped", async () => {
  const run = start('count "7 passed, 0 failed"', {}, ["--shard", "2/8"]);
  expect(await endOf(run)).toMatchObject({ last: "7 passed, 0 failed", code: 0 });
  expect(asked()).toMatch(/^test-long RUNNER_ARGS=--complete .* SHARD=2\/8 RECORD=$/m);
});

test("runs no test if it is only to install", async () => {
  const run = start("", { id: "echo 0" }, ["--install"]);
  expect(await endOf(run)).toMatchObject({ last: "ci: nothing to install", code: 0 });
  expect(existsSync(join(directory, "asked"))).toBe(false);
});

test.each(["--install", "--shard", "--shard 0/8", "--shard 2", "--shards 2/8"])(
  "refuses %s without root",
  async (args) => {
    expect(await start("", {}, args.split(" ")).exited).toBe(2);
    expect(existsSync(join(directory, "asked"))).toBe(false);
  },
);
