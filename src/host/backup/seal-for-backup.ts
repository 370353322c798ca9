/** Encrypts the cluster state, so that a backup that starts on this host can include it. */
import { readFile, rm } from "node:fs/promises";
import { encryptState } from "../../api/backup/encrypted-state.ts";
import type { Clock } from "../../base/clock.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import type { EncryptedClusterState } from "../../cluster/backup/state-keys.ts";
import type { Consensus } from "../../cluster/consensus.ts";
import { ENCRYPTED_STATE_CHARACTERS_MAX } from "../../supervisor/socket/line-framing.ts";

/**
 * Returns a snapshot of the cluster state, encrypted for the spec's public keys. The result is empty if the
 * spec has no key, or if the snapshot cannot be taken or encrypted, or is too large. The data is then backed
 * up all the same, and the list of backups shows that this backup lacks the cluster state.
 */
export async function encryptStateForBackup(
  consensus: Pick<Consensus, "state" | "backup">,
  clock: Clock,
  log: Log,
): Promise<{ readonly state?: EncryptedClusterState }> {
  const publicKeys = consensus.state.spec.backups?.publicKeys;
  if (publicKeys === undefined) return {};
  try {
    const sealedAtMs = clock.wallMs();
    const { path } = await consensus.backup();
    const snapshot = await readFile(path).finally(() => rm(path, { force: true }));
    const state = await encryptState({ snapshot, sealedAtMs }, publicKeys);
    if (state.text.length > ENCRYPTED_STATE_CHARACTERS_MAX)
      throw new Error("guacamole's own state is too large to go into a backup");
    return { state };
  } catch (error) {
    log.error("backup.state-left-out", { why: messageOf(error) });
    return {};
  }
}
