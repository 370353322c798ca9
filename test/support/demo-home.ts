import { afterAll, beforeAll } from "bun:test";
import { chmodSync, cpSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { bareEnvironment, type Run, testedBinary } from "./tested-binary.ts";

/** Gives the tests of a file a directory of mode 0700 with a copy of the executable, and runs `guacamole demo` from there under `umask 077`. */
export function useDemoHome() {
  const home = mkdtempSync("/tmp/gcm it's ü ");
  const binary = join(home, "guacamole");

  beforeAll(() => {
    cpSync(testedBinary(), binary);
    chmodSync(binary, 0o700);
    mkdirSync(join(home, "tmp"));
    mkdirSync(join(home, "cwd"));
  });

  afterAll(() => rmSync(home, { recursive: true }));

  async function demo(
    environment: Readonly<Record<string, string>>,
    ...args: readonly string[]
  ): Promise<Run> {
    const child = Bun.spawn(["sh", "-c", 'umask 077; exec "$@"', "sh", binary, "demo", ...args], {
      cwd: join(home, "cwd"),
      env: { ...bareEnvironment(), HOME: join(home, "missing"), TMPDIR: join(home, "tmp"), ...environment },
      stdin: "ignore",
      stdout: "pipe",
      stderr: "pipe",
    });
    const [stdout, stderr] = await Promise.all([child.stdout.text(), child.stderr.text()]);
    return { exitCode: await child.exited, stdout, stderr };
  }

  return { home, demo };
}
