/**
 * The member's part in the orderly shutdown of its host or pod (`guacamole shutdown`). The member announces
 * the shutdown in its status, starts a switchover if it is the primary, and reports to the supervisor what
 * the shutdown must still wait for.
 */
import type { Change } from "../../cluster/command.ts";
import { BEFORE_SWITCHOVER } from "../../cluster/failover/calls.ts";
import type { Ask } from "../../cluster/host-calls.ts";
import type { Ending } from "../../cluster/members/ending.ts";
import { decideEnding, type EndingDecision, type EndingView } from "../../decision/members/decide-ending.ts";
import { ask } from "../../supervisor/socket/ask.ts";
import { type OwnMember, snapshotOf } from "../own-member.ts";
import type { SupervisorPort } from "../ports.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import { FOR_EVER, type Pause } from "../wakeable-loop.ts";

export interface EndingLoopOptions extends OwnMember {
  readonly supervisor: SupervisorPort;
  readonly ask: Ask;
  /** Called when this loop's part of the member's status has changed. */
  readonly onNews: () => void;
  /** Stops the member process, as its service manager would do a moment later. */
  readonly endMember: () => void;
}

/** What the loop remembers between its iterations about the current shutdown. */
type Remembered = Omit<EndingView, "snapshot" | "ending">;

const TURN_MS = 200;
const RETRY_MS = 1_000;
const PROPOSAL_MS = 5_000;

/**
 * Follows a shutdown that the supervisor carries out. The loop is idle until the supervisor announces one.
 */
export class EndingLoop extends LoopBase<EndingLoopOptions> implements SideLoop {
  readonly name = "ending";
  readonly retryMs = RETRY_MS;
  readonly close: () => void;
  #isTold = false;
  #ending: Ending | null = null;
  #remembered: Remembered | null = null;
  #isProposing = false;

  constructor(options: EndingLoopOptions) {
    super(options);
    this.close = options.supervisor.onEvent(({ kind }) => {
      if (kind !== "ending" || this.#isTold) return;
      this.#isTold = true;
      this.driver.wake();
    });
  }

  reports() {
    // `isNoLoadBalance` sends read traffic elsewhere, also through members of older releases that do not know
    // the field `ending`.
    return this.#ending === null
      ? {}
      : ({ ending: { step: this.#ending.step }, isNoLoadBalance: true } as const);
  }

  async turn(): Promise<Pause> {
    if (!this.#isTold) return FOR_EVER;
    const before = this.#ending;
    const isAsked = before?.step === "handing-over" || before?.step === "in-turn";
    const { ending, isHostStopping } = await ask(this.options.supervisor, {
      kind: "follow-end",
      ...(isAsked ? { word: { step: before.step, ...this.#word(before) } } : {}),
    });
    this.#ending = ending;
    if (isHostStopping) {
      this.options.endMember();
      return FOR_EVER;
    }
    if (ending?.step !== before?.step) this.options.onNews();
    if (ending === null) [this.#isTold, this.#remembered] = [false, null];
    else this.#remember();
    return TURN_MS;
  }

  #remember(): Remembered {
    const { consensus, clock } = this.options;
    const [nowMs, { reign }] = [clock.nowMs(), consensus.state];
    this.#remembered = {
      ...{ sinceMs: nowMs, ledAtMs: nowMs, settledAtMs: nowMs, attempts: 0, refusal: null },
      ...this.#remembered,
      ...(consensus.raft.leaderId === null ? {} : { ledAtMs: nowMs }),
      ...(reign?.fence === null && reign.lineage !== null ? { settledAtMs: nowMs } : {}),
    };
    return this.#remembered;
  }

  #word(ending: Ending): { readonly awaited?: string; readonly whyNoHandOver?: string } {
    if (this.#isProposing) return { awaited: "the switchover" };
    const decision = decideEnding({ ...this.#remember(), snapshot: snapshotOf(this.options), ending });
    if (decision.kind === "wait") return { awaited: decision.why };
    if (decision.kind === "go-on") return decision.why === null ? {} : { whyNoHandOver: decision.why };
    this.#isProposing = true;
    // The switchover is started outside the loop's iterations, because the `before-switchover` hook may take
    // longer than the supervisor waits for an unresponsive member.
    void this.driver.guard(this.#handOver(decision)).finally(() => {
      this.#isProposing = false;
    });
    return { awaited: "the switchover" };
  }

  async #handOver({ target, interrupts }: Extract<EndingDecision, { kind: "hand-over" }>): Promise<void> {
    const { consensus, selfId, status, newId, clock, log } = this.options;
    const { reign, featureLevel } = consensus.state;
    if (reign === null) return;
    const remembered = this.#remember();
    this.#remembered = { ...remembered, attempts: remembered.attempts + 1 };
    if (status()?.hooks?.guardsSwitchover === true) {
      const asked = await this.options.ask(selfId, BEFORE_SWITCHOVER, { to: target.name });
      // The shutdown was cancelled while the hook ran.
      if (this.#ending === null) return;
      const refusal = asked.ok ? asked.value : asked.error;
      this.#remembered = { ...this.#remember(), refusal };
      if (refusal !== null) return;
    }
    const change: Change = {
      ...{ kind: "begin-switchover", targetId: target.id, operationId: newId(), epoch: reign.epoch },
      // Below feature level 6 no pooler runs, so `interrupts` is not needed.
      ...(interrupts && featureLevel >= 6 ? { interrupts } : {}),
    };
    // Somebody on this host has requested the shutdown, so the switchover belongs in the audit trail.
    const asked = {
      address: null,
      request: "guacamole shutdown",
      reason: "its host or pod shuts down",
      member: selfId,
    };
    const result = await consensus.propose(
      { id: newId(), atMs: clock.wallMs(), by: "local", change, asked },
      PROPOSAL_MS,
    );
    if (result.kind === "applied" && result.outcome.ok) return;
    log.warn("member.not-recorded", { what: "begin-switchover", why: JSON.stringify(result) });
    await clock.sleep(RETRY_MS);
  }
}
