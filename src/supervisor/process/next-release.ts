import { statSync } from "node:fs";
import { nullOnError } from "../../base/on-error.ts";
import { RUNTIME_SIZES_ENV } from "../../system/runtime-sizes.ts";

/**
 * The first release, which needs its ports for itself. In every later release the member shares its ports
 * with its supervisor.
 */
const RELEASE_WITHOUT_SHARED_PORTS = "0.2.0";
/** How long the executable may take to print its version. A member that is stopping waits for the answer. */
const VERSION_QUERY_MS_MAX = 10_000;

/**
 * Finds out whether the member process that starts next can share its ports with the supervisor. For a
 * downgrade, the executable may have been replaced by release 0.2.0, whose member exits at once if the
 * supervisor still listens on its ports.
 */
export class PortSharingCheck {
  /**
   * The identity of the executable that was checked last. At first this is the file that this process runs
   * from, the only one that is known to share ports. That file's path may already name another file.
   */
  #checkedFileId = fileIdOf("/proc/self/exe");
  sharesPorts = true;

  /**
   * Asks the executable for its version and updates `sharesPorts`, if the file is not the one that was
   * checked last.
   */
  async check(program: string): Promise<void> {
    const fileId = fileIdOf(program);
    if (fileId === this.#checkedFileId || fileId === null) return;
    this.#checkedFileId = fileId;
    this.sharesPorts = true;
    const output = await versionOutputOf(program);
    if (this.#checkedFileId !== fileId) return;
    if (output === null) this.#checkedFileId = null;
    else this.sharesPorts = /\d+\.\d+\.\d+/.exec(output)?.[0] !== RELEASE_WITHOUT_SHARED_PORTS;
  }
}

/**
 * Returns a text that changes when the file is replaced. Returns null if the file is missing, or if this user
 * cannot reach it.
 */
function fileIdOf(program: string): string | null {
  const stat = nullOnError(() => statSync(program));
  return stat === null ? null : `${stat.ino} ${stat.size} ${stat.mtimeMs}`;
}

/**
 * Returns the output of `--version`, or null if the executable timed out or could not be run, and must be
 * asked again.
 */
async function versionOutputOf(program: string): Promise<string | null> {
  try {
    const signal = AbortSignal.timeout(VERSION_QUERY_MS_MAX);
    const env = { ...process.env, ...RUNTIME_SIZES_ENV };
    const run = Bun.spawn([program, "--version"], { env, stderr: "ignore", signal, killSignal: "SIGKILL" });
    const output = await run.stdout.text();
    return signal.aborted ? null : output;
  } catch {
    // The executable may still be open for writing, or may not have its execute permission yet.
    return null;
  }
}
