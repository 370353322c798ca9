/**
 * How a host becomes a member, once: `form` or `join` makes a membership, it is stored, and the control plane starts.
 *
 * The membership cannot be made twice: the join token is used, or the cluster's keys are on disk. So after a failure it is kept, and
 * the same command continues with it and gets the answer that the first one would have got.
 */
import type { Refusal } from "../../api/http/ports.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { type Membership, refusal } from "./membership.ts";

export interface EnrolmentOptions {
  /** The control plane runs, or starts from a membership that an earlier process stored. */
  readonly isMember: () => boolean;
  /** Something on this host that would keep the control plane from starting. Null: nothing is known. */
  readonly obstacle: () => Refusal | null;
  /** @throws after it has closed everything that it opened. */
  readonly start: (membership: Membership<unknown>) => Promise<void>;
  /** For messages: the system names no file when a read or a write fails. */
  readonly dataDirectory: string;
  readonly log: Log;
}

/** One run of `form` or `join`. */
export interface Application<Told> {
  /** For people: `guacamole form --name orders`. */
  readonly command: string;
  /** Equal only for requests that ask for the same. It may contain a secret. */
  readonly key: string;
  /** The way out if this process ends before the command is finished, as the end of a sentence. */
  readonly afterRestart: string;
  /** Writes nothing on this host. */
  readonly makeMembership: () => Promise<Result<Membership<Told>, Refusal>>;
}

interface Unfinished {
  readonly key: string;
  readonly membership: Membership<unknown>;
  failure: Refusal | null;
}

export class Enrolment {
  readonly #options: EnrolmentOptions;
  #isRunning = false;
  #unfinished: Unfinished | null = null;

  constructor(options: EnrolmentOptions) {
    this.#options = options;
  }

  /** A command runs, or has failed halfway. */
  get isBegun(): boolean {
    return this.#isRunning || this.#unfinished !== null;
  }

  /** Why the last command stopped halfway. Null: none did, or it runs again. */
  get failure(): Refusal | null {
    return this.#isRunning ? null : (this.#unfinished?.failure ?? null);
  }

  async enrol<Told>(application: Application<Told>): Promise<Result<Told, Refusal>> {
    const refused = this.#whyNot(application.key);
    if (refused !== null) return err(refused);
    this.#isRunning = true;
    try {
      if (this.#unfinished === null) {
        const made = await application.makeMembership();
        if (!made.ok) return made;
        this.#unfinished = { key: application.key, membership: made.value, failure: null };
      }
      // The same key is the same command, with the same kind of answer.
      return (await this.#finish(this.#unfinished, application)) as Result<Told, Refusal>;
    } finally {
      this.#isRunning = false;
    }
  }

  #whyNot(key: string): Refusal | null {
    if (this.#isRunning)
      return refusal(409, "operation-running", "This member is already forming or joining a cluster.");
    const unfinished = this.#unfinished;
    if (unfinished === null) {
      const { isMember, obstacle } = this.#options;
      if (!isMember()) return obstacle();
      const hint = "'guacamole status' shows it.";
      return refusal(409, "already-formed", "This member belongs to a cluster already.", hint);
    }
    if (unfinished.key === key || unfinished.failure === null) return null;
    const { message, hint } = unfinished.failure;
    return refusal(409, "operation-running", `Another command must be finished first. ${message}`, hint);
  }

  async #finish(
    unfinished: Unfinished,
    { command, afterRestart }: Application<unknown>,
  ): Promise<Result<unknown, Refusal>> {
    const { start, dataDirectory, log } = this.#options;
    const { membership } = unfinished;
    let step = `the files in ${dataDirectory} could not be written`;
    try {
      membership.store();
      step = `the member in ${dataDirectory} could not start`;
      await start(membership);
      this.#unfinished = null;
      return ok(membership.told);
    } catch (error) {
      const message = `'${command}' is not finished, because ${step}: ${messageOf(error)}.`;
      // A founder repeats the command twice a second.
      if (message !== unfinished.failure?.message)
        log.error("member.start-failed", { message, stack: (error instanceof Error && error.stack) || null });
      const hint = `Remove the cause, and run the same command again: it continues where it stopped. If guacamole is restarted first and ${afterRestart}.`;
      unfinished.failure = refusal(500, "start-failed", message, hint);
      return err(unfinished.failure);
    }
  }
}
