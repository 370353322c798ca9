import { statSync } from "node:fs";

/** The first release wants its ports for itself. Every later one shares them with its supervisor. */
const SHARES_NO_PORTS = "0.2.0";
/** A member that ends waits for the answer. */
const VERSION_MS_MAX = 10_000;

/**
 * Whether the member that is started next shares its ports: for a downgrade, the first release may be in the program's place. It ends at
 * once if the supervisor still listens.
 */
export class NextRelease {
  /** Only the file that this process runs from is known to share. Its path may name another file already. */
  #seen = keyOf("/proc/self/exe");
  sharesPorts = true;

  /** Asks the program for its version if it is another file than before. */
  async look(program: string): Promise<void> {
    const key = keyOf(program);
    if (key === this.#seen || key === null) return;
    this.#seen = key;
    this.sharesPorts = true;
    const output = await versionOutputOf(program);
    if (this.#seen !== key) return;
    if (output === null) this.#seen = null;
    else this.sharesPorts = /\d+\.\d+\.\d+/.exec(output)?.[0] !== SHARES_NO_PORTS;
  }
}

/** Null: it is missing, or out of this user's reach. */
function keyOf(program: string): string | null {
  try {
    const { ino, size, mtimeMs } = statSync(program);
    return `${ino} ${size} ${mtimeMs}`;
  } catch {
    return null;
  }
}

/** Null: it has to be asked again. */
async function versionOutputOf(program: string): Promise<string | null> {
  try {
    const signal = AbortSignal.timeout(VERSION_MS_MAX);
    const { env } = process;
    const run = Bun.spawn([program, "--version"], { env, stderr: "ignore", signal, killSignal: "SIGKILL" });
    const output = await run.stdout.text();
    return signal.aborted ? null : output;
  } catch {
    // It is still open for writing, or not executable yet.
    return null;
  }
}
