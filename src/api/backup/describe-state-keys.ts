/**
 * Warns if scheduled backups could not bring the cluster back after the loss of all hosts, because they lack
 * the encrypted cluster state.
 */
import { keyIdOf } from "../../cluster/backup/state-keys.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";
import { archiveChecksOf } from "./describe-restorable.ts";

const WARNING_CODE = "backup-key-missing";
const LOSS_SENTENCE = "If all hosts are lost, so are the cluster's settings, API tokens and CA.";

export function describeMissingKey(snapshot: ClusterSnapshot): Warning[] {
  const { spec, jobs } = snapshot.state;
  if (spec.backups?.schedule === undefined) return [];
  const keyIds = (spec.backups.publicKeys ?? []).map(keyIdOf);
  if (keyIds.length === 0)
    return [
      {
        code: WARNING_CODE,
        text: `Scheduled backups do not include guacamole's cluster state, because there is no key to encrypt it. ${LOSS_SENTENCE}`,
        hint: "Run 'guacamole backup key create FILE', and keep that file away from the hosts and the backups.",
      },
    ];
  // The listing of the storage decides what a backup contains, because a backup tool may exclude the state
  // file.
  const [newest] = archiveChecksOf(snapshot).sort(
    (a, b) => (b.newestBackupAtMs ?? 0) - (a.newestBackupAtMs ?? 0),
  );
  const isLastBackupListed = (newest?.newestBackupAtMs ?? -1) >= (jobs?.backup?.succeeded?.startedAtMs ?? 0);
  if (newest === undefined || !isLastBackupListed || newest.stateKeys?.some((id) => keyIds.includes(id)))
    return [];
  return [
    {
      code: WARNING_CODE,
      reporters: [],
      text: `The newest backup has no cluster state that a configured backup key can decrypt. ${LOSS_SENTENCE}`,
      hint: "Run 'guacamole backup create'. If the warning remains, check the log of the member that took the backup, and that pgBackRest's 'exclude' option does not skip the state file.",
    },
  ];
}
