/** Warns if scheduled backups would not bring the cluster back: they lack its state. */
import { keyIdOf } from "../../cluster/backup/state-keys.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";
import { checksOf } from "./describe-restorable.ts";

const code = "backup-key-missing";
const LOSS = "After the loss of all hosts, the spec, the tokens and the CA would be gone.";

export function describeMissingKey(snapshot: ClusterSnapshot): Warning[] {
  const { spec, jobs } = snapshot.state;
  if (spec.backups?.schedule === undefined) return [];
  const keyIds = (spec.backups.publicKeys ?? []).map(keyIdOf);
  if (keyIds.length === 0)
    return [
      {
        code,
        text: `Scheduled backups lack the cluster state, because there is no key to encrypt it. ${LOSS}`,
        hint: "Run 'guacamole backup key create FILE', and keep that file away from the hosts and the backups.",
      },
    ];
  // The storage says what a backup has: a tool may leave the file out.
  const [newest] = checksOf(snapshot).sort((a, b) => (b.newestBackupAtMs ?? 0) - (a.newestBackupAtMs ?? 0));
  const isListed = (newest?.newestBackupAtMs ?? -1) >= (jobs?.backup?.succeeded?.startedAtMs ?? 0);
  if (newest === undefined || !isListed || newest.stateKeys?.some((id) => keyIds.includes(id))) return [];
  return [
    {
      code,
      reporters: [],
      text: `The newest backup has no cluster state that a key of the spec opens. ${LOSS}`,
      hint: "Run 'guacamole backup create'. If this stays, the log of the member that made it says why, or pgBackRest's option 'exclude' leaves the file out.",
    },
  ];
}
