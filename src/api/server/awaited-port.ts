/** A port that belongs to another program for now, and is opened as soon as that has given it up. */
import type { Result } from "../../base/result.ts";

export interface PortClaim {
  /** `theirs`: it is to be closed. `lent`: open, and may have to be given back. `ours`: for good. Null: not known now. */
  readonly whose: () => "theirs" | "lent" | "ours" | null;
  /** Each change, and each new reason why it could not be opened. */
  readonly onChange: (isOpen: boolean, problem: string | null) => void;
}

interface Closable {
  stop(isAbrupt: boolean): Promise<void>;
}

/** A load balancer gives a server up after some seconds without an answer. */
const LOOK_MS = 100;

export class AwaitedPort {
  readonly #claim: PortClaim;
  readonly #open: () => Promise<Result<Closable, string>>;
  readonly #timer: Timer;
  #server: Closable | null = null;
  #problem: string | null = null;
  #turn: Promise<void> | null = null;
  #isOurs = false;

  constructor(claim: PortClaim, open: () => Promise<Result<Closable, string>>) {
    this.#claim = claim;
    this.#open = open;
    this.#timer = setInterval(() => {
      this.#turn ??= this.#look().finally(() => {
        this.#turn = null;
      });
    }, LOOK_MS);
  }

  /** It is open, and is not given back. Only then may a process that outlives this one share it. */
  get isOurs(): boolean {
    return this.#isOurs;
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer);
    await this.#turn;
    await this.#server?.stop(true);
  }

  async #look(): Promise<void> {
    const whose = this.#claim.whose();
    if (whose === null) return;
    if (whose === "theirs" && this.#server !== null) {
      await this.#server.stop(true);
      this.#server = null;
      this.#claim.onChange(false, null);
    }
    if (whose !== "theirs" && this.#server === null) {
      const opened = await this.#open();
      const problem = opened.ok ? null : opened.error;
      if (opened.ok) this.#server = opened.value;
      if (opened.ok || problem !== this.#problem) this.#claim.onChange(opened.ok, problem);
      this.#problem = problem;
    }
    this.#isOurs = whose === "ours" && this.#server !== null;
    if (this.#isOurs) clearInterval(this.#timer);
  }
}
