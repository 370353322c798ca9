/**
 * A Bun macro that bundles the web console. It runs while guacamole is compiled, and its result becomes a
 * constant in the executable.
 */
import { join } from "node:path";

/**
 * Bundles a file of `src/console` with all its imports, for browsers.
 * @throws {Error} with the bundler's message.
 */
export function bundleConsole(entry: string): string {
  // `Bun.build()` cannot run inside a build, so a child process does the bundling.
  const { success, stdout, stderr } = Bun.spawnSync(
    [process.execPath, "build", "--target=browser", "--production", entry],
    { cwd: join(import.meta.dir, "../../console") },
  );
  if (!success) throw new Error(`the console's ${entry} cannot be bundled: ${stderr}`);
  return stdout.toString();
}
