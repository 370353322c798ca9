/**
 * Builds the status of a primary that lets its member into no database. Such a server still answers on a
 * replication connection. From that answer and from the standbys' statuses, the member knows that the primary
 * serves, and what to answer load balancers.
 */
import type { MemberId } from "../../base/ids.ts";
import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import { isReceivingFrom, type Observation, type WalSender } from "../../cluster/observation.ts";
import type { ProbedServer, ReplicationProbeResult } from "../../cluster/probed-server.ts";
import { type ClusterState, memberById, standbyNameOf } from "../../cluster/state.ts";
import type { SupervisorReport } from "../../supervisor/socket/protocol.ts";

/** Returns the standbys that stream from this member's server, according to their own statuses. */
export type ReportedSenders = () => readonly WalSender[];

/**
 * Builds a primary's probe result from the answers on a replication connection. The supervisor's report must
 * be newer than those answers.
 */
export function primaryWithoutSession(
  { systemIdentifier, timeline, lsn, synchronousStandbyNames }: ReplicationProbeResult,
  { dataDirectory }: SupervisorReport,
  reportedSenders: ReportedSenders,
): ProbedServer {
  return {
    kind: "primary",
    systemIdentifier,
    timeline,
    writtenLsn: lsn,
    checkpointTimeline: dataDirectory.kind === "present" ? dataDirectory.timeline : timeline,
    synchronousStandbyNames,
    standbys: reportedSenders(),
    waitingCommits: [],
    // The member could not create the roles without a session, and a standby that streams shows that they
    // exist.
    isProvisioned: true,
  };
}

/**
 * Lists the standbys that report streaming from this member, in the form of WAL senders. It is unknown
 * whether commits wait for them, so all are listed as `async`. This list therefore never settles a change of
 * the synchronous standbys.
 */
export function reportedSendersOf(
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
