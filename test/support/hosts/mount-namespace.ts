/**
 * What another container looks like from this one where they see each other's processes (`--pid=host`, LXC): a mount namespace of
 * its own, in which the same path leads elsewhere.
 */
import { remember, removed } from "../runner/left-behind.ts";

export class MountNamespace {
  readonly #holder: Bun.Subprocess;

  /** Why there can be none here, in a few words; null if there can. */
  static refusal(): string | null {
    const tried = Bun.spawnSync(["unshare", "--mount", "--propagation", "private", "true"], {
      stderr: "pipe",
    });
    return tried.success ? null : `no mount namespaces here: ${tried.stderr.toString().trim()}`;
  }

  private constructor(holder: Bun.Subprocess) {
    this.#holder = holder;
    remember(this);
  }

  /** Gone once `use` is through, however that ends. */
  static async with(use: (namespace: MountNamespace) => Promise<void>): Promise<void> {
    const script = "echo ready; exec setpriv --pdeathsig KILL sleep infinity";
    const holder = Bun.spawn(["unshare", "--mount", "--propagation", "private", "sh", "-c", script], {
      stdout: "pipe",
      stderr: "ignore",
    });
    const namespace = new MountNamespace(holder);
    try {
      const { done } = await holder.stdout.getReader().read();
      if (done) throw new Error("no mount namespace came");
      await use(namespace);
    } finally {
      await namespace.remove();
    }
  }

  /** Put before a command, it sees what is mounted there. */
  get enter(): readonly string[] {
    return ["nsenter", `--mount=/proc/${this.#holder.pid}/ns/mnt`, "--"];
  }

  run(command: readonly string[]): void {
    const done = Bun.spawnSync([...this.enter, ...command], { stdout: "ignore", stderr: "pipe" });
    if (!done.success) throw new Error(`${command.join(" ")}: ${done.stderr.toString().trim()}`);
  }

  /** Its mounts go with the last process that sees them. */
  async remove(): Promise<void> {
    this.#holder.kill("SIGKILL");
    await this.#holder.exited;
    removed(this);
  }
}
