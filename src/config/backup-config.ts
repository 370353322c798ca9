/** Reads `[backup]` and `[postgres] backup-dir` of the host's configuration file. */
import { type ConfiguredBackupTool, STANZA_NAME_PATTERN } from "../cluster/backup/backup-tool.ts";
import type { ConfigKeyReader } from "./config-keys.ts";

const REPOSITORY_MAX = 256;
const PGBACKREST_KEYS = ["backup.stanza", "backup.program", "backup.config-file"];

/** Builds this host's backup tool. Returns null if the file configures none. */
export function buildBackupTool(keys: ConfigKeyReader): ConfiguredBackupTool | null {
  const pathOrNull = (key: string) => (keys.text(key) === null ? null : keys.path(key, ""));
  const [directory, walDirectory] = [pathOrNull("postgres.backup-dir"), pathOrNull("backup.wal-dir")];
  const [kind, repository] = [keys.text("backup.tool"), keys.number("backup.repository", Number.NaN)];
  if (kind === "pgbackrest") {
    for (const key of ["postgres.backup-dir", "backup.wal-dir"])
      if (keys.text(key) !== null)
        keys.fail(key, "is only for pg_basebackup: set pgBackRest's repositories in pgbackrest.conf");
    const stanza = keys.text("backup.stanza");
    if (stanza !== null && !STANZA_NAME_PATTERN.test(stanza))
      keys.fail(
        "backup.stanza",
        "must name pgBackRest's stanza: letters, digits, dots, dashes or underscores",
      );
    if (repository < 1 || repository > REPOSITORY_MAX)
      keys.fail("backup.repository", `must be the N of pgBackRest's repoN-path, from 1 to ${REPOSITORY_MAX}`);
    return {
      kind,
      program: pathOrNull("backup.program") ?? "pgbackrest",
      stanza,
      configFile: pathOrNull("backup.config-file"),
      repository: Number.isNaN(repository) ? null : repository,
    };
  }
  if (kind !== null && kind !== "pg_basebackup")
    keys.fail("backup.tool", 'must be "pg_basebackup" or "pgbackrest"');
  const strayKeys = [
    ...PGBACKREST_KEYS.filter((key) => keys.text(key) !== null),
    ...(Number.isNaN(repository) ? [] : ["backup.repository"]),
  ];
  for (const key of strayKeys) keys.fail(key, 'needs tool = "pgbackrest" under [backup]');
  if (directory !== null) return { kind: "pg_basebackup", directory, walDirectory };
  if (kind === "pg_basebackup" || walDirectory !== null)
    keys.fail("postgres.backup-dir", "is required for backups with pg_basebackup");
  return null;
}
