/**
 * Warnings about members that are so far behind that their WAL takes much space on other hosts, or is about
 * to be removed there.
 */
import { renderBytes } from "../../base/byte-size.ts";
import type { Member } from "../../cluster/member.ts";
import type { FarMember, KeptWal } from "../../cluster/replication/kept-wal.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";

/**
 * A stopped member gets a warning once it is behind by this amount of WAL. The operator may have forgotten
 * the member, and should learn of it long before any disk is low.
 */
const STOPPED_BYTES_TOLD = 2 ** 30;

/** The WAL that the member `keeper` retains for another member that is far behind. */
interface Kept extends KeptWal, FarMember {
  readonly keeper: Member;
}

/**
 * Returns at most one warning for each member that is far behind. If several servers retain WAL for that
 * member, the primary's report is preferred.
 */
export function describeKeptWal(snapshot: ClusterSnapshot): Warning[] {
  const { members, reign, wayBack } = snapshot.state;
  const isPrimary = ({ id }: Member) => id === reign?.primaryId;
  const all = members
    .toSorted((a, b) => Number(isPrimary(b)) - Number(isPrimary(a)))
    .flatMap((keeper): Kept[] => {
      const kept = isUnreachable(snapshot, keeper.id) ? undefined : statusOf(snapshot, keeper.id)?.keptWal;
      return kept?.members.map((far) => ({ ...kept, ...far, keeper })) ?? [];
    });
  return members.flatMap((member) => {
    const isStopped = member.stopped !== undefined;
    const told = all.find(({ id, isGone, keeper, behindBytes, limitBytes }) => {
      if (id !== member.id) return false;
      // Removed WAL is reported only for a stopped member, and only if the primary has removed it. A running
      // member fetches the WAL from the archive or is cloned at once, and a standby that was cloned later
      // never had that WAL.
      if (isGone === true) return isStopped && isPrimary(keeper);
      return behindBytes > Math.min(limitBytes / 2, isStopped ? STOPPED_BYTES_TOLD : Infinity);
    });
    const start =
      wayBack?.memberId === member.id
        ? "'guacamole postgres finish', which ends the rollback window,"
        : `'guacamole member start ${member.name}'`;
    return told === undefined
      ? []
      : [{ code: "member-far-behind", member: member.name, ...wordsOf(member, told, start) }];
  });
}

function wordsOf({ name, stopped }: Member, kept: Kept, start: string): Pick<Warning, "text" | "hint"> {
  const keeper = kept.keeper.name;
  if (kept.isGone === true)
    return {
      text: `${name} is stopped, and ${keeper} has removed WAL that ${name} needs. When it starts, it fetches that WAL from the archive, or is cloned again.`,
      hint: `${start} starts it again.`,
    };
  const remedy = {
    disk: `To raise the limit, free space on the pg_wal disk of ${keeper}.`,
    configuration: `PostgreSQL on ${keeper} has not applied a higher wal_keep_size. 'guacamole config diff' lists the configuration lines that it rejects.`,
    supervisor: `The supervisor of ${keeper} runs an older release, which cannot retain more WAL automatically. Raise wal_keep_size.`,
  }[kept.limitedBy];
  return {
    text: `${name} is ${renderBytes(kept.behindBytes)} of WAL behind, and ${keeper} can retain at most ${renderBytes(kept.limitBytes)} for it. Beyond that, ${name} needs the WAL archive or a new clone.`,
    hint: stopped === undefined ? remedy : `${start} lets it catch up. ${remedy}`,
  };
}
