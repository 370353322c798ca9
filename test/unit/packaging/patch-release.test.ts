/** What `make release` takes as a patch. Each case is a commit on a copy of the real sources. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { run } from "../../../src/packaging/package-tree.ts";
import { requireNoLaterRelease } from "../../../src/packaging/release/earlier-packages.ts";
import { patchedTagOf, requireCompatiblePatch } from "../../../src/packaging/release/patch-release.ts";
import { GIT_IDENTITY } from "../../support/hosts/release-clone.ts";
import { ROOT } from "../../support/source-tree.ts";

type Edit = readonly [path: string, old: RegExp, replacement: string];

test.each([
  ["1.2.0", null],
  ["1.20.0~7.gabc", null],
  ["1.2.1", "v1.2.0"],
  ["1.20.10~0.untested.7.gabc", "v1.20.0"],
])("the version %s patches %p", (version, tag) => expect(patchedTagOf(version)).toBe(tag));

test("a release does not take the place of a later one", () => {
  const published = (version: string) => [[`https://a.example/guacamole_${version}_amd64.deb`, ""] as const];
  for (const earlier of ["1.8.0", "1.9.0", "1.9.1~5.gabc"])
    requireNoLaterRelease(published(earlier), "1.9.1");
  for (const later of ["1.9.2", "1.10.0", "1.10.0~5.gabc"])
    expect(() => requireNoLaterRelease(published(later), "1.9.1~6.gabc")).toThrow(later);
});

describe.skipIf(Bun.which("git") === null)("a patch (needs git)", () => {
  const repository = mkdtempSync(join(tmpdir(), "guacamole-branch-"));
  const git = (...args: readonly string[]) => run(["git", ...GIT_IDENTITY, ...args], repository);
  afterAll(() => rmSync(repository, { recursive: true }));
  beforeAll(() => {
    for (const path of ["src", "migrations"])
      cpSync(join(ROOT, path), join(repository, path), { recursive: true });
    git("init");
    git("add", "--all");
    git("commit", "--message=release");
    git("tag", "v1.2.0");
  });

  function commit(...edits: readonly Edit[]): void {
    git("reset", "--hard", "v1.2.0");
    for (const [path, old, replacement] of edits) {
      const text = readFileSync(join(repository, path), "utf8");
      expect(old.test(text), path).toBe(true);
      writeFileSync(join(repository, path), text.replace(old, replacement));
    }
    git("commit", "--all", "--message=fix");
  }

  test("may change other code, and comments and unused code anywhere", () => {
    commit(
      ["src/decision/decide-cluster.ts", /$/, 'console.log("fixed");\n'],
      ["src/postgres/failover/hold-cancel.c", /$/, "int fixed;\n"],
      ["src/cluster/apply.ts", /^/, "/** A comment. */\n"],
      ["src/cluster/feature-level.ts", /$/, "export const isFixed = (state: number) => state > 0;\n"],
    );
    requireCompatiblePatch("1.2.1", repository);
  });

  const LEVELS = "src/cluster/feature-level.ts";
  const LOG = "src/cluster/apply.ts";
  const CODEC = "src/cluster/command-codec.ts";
  const HASH = "src/store/state-hash.ts";
  const MIGRATIONS = "src/store/migrations.ts";
  test.each<readonly [string, Edit, string]>([
    ["another feature level", [LEVELS, /FEATURE_LEVEL = /, "$&1"], LEVELS],
    ["another oldest level", [LEVELS, /OLDEST_LEVEL = /, "$&1"], LEVELS],
    ["an addition to the log", [LEVELS, /Addition\[\] = \[/, '$&{ kind: "form", level: 1 },'], LOG],
    [
      "another rule for an entry",
      ["src/cluster/members/apply-setup.ts", /change\.level <=/, "change.level <"],
      LOG,
    ],
    ["another encoding", [CODEC, /JSON\.stringify\(/, "JSON.encode("], CODEC],
    ["another hash", [HASH, /"sha256"/, '"sha512"'], HASH],
    ["a further migration", [MIGRATIONS, /string\[\] = \[/, '$&"SELECT 1",'], MIGRATIONS],
    ["a changed migration", ["migrations/0002_encryption.sql", /$/, "SELECT 1;"], MIGRATIONS],
    ["another protocol", ["src/peer/hello.ts", /PROTOCOL_VERSION = /, "$&1"], "src/peer/hello.ts"],
  ])("is refused with %s", (_, edit, named) => {
    commit(edit);
    expect(() => requireCompatiblePatch("1.2.1", repository)).toThrow(named);
    requireCompatiblePatch("1.3.0", repository);
  });

  test("is refused without the tag of its line", () => {
    expect(() => requireCompatiblePatch("1.3.1", repository)).toThrow("v1.3.0");
  });
});
