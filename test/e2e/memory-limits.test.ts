/**
 * What the kernel charges under strict overcommit: the private mappings that can be written, which are `VmData`.
 * `test/packages/strict-overcommit.test.ts` has the real setting.
 */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { MEMBER_RUNTIME_SIZES_ENV, RUNTIME_SIZES_ENV } from "../../src/system/runtime-sizes.ts";
import { describeLife, makeCluster } from "../support/cluster-life.ts";
import { ROOT } from "../support/source-tree.ts";
import { bareEnvironment, testedBinary } from "../support/tested-binary.ts";

/** With this the allocator maps its arena as it does by itself under strict overcommit: without access until it is used. */
const AS_IF_STRICT = { MIMALLOC_ARENA_EAGER_COMMIT: "0" };
const assignmentsOf = (sizes: object) => Object.entries(sizes).map((each) => each.join("="));
const chargedMbOf = (pid: unknown) =>
  Number(/^VmData:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]) / 1024;

function inShell(script: string) {
  const env = { ...bareEnvironment(), ...AS_IF_STRICT };
  return Bun.spawn(["bash", "-c", script, testedBinary()], { env, stdout: "pipe", stderr: "pipe" });
}

describeLife(
  "a host at rest",
  () => makeCluster(1, undefined, undefined, undefined, AS_IF_STRICT),
  (part) => {
    part("is charged less than 512 MB for its member and for its supervisor", async (life) => {
      await life.bringUp();
      const member = await life.primary();
      expect(chargedMbOf(member.process?.pid)).toBeLessThan(512);
      expect(chargedMbOf(life.cluster.supervisorPid(member))).toBeLessThan(512);
    });

    part("passes the runtime's sizes to PostgreSQL, for `guacamole wal`", async (life) => {
      const postmaster = life.cluster.postmasterPid(await life.primary());
      const environment = readFileSync(`/proc/${postmaster}/environ`, "utf8").split("\0");
      expect(environment.filter((each) => each.startsWith("BUN_"))).toEqual(assignmentsOf(RUNTIME_SIZES_ENV));
    });
  },
);

test("a command that needs the C library works with 512 MB", async () => {
  const doctor = inShell('ulimit -d 524288; "$0" doctor --config /dev/null --output json');
  expect(await doctor.stdout.text()).toContain('"clock"');
});

test("a command still reads a file descriptor that it is given", async () => {
  const doctor = inShell(`ulimit -d 16777216; "$0" doctor --config <(echo 'unheard-of = 1') --output json`);
  expect(await doctor.stdout.text()).toContain("unheard-of");
});

test.each([
  ["src/packaging/systemd/guacamole.service", MEMBER_RUNTIME_SIZES_ENV],
  ["src/packaging/systemd/guacamole-handover.service", RUNTIME_SIZES_ENV],
  ["Containerfile", MEMBER_RUNTIME_SIZES_ENV],
  ["Containerfile", RUNTIME_SIZES_ENV],
])("%s has the sizes of the source", (path, sizes) => {
  expect(readFileSync(`${ROOT}/${path}`, "utf8")).toContain(assignmentsOf(sizes).join(" "));
});
