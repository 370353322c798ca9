/**
 * Acts on the verdicts of `StreamWatch`, independently of the member's plans. It probes the port of an
 * upstream that sends nothing, and terminates a WAL receiver or a WAL sender whose connection is dead.
 */
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { patienceOf } from "../../cluster/failover/patience.ts";
import type { DiskStatus, PostgresStatus, WalSender } from "../../cluster/observation.ts";
import type { MemberView } from "../../decision/member-view.ts";
import { seeUpstream, sendersInTheWay } from "../../decision/replication/stream-ends.ts";
import { ask } from "../../supervisor/socket/ask.ts";
import type { LocalPostgres } from "../ports.ts";
import { StreamWatch } from "./stream-watch.ts";

const DEADLINE_MS = 2_000;
/** The least time between two attempts to terminate WAL senders. */
const AGAIN_MS = 5_000;
/** A sync that has been pending for this duration is assumed to block the WAL receiver too. */
const SLOW_DISK_MS = 500;

/** The facts about streams that `MemberView` does not have. */
export interface StreamFacts {
  /**
   * The WAL senders that `PrimaryWatch` has left out of its last observation, because it considers them dead.
   */
  readonly gone: readonly WalSender[];
  readonly disks: readonly DiskStatus[];
}

export class StreamKeeper {
  readonly #local: LocalPostgres;
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #watch = new StreamWatch();
  #isInDoubt = false;
  #endedAtMs = Number.NEGATIVE_INFINITY;

  constructor(local: LocalPostgres, clock: Clock, log: Log) {
    this.#local = local;
    this.#clock = clock;
    this.#log = log;
  }

  /** True if the next observation should come soon, as in `StreamVerdict`. */
  get isInDoubt(): boolean {
    return this.#isInDoubt;
  }

  /**
   * Records an observation, and starts any probe or termination that is due. It never waits.
   * @returns the server's status, with the duration for which its stream has been silent.
   */
  note(view: MemberView, facts: StreamFacts, nowMs: number): PostgresStatus {
    const isFollower = view.postgres.kind === "standby" || view.postgres.kind === "starting";
    const upstream = isFollower ? seeUpstream(view, nowMs) : null;
    const waitsForDisk = facts.disks.some(
      ({ place, pendingMs }) => place !== "state" && (pendingMs ?? 0) >= SLOW_DISK_MS,
    );
    const look = { postgres: view.postgres, upstream, waitsForDisk, patience: patienceOf(view.state.spec) };
    const { postgres, asks, whyRedial, isInDoubt } = this.#watch.note(look, nowMs);
    this.#isInDoubt = isInDoubt;
    if (asks && upstream !== null) void this.#ask(upstream.address);
    if (whyRedial !== null) void this.#hangUp(whyRedial);
    this.#considerSenders(view, facts, nowMs);
    return postgres;
  }

  async #ask(address: string): Promise<void> {
    if ((await this.#local.askForSign?.(address, DEADLINE_MS)) === true)
      this.#watch.noteAnswer(address, this.#clock.nowMs());
  }

  #considerSenders(view: MemberView, { gone }: StreamFacts, nowMs: number): void {
    const pids = sendersInTheWay(view, gone, nowMs);
    if (pids.length === 0 || !this.#isDue(nowMs)) return;
    const fields = { what: "sender", why: "its standby has left it", pids: pids.join(",") };
    this.#local.probe.endSessionsOf?.({ senderPids: pids }, DEADLINE_MS).then(
      () => this.#log.info("member.hung-up", fields),
      (error) => this.#log.warn("member.hang-up-failed", { ...fields, error: messageOf(error) }),
    );
  }

  #isDue(nowMs: number): boolean {
    if (nowMs - this.#endedAtMs < AGAIN_MS) return false;
    this.#endedAtMs = nowMs;
    return true;
  }

  async #hangUp(why: string): Promise<void> {
    const what = "receiver";
    try {
      await ask(this.#local.supervisor, { kind: "hang-up", what });
      this.#log.info("member.hung-up", { what, why });
    } catch (error) {
      // This is no warning, because a supervisor of an older release refuses the request, but has short
      // timeouts of its own.
      this.#log.info("member.hang-up-failed", { what, why, error: messageOf(error) });
    }
  }
}
