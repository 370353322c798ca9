/** The member's part of an orderly end: it tells the cluster, hands over, and says what the supervisor is to wait for. */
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
  /** The member's status has changed. */
  readonly onNews: () => void;
  /** As its service manager would in a moment. */
  readonly endMember: () => void;
}

type Remembered = Omit<EndingView, "snapshot" | "ending">;

const TURN_MS = 200;
const RETRY_MS = 1_000;
const PROPOSAL_MS = 5_000;

/** It rests until the supervisor speaks of an end. */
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
    // Readers go elsewhere, also those of members that know no `ending`.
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
    // Beside the turns: a hook may take longer than the supervisor waits for a silent member.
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
      // The end was cancelled meanwhile.
      if (this.#ending === null) return;
      const refusal = asked.ok ? asked.value : asked.error;
      this.#remembered = { ...this.#remember(), refusal };
      if (refusal !== null) return;
    }
    const change: Change = {
      ...{ kind: "begin-switchover", targetId: target.id, operationId: newId(), epoch: reign.epoch },
      // Below that level no pooler runs.
      ...(interrupts && featureLevel >= 6 ? { interrupts } : {}),
    };
    // Somebody on this host has asked for it, so it belongs in the audit trail.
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
