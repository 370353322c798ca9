import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";

/**
 * Warns of each primary whose vanished WAL files are not repaired yet. The repair usually takes only a
 * moment, but its checkpoint can take long, or keep failing.
 */
export function describeVanishedWal(snapshot: ClusterSnapshot): Warning[] {
  return snapshot.state.members.flatMap(({ id, name }): Warning[] => {
    const status = statusOf(snapshot, id);
    if (status?.reason !== "wal-vanished") return [];
    const failure = status.detail === null ? "" : ` The last attempt ended with: ${status.detail}`;
    return [
      {
        code: "wal-vanished",
        member: name,
        text: `WAL files have disappeared from pg_wal on ${name}. Until guacamole has repaired that, PostgreSQL may be unable to start there after a crash or stop.${failure}`,
        hint: `Keep ${name} running. If this warning stays, copy the data out with pg_dumpall; PostgreSQL's log shows why checkpoints fail.`,
      },
    ];
  });
}
