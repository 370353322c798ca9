/**
 * Finds the standbys that stream, but whose PostgreSQL the primary cannot connect to. A standby connects outwards, so
 * a closed port or a wrong address would otherwise show only after its promotion. Only the prediction uses the result.
 */
import type { Clock } from "../../base/clock.ts";
import type { MemberId } from "../../base/ids.ts";
import { isCascaded } from "../../cluster/failover/non-synchronous-standbys.ts";
import type { Member } from "../../cluster/member.ts";
import type { MemberStatus } from "../../cluster/observation.ts";
import { standbyNameOf } from "../../cluster/state.ts";
import type { MemberView } from "../../decision/member-view.ts";
import { streamingStandbyOf } from "../../decision/replication/choose-upstream.ts";
import type { LocalPostgres } from "../ports.ts";

const INTERVAL_MS = 15_000;
/** The time from the start of a failed probe to the next one, until the failure is confirmed. */
const RETRY_MS = 2_500;
const DEADLINE_MS = 2_000;
/** A busy host may miss a probe or two, so only this many failures in a row are reported. */
const FAILURES_MIN = 3;
/** An older status of a cascaded standby does not show that it still streams. */
const STATUS_AGE_MS_MAX = 5_000;

type StreamsView = Pick<MemberView, "state" | "selfId" | "postgres" | "observations">;

interface ProbeRecord {
  readonly address: string;
  failureCount: number;
  /** When the next probe is due. It is infinite while a probe runs. */
  dueAtMs: number;
}

export class StandbyPorts {
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #isResponding: LocalPostgres["isResponding"];
  #records = new Map<MemberId, ProbeRecord>();

  constructor(clock: Pick<Clock, "nowMs">, isResponding: LocalPostgres["isResponding"]) {
    this.#clock = clock;
    this.#isResponding = isResponding;
  }

  get status(): Pick<MemberStatus, "unreachableStandbyIds"> {
    const ids = [...this.#records]
      .filter(([, { failureCount }]) => failureCount >= FAILURES_MIN)
      .map(([id]) => id);
    return ids.length === 0 ? {} : { unreachableStandbyIds: ids };
  }

  /** Forgets the standbys that no longer stream, and starts the probes that are due. It never waits. */
  observe(view: StreamsView): void {
    const nowMs = this.#clock.nowMs();
    this.#records = new Map(
      streamingMembers(view, nowMs).map(({ id, postgresAddress: address }) => {
        const known = this.#records.get(id);
        return [id, known?.address === address ? known : { address, failureCount: 0, dueAtMs: nowMs }];
      }),
    );
    for (const record of this.#records.values()) if (record.dueAtMs <= nowMs) void this.#probe(record, nowMs);
  }

  async #probe(record: ProbeRecord, startedAtMs: number): Promise<void> {
    record.dueAtMs = Number.POSITIVE_INFINITY;
    const hasFailed = (await this.#isResponding?.(record.address, DEADLINE_MS)) === false;
    record.failureCount = hasFailed ? record.failureCount + 1 : 0;
    record.dueAtMs = startedAtMs + (hasFailed && record.failureCount < FAILURES_MIN ? RETRY_MS : INTERVAL_MS);
  }
}

/** Returns the standbys that stream this member's WAL, directly or by a cascade. There are none unless it is the primary. */
function streamingMembers(
  { state, selfId, postgres, observations }: StreamsView,
  nowMs: number,
): readonly Member[] {
  const { reign } = state;
  if (reign?.primaryId !== selfId || postgres.kind !== "primary") return [];
  return state.members.filter((member) => {
    const name = standbyNameOf(state, member.id);
    if (postgres.standbys.some((each) => each.name === name && each.state === "streaming")) return true;
    const observation = observations.get(member.id);
    return (
      observation !== undefined &&
      nowMs - observation.statusAtMs <= STATUS_AGE_MS_MAX &&
      streamingStandbyOf(observation, reign) !== null &&
      isCascaded(state, selfId, member)
    );
  });
}
