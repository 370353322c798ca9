import { expect, test } from "bun:test";
import { existsSync, mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const RUNNER = `
  import { removeAfterExit } from ${JSON.stringify(join(import.meta.dir, "../../support/runner/janitor.ts"))};
  removeAfterExit(process.argv[1]);
  await Bun.sleep(50);
  Bun.gc(true);
  await Bun.sleep(50);
  console.log("running");
  await Bun.stdin.text();
`;

test("a directory stays while its runner lives, and goes when the runner's process group is killed", async () => {
  const directory = mkdtempSync(join(tmpdir(), "guacamole it's $HOME-"));
  const runner = Bun.spawn([process.execPath, "-e", RUNNER, directory], {
    detached: true,
    stdio: ["pipe", "pipe", "pipe"],
  });
  await runner.stdout.getReader().read();
  expect(existsSync(directory)).toBe(true);
  process.kill(-runner.pid, "SIGKILL");
  // The janitor is the last that has this pipe open.
  expect(await runner.stderr.text()).toBe("");
  expect(existsSync(directory)).toBe(false);
});
