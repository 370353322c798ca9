/**
 * A primary that lets its member into no database still answers to a replication connection. With that and with what its standbys say, the
 * member knows that it serves, and what to tell load balancers.
 */
import type { MemberId } from "../../base/ids.ts";
import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import { isReceivingFrom, type Observation, type WalSender } from "../../cluster/observation.ts";
import type { OutsideLook, ProbedServer } from "../../cluster/probed-server.ts";
import { type ClusterState, memberById, standbyNameOf } from "../../cluster/state.ts";
import type { SupervisorReport } from "../../supervisor/socket/protocol.ts";

/** Standbys of `selfId`'s server by their own words. */
export type Witnesses = () => readonly WalSender[];

/** @param supervisor looked after `look`. */
export function primaryFromOutside(
  { systemIdentifier, timeline, lsn, synchronousStandbyNames }: OutsideLook,
  { dataDirectory }: SupervisorReport,
  witnesses: Witnesses,
): ProbedServer {
  return {
    kind: "primary",
    systemIdentifier,
    timeline,
    writtenLsn: lsn,
    checkpointTimeline: dataDirectory.kind === "present" ? dataDirectory.timeline : timeline,
    synchronousStandbyNames,
    standbys: witnesses(),
    waitingCommits: [],
    // Nobody who cannot come in could make the roles, and whoever streams has them.
    isProvisioned: true,
  };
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
