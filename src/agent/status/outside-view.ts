/**
 * A server that lets its member into no database still answers as one replicates from it. With that, with its processes and with what the
 * others say, the member knows enough to fence, to choose, to promote and to follow, and what to tell load balancers.
 */
import type { MemberId } from "../../base/ids.ts";
import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import {
  isReceivingFrom,
  type Observation,
  type PostgresStatus,
  REPLAYING_OWN_WAL,
  type WalSender,
} from "../../cluster/observation.ts";
import type { OutsideLook, ServerStatus } from "../../cluster/probed-server.ts";
import { type ClusterState, memberById, standbyNameOf } from "../../cluster/state.ts";
import type { SupervisorReport } from "../../supervisor/socket/protocol.ts";

/** Standbys of `selfId`'s server by their own words. */
export type Witnesses = () => readonly WalSender[];

export class OutsideView {
  /** The server that had replayed all that it had when it started, as far as that was seen. */
  #caughtUp: string | null = null;
  readonly #witnesses: Witnesses;

  constructor(witnesses: Witnesses) {
    this.#witnesses = witnesses;
  }

  /** What was seen of a server; `instance` names it. */
  note(postgres: PostgresStatus, instance: string | null): void {
    if (postgres.kind === "standby" && postgres.isReplayingOwnWal !== true) this.#caughtUp = instance;
  }

  /** @param supervisor looked after `look`. */
  complete(look: OutsideLook, supervisor: SupervisorReport, instance: string | null): ServerStatus {
    const { systemIdentifier, timeline, lsn, synchronousStandbyNames } = look;
    if (!look.isStandby) {
      return {
        kind: "primary",
        systemIdentifier,
        timeline,
        writtenLsn: lsn,
        checkpointTimeline:
          supervisor.dataDirectory.kind === "present" ? supervisor.dataDirectory.timeline : timeline,
        synchronousStandbyNames,
        standbys: this.#witnesses(),
        waitingCommits: [],
        // Nobody who cannot come in could make the roles, and whoever streams has them.
        isProvisioned: true,
      };
    }
    const walReceiver = supervisor.postmaster?.walReceiver ?? null;
    // Its position is that of the timeline that it replays: of a newer one it may have received more.
    const isOnNewest = supervisor.ancestorsOf === null || supervisor.ancestorsOf <= timeline;
    const isKnown = isOnNewest && (walReceiver !== null || this.#caughtUp === instance);
    return {
      kind: "standby",
      systemIdentifier,
      timeline,
      receivedLsn: lsn,
      replayedLsn: lsn,
      walReceiver,
      ...(isKnown ? {} : REPLAYING_OWN_WAL),
    };
  }
}

/**
 * Who says that it streams from this member. Whether its acknowledgement counts is not known, so none is said to: no change of the rule for
 * commits is settled by this.
 */
export function witnessesOf(
  state: ClusterState,
  observations: ReadonlyMap<MemberId, Observation>,
  selfId: MemberId,
): readonly WalSender[] {
  const address = memberById(state, selfId)?.postgresAddress;
  if (address === undefined) return [];
  return [...observations].flatMap(([id, { status }], index) => {
    const { postgres, sequence } = status;
    if (id === selfId || postgres.kind !== "standby" || !isReceivingFrom(postgres, address)) return [];
    return [
      {
        pid: index,
        role: REPLICATION_ROLE,
        client: id,
        replied: String(sequence),
        name: standbyNameOf(state, id),
        state: "streaming",
        flushedLsn: postgres.receivedLsn,
        replayedLsn: postgres.replayedLsn,
        syncState: "async",
      },
    ];
  });
}
