/** Turns the databases that every role can enter into findings of `guacamole doctor`. */
import { quoteShellArgument } from "../../cluster/replication/slot-advice.ts";
import type { OpenDatabase } from "../../cluster/roles/database-access.ts";
import { PUBLIC_ROLE } from "../../cluster/roles/declared.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import type { ProductionGap } from "../../decision/monitoring/production-gaps.ts";
import type { ApiPorts } from "../http/ports.ts";
import { askUndeclaredOpenDatabases } from "../roles/describe-database-access.ts";

export async function readOpenDatabaseGaps(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
): Promise<readonly ProductionGap[]> {
  const { initialization, following, isDrill } = snapshot.state;
  // Only the site that takes writes can close a database, and a drill cluster is discarded afterwards.
  if (initialization === null || following != null || isDrill === true) return [];
  const open = await askUndeclaredOpenDatabases(ports, snapshot, { withUsers: true });
  if (!open.ok) {
    const text = `It is not known which databases every role can enter, because ${open.error}.`;
    return [{ code: "databases-unchecked", text, command: "guacamole doctor", note: null }];
  }
  return open.value.map(({ name, privileges }) => ({
    code: "open-database",
    text: `Every role can enter the database ${name}.`,
    command: `guacamole database set ${quoteShellArgument(name)} --grant ${privileges.map(closingGrantOf).join(" ")}`,
    note: "Its owner, and the roles that have objects or privileges in it, keep their access. Add ROLE=connect for any other role that uses it.",
  }));
}

/** `--grant` sets exact privileges, so the argument repeats those that the role is to keep. */
function closingGrantOf({ role, has }: OpenDatabase["privileges"][number]): string {
  const kept = role === PUBLIC_ROLE ? has.filter((each) => each !== "connect") : ["connect", ...has];
  return `${quoteShellArgument(role)}=${kept.join(",")}`;
}
