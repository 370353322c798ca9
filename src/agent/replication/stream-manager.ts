/**
 * Acts on the verdicts of `StreamWatch`, independently of the member's plans. It probes the port of an
 * upstream that sends nothing, and terminates a WAL receiver or a WAL sender whose connection is dead.
 */
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import { failureTimeoutsOf } from "../../cluster/failover/timeouts.ts";
import type { DiskStatus, PostgresStatus, WalSender } from "../../cluster/observation.ts";
import type { MemberView } from "../../decision/member-view.ts";
import { abandonedSenderPids, observeUpstream } from "../../decision/replication/stream-peers.ts";
import { ask } from "../../supervisor/socket/ask.ts";
import type { LocalPostgres } from "../ports.ts";
import { FULL_SIZE_PROBE_MS, StreamWatch } from "./stream-watch.ts";

const DEADLINE_MS = 2_000;
/** The least time between two attempts to terminate WAL senders. */
const TERMINATE_RETRY_MS = 5_000;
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

export class StreamManager {
  readonly #local: LocalPostgres;
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #watch = new StreamWatch();
  #isWalOverdue = false;
  #sendersTerminatedAtMs = Number.NEGATIVE_INFINITY;

  constructor(local: LocalPostgres, clock: Clock, log: Log) {
    this.#local = local;
    this.#clock = clock;
    this.#log = log;
  }

  /** True if the next observation should come soon, as in `StreamVerdict`. */
  get isWalOverdue(): boolean {
    return this.#isWalOverdue;
  }

  /**
   * Records an observation, and starts any probe or termination that is due. It never waits.
   * @returns the server's status, with the duration for which its stream has been silent.
   */
  observe(view: MemberView, facts: StreamFacts, nowMs: number): PostgresStatus {
    const isStandby = view.postgres.kind === "standby" || view.postgres.kind === "starting";
    const upstream = isStandby ? observeUpstream(view, nowMs) : null;
    const waitsForDisk = facts.disks.some(
      ({ place, pendingMs }) => place !== "state" && (pendingMs ?? 0) >= SLOW_DISK_MS,
    );
    const observation = {
      postgres: view.postgres,
      upstream,
      waitsForDisk,
      patience: failureTimeoutsOf(view.state.spec),
    };
    const {
      postgres,
      shouldProbe,
      shouldProbeAtFullSize,
      whyReconnect,
      isWalOverdue: isInDoubt,
    } = this.#watch.observe(observation, nowMs);
    this.#isWalOverdue = isInDoubt;
    if (shouldProbe && upstream !== null) void this.#probeUpstream(upstream.address);
    if (shouldProbeAtFullSize && upstream !== null) void this.#probeUpstreamAtFullSize(upstream.address);
    if (whyReconnect !== null) void this.#terminateReceiver(whyReconnect);
    this.#terminateDeadSenders(view, facts, nowMs);
    return postgres;
  }

  async #probeUpstream(address: string): Promise<void> {
    if ((await this.#local.isResponding?.(address, DEADLINE_MS)) === true)
      this.#watch.recordProbeAnswer(address, this.#clock.nowMs());
  }

  async #probeUpstreamAtFullSize(address: string): Promise<void> {
    const hasAnswered = await this.#local.isRespondingAtFullSize?.(address, FULL_SIZE_PROBE_MS);
    if (hasAnswered === true) this.#watch.recordFullSizeAnswer(address, this.#clock.nowMs());
    else if (hasAnswered === false) this.#log.warn("member.full-size-probe-failed", { upstream: address });
  }

  #terminateDeadSenders(view: MemberView, { gone }: StreamFacts, nowMs: number): void {
    const pids = abandonedSenderPids(view, gone, nowMs);
    if (pids.length === 0 || !this.#claimTerminationAttempt(nowMs)) return;
    const fields = { what: "sender", why: "its standby has left it", pids: pids.join(",") };
    this.#local.probe.endSessionsOf?.({ senderPids: pids }, DEADLINE_MS).then(
      () => this.#log.info("member.hung-up", fields),
      (error) => this.#log.warn("member.hang-up-failed", { ...fields, error: messageOf(error) }),
    );
  }

  #claimTerminationAttempt(nowMs: number): boolean {
    if (nowMs - this.#sendersTerminatedAtMs < TERMINATE_RETRY_MS) return false;
    this.#sendersTerminatedAtMs = nowMs;
    return true;
  }

  async #terminateReceiver(why: string): Promise<void> {
    const what = "receiver";
    try {
      await ask(this.#local.supervisor, { kind: "hang-up", what });
      this.#log.info("member.hung-up", { what, why });
    } catch (error) {
      this.#log.warn("member.hang-up-failed", { what, why, error: messageOf(error) });
    }
  }
}
