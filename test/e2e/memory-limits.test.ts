/**
 * What the kernel charges under strict overcommit: the private mappings that can be written, which are `VmData`.
 * `test/packages/strict-overcommit.test.ts` has the real setting.
 */
import { afterAll, beforeAll, expect, test } from "bun:test";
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

/** The processes of these tests inherit the limit, under which they choose the small sizes. */
async function limitData(bytes: string): Promise<void> {
  await Bun.$`prlimit --pid ${process.pid} --data=${bytes}:`;
}
beforeAll(() => limitData(String(2 ** 36)));
afterAll(() => limitData("unlimited"));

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

test("a command refuses a spec file with more keys than it has room for", async () => {
  const apply =
    inShell(`seq 110000 | awk '{ printf "%s k%d: 1\\n", NR % 50 == 1 ? "x-" NR ":\\n" : "", NR }' |
    BUN_JSC_structureHeapSizeInKB=65536 "$0" apply --file - --socket /dev/null`);
  expect(await apply.stderr.text()).toContain("has more than 98304 different keys");
});

test("a command with the least room reads a file with the largest number of roles", async () => {
  const role = "{login: true, inherit: true, connectionLimit: 5, settings: {work_mem: 8MB}}";
  const apply = inShell(`(printf 'declared:\\n roles:\\n'; seq -f '  r%g: ${role}' 20000) |
    BUN_JSC_structureHeapSizeInKB=65536 "$0" apply --file - --socket /dev/null`);
  expect(await apply.stderr.text()).toContain("No member answers");
});

test("a member drops the unit's sizes where mapped memory is not limited", async () => {
  const sizes = assignmentsOf(MEMBER_RUNTIME_SIZES_ENV).join(" ");
  // The member waits for its configuration file, which is a pipe.
  const shell = inShell(`ulimit -Sd unlimited; cd "$(mktemp -d)"; mkfifo file
    ${sizes} "$0" run --config file & exec 3>file
    tr '\\0' '\\n' </proc/$!/environ; kill -9 $!; rm -r "$PWD"`);
  const environment = await shell.stdout.text();
  expect(environment).toContain("BUN_JSC_useFTLJIT");
  expect(environment).not.toContain("structureHeapSize");
});

test.each([
  ["src/packaging/systemd/guacamole.service", MEMBER_RUNTIME_SIZES_ENV],
  ["src/packaging/systemd/guacamole-handover.service", RUNTIME_SIZES_ENV],
  ["Containerfile", MEMBER_RUNTIME_SIZES_ENV],
  ["Containerfile", RUNTIME_SIZES_ENV],
])("%s has the sizes of the source", (path, sizes) => {
  expect(readFileSync(`${ROOT}/${path}`, "utf8")).toContain(assignmentsOf(sizes).join(" "));
});
