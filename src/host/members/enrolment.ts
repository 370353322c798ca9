/**
 * Turns a host into a member, which happens once: `form` or `join` creates a membership, the membership is
 * stored, and the control plane starts.
 *
 * A membership cannot be created twice, because the join token is used up, or the cluster's keys are already
 * on disk. So after a failure the membership stays in memory. Repeating the same command continues with it,
 * and returns the answer that the first attempt would have returned.
 */
import type { Refusal } from "../../api/http/ports.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { type Membership, refusal } from "./membership.ts";

export interface EnrolmentOptions {
  /**
   * Returns true if the control plane is running, or is starting from a membership that an earlier process
   * stored.
   */
  readonly isMember: () => boolean;
  /**
   * Returns a problem on this host that would prevent the control plane from starting, or null if none is
   * known.
   */
  readonly obstacle: () => Refusal | null;
  /** Starts the control plane. @throws if that fails, after closing everything that it has opened. */
  readonly start: (membership: Membership<unknown>) => Promise<void>;
  /**
   * The member's directory. Error messages name it, because the operating system names no file when a read or
   * a write fails.
   */
  readonly dataDirectory: string;
  readonly log: Log;
}

/** One invocation of `form` or `join`. */
export interface EnrolmentRequest<Answer> {
  /** The command as it is shown in messages, such as `guacamole form --name orders`. */
  readonly command: string;
  /**
   * Identifies the request: two keys are equal only if the requests ask for the same thing. The key may
   * contain a secret.
   */
  readonly key: string;
  /**
   * The remedy if this process exits before the command has finished. It completes the sentence "If guacamole
   * is restarted first and …".
   */
  readonly remedyAfterRestart: string;
  /** Creates the membership, without writing anything on this host. */
  readonly createMembership: () => Promise<Result<Membership<Answer>, Refusal>>;
}

interface UnfinishedEnrolment {
  readonly key: string;
  readonly membership: Membership<unknown>;
  failure: Refusal | null;
}

export class Enrolment {
  readonly #options: EnrolmentOptions;
  #isRunning = false;
  #unfinished: UnfinishedEnrolment | null = null;

  constructor(options: EnrolmentOptions) {
    this.#options = options;
  }

  /** Whether a command is running, or has failed halfway. */
  get isBegun(): boolean {
    return this.#isRunning || this.#unfinished !== null;
  }

  /** The reason why the last command failed halfway. Null if none has, or if the command is running again. */
  get failure(): Refusal | null {
    return this.#isRunning ? null : (this.#unfinished?.failure ?? null);
  }

  async enrol<Answer>(request: EnrolmentRequest<Answer>): Promise<Result<Answer, Refusal>> {
    const rejection = this.#whyNotEnrol(request.key);
    if (rejection !== null) return err(rejection);
    this.#isRunning = true;
    try {
      if (this.#unfinished === null) {
        const created = await request.createMembership();
        if (!created.ok) return created;
        this.#unfinished = { key: request.key, membership: created.value, failure: null };
      }
      // The cast is safe, because the same key means the same command, with the same type of answer.
      return (await this.#finishEnrolment(this.#unfinished, request)) as Result<Answer, Refusal>;
    } finally {
      this.#isRunning = false;
    }
  }

  #whyNotEnrol(key: string): Refusal | null {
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

  async #finishEnrolment(
    unfinished: UnfinishedEnrolment,
    { command, remedyAfterRestart: afterRestart }: EnrolmentRequest<unknown>,
  ): Promise<Result<unknown, Refusal>> {
    const { start, dataDirectory, log } = this.#options;
    const { membership } = unfinished;
    let failedStep = `the files in ${dataDirectory} could not be written`;
    try {
      membership.store();
      failedStep = `the member in ${dataDirectory} could not start`;
      await start(membership);
      this.#unfinished = null;
      return ok(membership.told);
    } catch (error) {
      const message = `'${command}' is not finished, because ${failedStep}: ${messageOf(error)}.`;
      // Only a new error is logged, because an automatic bootstrap repeats the command twice a second.
      if (message !== unfinished.failure?.message)
        log.error("member.start-failed", { message, stack: (error instanceof Error && error.stack) || null });
      const hint = `Remove the cause, and run the same command again: it continues where it stopped. If guacamole is restarted first and ${afterRestart}.`;
      unfinished.failure = refusal(500, "start-failed", message, hint);
      return err(unfinished.failure);
    }
  }
}
