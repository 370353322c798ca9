import { afterEach, beforeEach, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { judgeRemoveIpc } from "../../../src/doctor/remove-ipc.ts";
import { wording } from "../../support/wording/wording.ts";

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "guacamole-logind-"));
  mkdirSync(join(root, "run/systemd/sessions"), { recursive: true });
});
afterEach(() => rmSync(root, { recursive: true }));

function judge(files: Readonly<Record<string, string>>, uid = 1001) {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, name)), { recursive: true });
    writeFileSync(join(root, name), text);
  }
  return judgeRemoveIpc(root, { username: "dba", uid }, join(root, "data"))[0];
}

const MAIN = "etc/systemd/logind.conf";
const [ON, OFF] = ["[Login]\nRemoveIPC=yes\n", "[Login]\n RemoveIPC = No \n"];
const dropIn = (place: string, name: string) => `${place}/systemd/logind.conf.d/${name}`;
const MMAP = "dynamic_shared_memory_type = 'mmap'\n";

test.each([
  ["no file", {}, "doubtful"],
  ["Debian's default", { [MAIN]: "[Login]\n#RemoveIPC=yes\n" }, "doubtful"],
  ["Red Hat's default", { "usr/lib/systemd/logind.conf": "[Login]\n#RemoveIPC=no\n" }, "good"],
  ["the main file", { [MAIN]: OFF }, "good"],
  ["another section", { [MAIN]: "[Manager]\nRemoveIPC=no\n" }, "doubtful"],
  ["a comment after the value", { [MAIN]: "[Login]\nRemoveIPC=no # PostgreSQL\n" }, "doubtful"],
  ["a vendor's drop-in", { [MAIN]: OFF, [dropIn("usr/lib", "10.conf")]: ON }, "doubtful"],
  ["the last name", { [dropIn("etc", "10.conf")]: ON, [dropIn("usr/lib", "20.conf")]: OFF }, "good"],
  ["a hidden drop-in", { [dropIn("etc", "10.conf")]: "", [dropIn("run", "10.conf")]: OFF }, "doubtful"],
  ["a file of another kind", { [dropIn("etc", "10.conf.bak")]: OFF }, "doubtful"],
  ["lingering", { "var/lib/systemd/linger/dba": "" }, "good"],
  ["another's lingering", { "var/lib/systemd/linger/postgres": "" }, "doubtful"],
  ["shared memory in files", { "data.guacamole/postgresql.conf": MMAP }, "good"],
  [
    "a later type of shared memory",
    { "data/postgresql.conf": MMAP, "data/postgresql.auto.conf": "dynamic_shared_memory_type = sysv" },
    "doubtful",
  ],
] as const)("RemoveIPC is judged as logind reads it: %s", (_, files, state) => {
  expect(judge(files)?.state).toBe(state);
});

test("the finding names the file, unless that is masked", () => {
  const file = dropIn("usr/lib", "10.conf");
  expect(judge({ [MAIN]: OFF, [file]: ON })?.detail).toContain(
    wording("removeipc-is-on-and-uid", join(root, file)),
  );
  mkdirSync(join(root, dropIn("etc", "")));
  symlinkSync("/dev/null", join(root, dropIn("etc", "10.conf")));
  expect(judge({})?.state).toBe("good");
});

test("system users are exempt, and a host without logind has no finding", () => {
  expect([judge({}, 999)?.state, judge({}, 1000)?.state]).toEqual(["good", "doubtful"]);
  expect(judge({ "etc/login.defs": "SYS_UID_MAX 499\n" }, 999)?.state).toBe("doubtful");
  rmSync(join(root, "run"), { recursive: true });
  expect(judge({})).toBeUndefined();
});
