/**
 * Chooses the backup from which a lost cluster is recovered, and the key that decrypts the cluster state in
 * that backup. The code is pure.
 */
import { publicKeyOf } from "../api/backup/encrypted-state.ts";
import { toInstant } from "../api/http/instant.ts";
import { err, ok, type Result } from "../base/result.ts";
import type { Backup, BackupReport } from "../cluster/backup/backup.ts";
import { chooseBackup, type ParsedTarget } from "../cluster/backup/restore-plan.ts";
import { keyIdOf } from "../cluster/backup/state-keys.ts";

/**
 * Chooses the backup and its key. If the best backup is damaged or cannot be decrypted, the function does not
 * fall back to an older one: an older backup has an older cluster state, so only the operator may choose it.
 * The error consists of one or more sentences.
 */
export function chooseLostClusterBackup(
  { directory, backups, damaged = [] }: Pick<BackupReport, "directory" | "backups" | "damaged">,
  { keys, backup: name }: { readonly keys: readonly string[]; readonly backup?: string },
  target: ParsedTarget,
): Result<{ readonly backup: Backup; readonly key: string }, string> {
  const [oldest] = backups;
  const [firstDamaged] = damaged;
  if (firstDamaged !== undefined && (name === undefined || oldest === undefined)) {
    const remedy =
      oldest === undefined
        ? "Repair it: there is no other backup"
        : `Name the one to use with --backup: the newest of the others is ${backups.at(-1)?.name}`;
    return err(`The backup ${firstDamaged.name} in ${directory} is damaged: ${firstDamaged.why}. ${remedy}.`);
  }
  if (oldest === undefined)
    return err(`There is no backup in ${directory}. Is that storage mounted, and the right one?`);
  const candidates = backups.filter((each) => name === undefined || each.name === name);
  if (candidates.length === 0)
    return err(
      `${directory} has no backup of that name. The newest are ${backups
        .slice(-5)
        .map((each) => each.name)
        .join(", ")}.`,
    );
  const backup = chooseBackup(candidates, target, undefined, null);
  if (backup === null)
    return err(
      `No suitable backup ended before the target: ${candidates[0]?.name} ended at ${toInstant(candidates[0]?.endedAtMs ?? 0)}.`,
    );
  if (backup.hasDamagedPages === true && name === undefined) {
    const undamagedBackup = chooseBackup(
      backups.filter((each) => each.hasDamagedPages !== true),
      target,
      undefined,
      null,
    );
    const other = undamagedBackup === null ? "" : ` The newest undamaged backup is ${undamagedBackup.name}.`;
    return err(`The backup ${backup.name} has damaged pages.${other} Name the one to use with --backup.`);
  }
  const idOf = (key: string) => keyIdOf(publicKeyOf(key));
  const keyOf = ({ stateKeys = [] }: Backup) => keys.find((key) => stateKeys.includes(idOf(key)));
  const key = keyOf(backup);
  if (key !== undefined) return ok({ backup, key });
  const neededKeyIds = backup.stateKeys ?? [];
  const why =
    neededKeyIds.length === 0
      ? `The backup ${backup.name} has no cluster state.`
      : `The backup ${backup.name} needs the key ${neededKeyIds.join(" or ")}, and the file has ${keys.map(idOf).join(", ")}.`;
  const other = chooseBackup(backups.filter(keyOf), target, undefined, null);
  return err(
    other === null
      ? `${why} This key decrypts no other backup either. The data alone needs no key: see "Without a key" in docs/reference/lost-cluster.md.`
      : `${why} This key decrypts another backup, which has the cluster state as of that backup: --backup ${other.name}`,
  );
}
