/**
 * Waits for a port that another program still uses, and opens the port as soon as that program has released
 * it.
 */
import type { Result } from "../../base/result.ts";

export interface PortClaim {
  /**
   * Returns who is entitled to the port, or null if that is currently unknown.
   *
   * - `theirs`: The other program is, so the member's listener must be closed.
   * - `lent`: The member may listen, but may have to give the port back.
   * - `ours`: The member has the port permanently.
   */
  readonly owner: () => "theirs" | "lent" | "ours" | null;
  /** Called whenever the port is opened or closed, and for each new reason why it could not be opened. */
  readonly onChange: (isOpen: boolean, problem: string | null) => void;
}

interface Closable {
  stop(isAbrupt: boolean): Promise<void>;
}

/**
 * The interval is short, because a load balancer marks a server as down after a few seconds without a
 * response.
 */
const CHECK_INTERVAL_MS = 100;

export class AwaitedPort {
  readonly #claim: PortClaim;
  readonly #openListener: () => Promise<Result<Closable, string>>;
  readonly #timer: Timer;
  #server: Closable | null = null;
  #problem: string | null = null;
  #runningCheck: Promise<void> | null = null;
  #isPermanentlyOpen = false;

  constructor(claim: PortClaim, open: () => Promise<Result<Closable, string>>) {
    this.#claim = claim;
    this.#openListener = open;
    this.#timer = setInterval(() => {
      this.#runningCheck ??= this.#check().finally(() => {
        this.#runningCheck = null;
      });
    }, CHECK_INTERVAL_MS);
  }

  /**
   * Whether the port is open and will not be given back. Only then may the supervisor, which outlives this
   * process, share the port.
   */
  get isPermanentlyOpen(): boolean {
    return this.#isPermanentlyOpen;
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer);
    await this.#runningCheck;
    await this.#server?.stop(true);
  }

  async #check(): Promise<void> {
    const owner = this.#claim.owner();
    if (owner === null) return;
    if (owner === "theirs" && this.#server !== null) {
      await this.#server.stop(true);
      this.#server = null;
      this.#claim.onChange(false, null);
    }
    if (owner !== "theirs" && this.#server === null) {
      const opened = await this.#openListener();
      const problem = opened.ok ? null : opened.error;
      if (opened.ok) this.#server = opened.value;
      if (opened.ok || problem !== this.#problem) this.#claim.onChange(opened.ok, problem);
      this.#problem = problem;
    }
    this.#isPermanentlyOpen = owner === "ours" && this.#server !== null;
    if (this.#isPermanentlyOpen) clearInterval(this.#timer);
  }
}
