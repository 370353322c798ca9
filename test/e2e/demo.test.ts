/** `guacamole demo`, as somebody runs it who keeps everything to himself: directories of mode 0700, `umask 077`. */

import { expect, test } from "bun:test";
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import { newestPostgres } from "../support/cluster-life.ts";
import { useDemoHome } from "../support/demo-home.ts";
import { bareEnvironment } from "../support/tested-binary.ts";
import { regex, wording, wordingLike } from "../support/wording/wording.ts";

const EXIT_USAGE = 2;
const EXIT_FAILED = 5;
const { home, demo } = useDemoHome();

/** It hides the one that the machine may have. */
function withOldPgBouncer(): Readonly<Record<string, string>> {
  const programs = join(home, "old");
  mkdirSync(programs, { recursive: true });
  writeFileSync(join(programs, "pgbouncer"), "#!/bin/sh\necho PgBouncer 1.18.0\n", { mode: 0o755 });
  return { PATH: `${programs}:${bareEnvironment()["PATH"]}` };
}

test("the demo loses nothing and leaves nothing, started from a directory that PostgreSQL's user cannot enter", async () => {
  const { binDirectory } = newestPostgres();
  const installation = join(home, "postgresql");
  cpSync(dirname(binDirectory), installation, { recursive: true, dereference: true });
  const copied = join(installation, basename(binDirectory));

  const { exitCode, stdout, stderr } = await demo(withOldPgBouncer(), "--seconds", "1", "--bin-dir", copied);
  expect(stderr).toBe("");
  expect(stdout.match(/^.*(PgBouncer|pooler).*$/gm)).toEqual([
    expect.stringContaining(wording("this-would-also-show")),
  ]);
  expect(stdout).toMatch(/^demo: failovers=2 gap_ms=\d+,\d+ acknowledged=\d+ lost=0 rejoined=2$/m);
  expect(exitCode).toBe(0);
  const place =
    new RegExp(regex`${wordingLike("postgresql-members-in", /(.+)/)}$`, "m").exec(stdout)?.[1] ?? "";
  expect(basename(place)).toStartWith("guacamole-demo-");
  expect(existsSync(place)).toBe(false);
  expect(existsSync(join(home, "missing"))).toBe(false);
  expect(["tmp", "cwd"].flatMap((each) => readdirSync(join(home, each)))).toEqual([]);
});

test("the demo refuses a PgBouncer that is named and will not do", async () => {
  const options = ["--pgbouncer", "pgbouncer", "--bin-dir", newestPostgres().binDirectory];
  expect(await demo(withOldPgBouncer(), ...options)).toEqual({
    exitCode: EXIT_USAGE,
    stdout: "",
    stderr: expect.stringMatching(
      regex`^guacamole: --pgbouncer: .* ${wording("which-is-too-old", "1.18.0")}.*${wording("pgbouncer-or-later-is-needed", "1.24")}`,
    ),
  });
});

test("a demo that fails shows why, and keeps its logs and nothing else", async () => {
  const { binDirectory } = newestPostgres();
  const programs = mkdtempSync("/tmp/gcm-programs-");
  chmodSync(programs, 0o755);
  for (const name of readdirSync(binDirectory).filter((each) => each !== "postgres"))
    symlinkSync(join(binDirectory, name), join(programs, name));
  // It breaks in the middle of `form`. Members work in the demo's directory.
  const postgres = `#!/bin/sh\n[ ! -e m1/member/guacamole.db ] && exec '${binDirectory}/postgres' "$@"\n`;
  writeFileSync(join(programs, "postgres"), postgres, { mode: 0o755 });

  const { exitCode, stdout } = await demo({}, "--bin-dir", programs);
  const place =
    new RegExp(regex`${wordingLike("postgresql-members-in", /(.+)/)}$`, "m").exec(stdout)?.[1] ?? "";
  const kept =
    new RegExp(regex`^${wordingLike("all-logs-are-kept-in", /(.+)/)}$`, "m").exec(stdout)?.[1] ?? "";
  try {
    expect(exitCode).toBe(EXIT_FAILED);
    expect(stdout).toMatch(
      regex`${wording("demo-failed")}'guacamole form .*${wording("is-not-finished")}.*postgres`,
    );
    expect(stdout).toMatch(new RegExp(regex`^m1, guacamole\.log:\n {2}.*${wording("could-not-start")}`, "m"));
    expect(readdirSync(kept)).toContain("m3-guacamole.log");
    expect(readFileSync(join(kept, "m1-guacamole.log"), "utf8")).toContain("member.formed");
    expect(existsSync(place)).toBe(false);
  } finally {
    for (const each of [programs, kept]) rmSync(each, { recursive: true, force: true });
  }
});

test("the demo says in one sentence that the host has no user to run PostgreSQL as", async () => {
  const programs = join(home, "programs");
  mkdirSync(programs);
  writeFileSync(join(programs, "id"), "#!/bin/sh\nexit 1\n", { mode: 0o755 });
  const { binDirectory } = newestPostgres();
  const path = `${programs}:${bareEnvironment()["PATH"]}`;
  const { exitCode, stdout, stderr } = await demo({ PATH: path }, "--bin-dir", binDirectory);
  const advice =
    process.getuid?.() === 0 ? wording("start-this-as-another-user") : wording("this-host-knows-no-user");
  expect(stderr).toMatch(regex`^${wording("guacamole-demo-cannot-begin")}.*${advice}\n$`);
  expect(stdout).toBe("");
  expect(exitCode).toBe(EXIT_FAILED);
});
