/**
 * Warnings about members that are so far behind that their WAL takes much space on other hosts, or is about
 * to be removed there.
 */
import { renderBytes } from "../../base/byte-size.ts";
import type { Member } from "../../cluster/member.ts";
import type { LaggingMember, RetainedWal } from "../../cluster/replication/retained-wal.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";

/**
 * A stopped member gets a warning once it is behind by this amount of WAL. The operator may have forgotten
 * the member, and should learn of it long before any disk is low.
 */
const STOPPED_LAG_WARNING_BYTES = 2 ** 30;

/** The WAL that the member `keeper` retains for another member that is far behind. */
interface WalRetainedForMember extends RetainedWal, LaggingMember {
  readonly keeper: Member;
}

/**
 * Returns at most one warning for each member that is far behind. If several servers retain WAL for that
 * member, the primary's report is preferred.
 */
export function describeRetainedWal(snapshot: ClusterSnapshot): Warning[] {
  const { members, reign, wayBack } = snapshot.state;
  const isPrimary = ({ id }: Member) => id === reign?.primaryId;
  const retentions = members
    .toSorted((a, b) => Number(isPrimary(b)) - Number(isPrimary(a)))
    .flatMap((keeper): WalRetainedForMember[] => {
      const retention = isUnreachable(snapshot, keeper.id)
        ? undefined
        : statusOf(snapshot, keeper.id)?.keptWal;
      return retention?.members.map((laggingMember) => ({ ...retention, ...laggingMember, keeper })) ?? [];
    });
  return members.flatMap((member) => {
    const isStopped = member.stopped !== undefined;
    const retentionToReport = retentions.find(({ id, isGone, keeper, behindBytes, limitBytes }) => {
      if (id !== member.id) return false;
      // Removed WAL is reported only for a stopped member, and only if the primary has removed it. A running
      // member fetches the WAL from the archive or is cloned at once, and a standby that was cloned later
      // never had that WAL.
      if (isGone === true) return isStopped && isPrimary(keeper);
      return behindBytes > Math.min(limitBytes / 2, isStopped ? STOPPED_LAG_WARNING_BYTES : Infinity);
    });
    const startCommand =
      wayBack?.memberId === member.id
        ? "'guacamole postgres finish', which ends the rollback window,"
        : `'guacamole member start ${member.name}'`;
    return retentionToReport === undefined
      ? []
      : [
          {
            code: "member-far-behind",
            member: member.name,
            ...warningTextOf(member, retentionToReport, startCommand),
          },
        ];
  });
}

function warningTextOf(
  { name, stopped }: Member,
  retention: WalRetainedForMember,
  startCommand: string,
): Pick<Warning, "text" | "hint"> {
  const keeper = retention.keeper.name;
  if (retention.isGone === true)
    return {
      text: `${name} is stopped, and ${keeper} has removed WAL that ${name} needs. When it starts, it fetches that WAL from the archive, or is cloned again.`,
      hint: `${startCommand} starts it again.`,
    };
  const remedy = {
    disk: `To raise the limit, free space on the pg_wal disk of ${keeper}.`,
    configuration: `PostgreSQL on ${keeper} has not applied a higher wal_keep_size. 'guacamole config diff' lists the configuration lines that it rejects.`,
  }[retention.limitedBy];
  return {
    text: `${name} is ${renderBytes(retention.behindBytes)} of WAL behind, and ${keeper} can retain at most ${renderBytes(retention.limitBytes)} for it. Beyond that, ${name} needs the WAL archive or a new clone.`,
    hint: stopped === undefined ? remedy : `${startCommand} lets it catch up. ${remedy}`,
  };
}
