/** HAProxy on the applications' host, with a configuration file as it is. Its ports are fixed, so the run needs a network of its own. */
import { openSync, readFileSync } from "node:fs";
import { remember, removed } from "../runner/left-behind.ts";

import { bareEnvironment } from "../tested-binary.ts";

export const HAPROXY = Bun.which("haproxy") ?? "/usr/sbin/haproxy";

export class LocalHaproxy {
  readonly #log: string;
  readonly #process: Bun.Subprocess;

  constructor(file: string) {
    this.#log = `${file}.log`;
    const output = openSync(this.#log, "w");
    this.#process = Bun.spawn([HAPROXY, "-db", "-f", file], {
      env: bareEnvironment(),
      stdio: ["ignore", output, output],
    });
    remember(this);
  }

  get pid(): number {
    return this.#process.pid;
  }

  /** All that it has logged: which servers it took out, and why. */
  get said(): string {
    return readFileSync(this.#log, "utf8");
  }

  async remove(): Promise<void> {
    this.#process.kill("SIGKILL");
    await this.#process.exited;
    removed(this);
  }
}
