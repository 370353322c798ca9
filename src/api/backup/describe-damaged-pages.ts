/** Warns while the newest backup contains pages that were already damaged on the primary. */
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";
import { archiveChecksOf } from "./describe-restorable.ts";

export function describeDamagedPages(snapshot: ClusterSnapshot): Warning[] {
  const [newest] = archiveChecksOf(snapshot).sort(
    (a, b) => (b.newestBackupAtMs ?? 0) - (a.newestBackupAtMs ?? 0),
  );
  const name = newest?.withDamagedPages;
  if (name === undefined) return [];
  return [
    {
      code: "backup-pages-damaged",
      reporters: [],
      text: `pgBackRest has found pages with wrong checksums in the primary's data. The newest backup, ${name}, has them too.`,
      hint: `'pgbackrest info --stanza=STANZA --set=${name}' names the files. Repair them, or switch over to an undamaged standby and run 'guacamole member reinit NAME' for the damaged member. Then run 'guacamole backup create'.`,
    },
  ];
}
