import { OWN_BACKUPS } from "../backup/backup-tools.ts";
import type { ClusterLife } from "../cluster-life.ts";

/** Brings up a cluster of `OWN_BACKUPS.makeCluster` with what a cluster in use has: zones, an archive, a schedule, and a backup. */
export async function furnish(life: ClusterLife): Promise<void> {
  await life.bringUp("orders");
  for (const [at, { name }] of life.cluster.members.entries())
    await life.command("member", "set", name, "--zone", "abc".charAt(at));
  await OWN_BACKUPS.setUp(life);
  await life.command("config", "set", "archive_timeout=5s");
  await life.command("backup", "key", "create", `${life.cluster.root}/orders.key`);
  await life.command("backup", "set", "--full", "0 2 * * *");
  await life.seen("the first backup is made and rehearsed", ({ rehearsal }) => rehearsal?.succeeded != null);
}
