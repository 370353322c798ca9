/**
 * Chooses the backup from which a lost cluster is recovered, and the key that decrypts the cluster state in
 * that backup. The code is pure.
 */
import { publicKeyOf } from "../api/backup/sealed-state.ts";
import { toInstant } from "../api/http/instant.ts";
import { err, ok, type Result } from "../base/result.ts";
import type { Backup, BackupReport } from "../cluster/backup/backup.ts";
import { type Aim, chooseBackup } from "../cluster/backup/restore-plan.ts";
import { keyIdOf } from "../cluster/backup/state-keys.ts";

/**
 * Chooses the backup and its key. If the best backup is damaged or cannot be decrypted, the function does not
 * fall back to an older one: an older backup has an older cluster state, so only the operator may choose it.
 * The error consists of one or more sentences.
 */
export function chooseLostBackup(
  { directory, backups, damaged = [] }: Pick<BackupReport, "directory" | "backups" | "damaged">,
  { keys, backup: name }: { readonly keys: readonly string[]; readonly backup?: string },
  aim: Aim,
): Result<{ readonly backup: Backup; readonly key: string }, string> {
  const [oldest] = backups;
  const [broken] = damaged;
  if (broken !== undefined && (name === undefined || oldest === undefined)) {
    const way =
      oldest === undefined
        ? "Repair it: there is no other backup"
        : `Name the one to use with --backup: the newest of the others is ${backups.at(-1)?.name}`;
    return err(`The backup ${broken.name} in ${directory} is damaged: ${broken.why}. ${way}.`);
  }
  if (oldest === undefined)
    return err(`There is no backup in ${directory}. Is that storage mounted, and the right one?`);
  const named = backups.filter((each) => name === undefined || each.name === name);
  if (named.length === 0)
    return err(
      `${directory} has no backup of that name. The newest are ${backups
        .slice(-5)
        .map((each) => each.name)
        .join(", ")}.`,
    );
  const backup = chooseBackup(named, aim, undefined, null);
  if (backup === null)
    return err(
      `No suitable backup ended before the target: ${named[0]?.name} ended at ${toInstant(named[0]?.endedAtMs ?? 0)}.`,
    );
  if (backup.hasDamagedPages === true && name === undefined) {
    const sound = chooseBackup(
      backups.filter((each) => each.hasDamagedPages !== true),
      aim,
      undefined,
      null,
    );
    const other = sound === null ? "" : ` The newest undamaged backup is ${sound.name}.`;
    return err(`The backup ${backup.name} has damaged pages.${other} Name the one to use with --backup.`);
  }
  const idOf = (key: string) => keyIdOf(publicKeyOf(key));
  const keyOf = ({ stateKeys = [] }: Backup) => keys.find((key) => stateKeys.includes(idOf(key)));
  const key = keyOf(backup);
  if (key !== undefined) return ok({ backup, key });
  const needed = backup.stateKeys ?? [];
  const why =
    needed.length === 0
      ? `The backup ${backup.name} has no cluster state.`
      : `The backup ${backup.name} needs the key ${needed.join(" or ")}, and the file has ${keys.map(idOf).join(", ")}.`;
  const other = chooseBackup(backups.filter(keyOf), aim, undefined, null);
  return err(
    other === null
      ? `${why} This key decrypts no other backup either. The data alone needs no key: see "Without a key" in docs/lost-cluster.md.`
      : `${why} This key decrypts another backup, which has the cluster state as of that backup: --backup ${other.name}`,
  );
}
