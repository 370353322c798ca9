import { join } from "node:path";

/** Runs `run-search.ts` in a process of its own, because it changes the source as it loads it, and keeps all states until it exits. */
export async function spawnSearch(
  ...args: readonly string[]
): Promise<{ readonly exitCode: number; readonly output: string }> {
  const child = Bun.spawn([process.execPath, join(import.meta.dir, "run-search.ts"), ...args], {
    stdout: "pipe",
    stderr: "pipe",
  });
  const [stdout, stderr, exitCode] = await Promise.all([
    new Response(child.stdout).text(),
    new Response(child.stderr).text(),
    child.exited,
  ]);
  return { exitCode, output: `${stdout}${stderr}` };
}
