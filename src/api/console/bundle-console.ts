/** A macro: it runs while guacamole is compiled, and its result becomes a constant of the executable. */
import { join } from "node:path";

/** A file of `src/console` with all that it imports, for browsers. @throws {Error} with the bundler's message. */
export function bundleConsole(entry: string): string {
  // Bun.build() cannot run inside a build, so another process does it.
  const { success, stdout, stderr } = Bun.spawnSync(
    [process.execPath, "build", "--target=browser", "--production", entry],
    { cwd: join(import.meta.dir, "../../console") },
  );
  if (!success) throw new Error(`the console's ${entry} cannot be bundled: ${stderr}`);
  return stdout.toString();
}
