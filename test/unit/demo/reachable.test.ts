import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { postgresUser, succeedsAs } from "../../../src/demo/postgres-user.ts";
import {
  createReachableDirectory,
  reachableBinDirectory,
  reachableCommand,
} from "../../../src/demo/reachable.ts";
import { wording } from "../../support/wording/wording.ts";

const IS_ROOT = process.getuid?.() === 0;
const user = postgresUser();

let root: string;
let umask: number;

beforeEach(() => {
  // Short, and open to all: what is closed here is closed by the test.
  root = mkdtempSync("/tmp/gcm reach ");
  chmodSync(root, 0o755);
  umask = process.umask(0o077);
});

afterEach(() => {
  process.umask(umask);
  rmSync(root, { recursive: true });
});

function directory(name: string, mode: number): string {
  const path = join(root, name);
  mkdirSync(path);
  chmodSync(path, mode);
  return path;
}

function program(path: string, text: string): string {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, `#!/bin/sh\n${text}\n`, { mode: 0o700 });
  return path;
}

describe("the directory of a demo cluster", () => {
  test("is in the first base directory that exists, and PostgreSQL's user can enter it whatever the umask", () => {
    const open = directory("open", 0o777);
    const place = createReachableDirectory(user, "trial-", [join(root, "missing"), open, root]);
    expect(dirname(place)).toBe(open);
    expect(statSync(place).mode & 0o777).toBe(0o755);
    expect(succeedsAs(user, ["test", "-x", place])).toBe(true);
  });

  test("is not where the path of a Unix socket would be too long, or contain a comma", () => {
    const long = directory("l".repeat(60), 0o777);
    const comma = directory("a,b", 0o777);
    const open = directory("open", 0o777);
    expect(dirname(createReachableDirectory(user, "trial-", [long, comma, open]))).toBe(open);
  });

  test("that is impossible is explained, parent by parent, and nothing is left behind", () => {
    const comma = directory("a,b", 0o777);
    const missing = join(root, "missing");
    const make = (): string => createReachableDirectory(user, "trial-", [comma, missing]);
    expect(make).toThrow(`${comma}: ${wording("comma-in-path-of-unix")}`);
    expect(make).toThrow(`${missing}: ENOENT`);
    expect(make).toThrow(wording("set-tmpdir"));
    expect(readdirSync(comma)).toEqual([]);
  });

  test.skipIf(!IS_ROOT)("is not in a directory that only root can enter (needs root)", () => {
    const closed = directory("closed", 0o700);
    const open = directory("open", 0o755);
    expect(dirname(createReachableDirectory(user, "trial-", [closed, open]))).toBe(open);
    expect(readdirSync(closed)).toEqual([]);
  });
});

describe("programs", () => {
  test("that PostgreSQL's user can run stay where they are", () => {
    const open = directory("open", 0o755);
    const binary = program(join(open, "guacamole"), "exit 0");
    const postgres = program(join(open, "postgres"), "exit 0");
    for (const each of [binary, postgres]) chmodSync(each, 0o755);
    expect(reachableCommand(user, [binary, "x"], root)).toEqual([binary, "x"]);
    expect(reachableBinDirectory(user, open, root)).toBe(open);
    expect(readdirSync(root)).toEqual(["open"]);
  });

  describe.skipIf(!IS_ROOT)("in a directory that only root can enter (needs root)", () => {
    test("are copied to where the user can run them", () => {
      const binary = program(join(directory("closed", 0o700), "guacamole"), 'test "$1 $2" = "x version"');
      const command = reachableCommand(user, [binary, "x"], root);
      expect(command).toEqual([join(root, "guacamole"), "x"]);
      expect(succeedsAs(user, [...command, "version"])).toBe(true);
    });

    test("are copied with the files beside them that others cannot read, also behind links", () => {
      const installation = join(directory("closed", 0o700), "it's 18");
      program(join(installation, "bin", "postgres"), 'cat "$(dirname "$0")/../lib/link"');
      mkdirSync(join(installation, "lib"));
      writeFileSync(join(installation, "lib", "file"), "");
      symlinkSync("file", join(installation, "lib", "link"));
      const linked = directory("linked", 0o700);
      symlinkSync(join(installation, "bin", "postgres"), join(linked, "postgres"));

      const found = reachableBinDirectory(user, linked, root);
      expect(found).toBe(join(root, "postgresql", "bin"));
      expect(succeedsAs(user, [join(found, "postgres"), "--version"])).toBe(true);
      expect(statSync(dirname(found)).mode & 0o007).toBe(0);
    });

    test("that cannot run anywhere are named, with the users who cannot run them", () => {
      const closed = directory("closed", 0o700);
      const broken = program(join(closed, "bin", "postgres"), "exit 1");
      expect(() => reachableCommand(user, [broken], root)).toThrow(
        wording("user-who-runs-postgresql-can", user.name),
      );
      expect(() => reachableBinDirectory(user, dirname(broken), root)).toThrow(dirname(broken));
      expect(existsSync(broken)).toBe(true);
    });
  });
});
