/** Chooses the name of a copy, and the place of its own backups. The code is pure. */
import { posix } from "node:path";
import type { ClusterId } from "../base/ids.ts";
import { err, ok, type Result } from "../base/result.ts";
import { DEFAULT_PGBACKREST_INVOCATION } from "../cluster/backup/archive-setting.ts";
import type {
  BackupTool,
  PgBackRest,
  PgBasebackup,
  RepositoryStanza,
} from "../cluster/backup/backup-tool.ts";

const NAME_SUFFIX = "-copy";
const NAME_LENGTH_MAX = 63;

/**
 * Returns the copy's name. The error consists of sentences.
 * @param configured the `[cluster] name` of a host with `init = "auto"`, by which other hosts find the copy.
 */
export function chooseCopyName(
  original: string,
  requested: string | undefined,
  configured: string | undefined,
): Result<string, string> {
  if (configured === original)
    return err(
      `This host is configured as a member of '${original}', so it could join the original. Give the copy's hosts their own name, secret and members under [cluster] in guacamole.toml, and restart guacamole.`,
    );
  if (configured !== undefined && requested !== undefined && requested !== configured)
    return err(
      `This host is configured for '${configured}', not for '${requested}'. Leave out --name, or correct [cluster] name in guacamole.toml.`,
    );
  const name =
    requested ?? configured ?? `${original.slice(0, NAME_LENGTH_MAX - NAME_SUFFIX.length)}${NAME_SUFFIX}`;
  return name === original
    ? err(`'${name}' is the name of the original. Choose another one for the copy with --name.`)
    : ok(name);
}

/** Checks whether the place that the operator has named for a copy's backups is a directory, and no stanza. */
export function isDirectoryPlace(place: string): boolean {
  return place.startsWith("/");
}

/**
 * Returns the directories for a copy's backups and WAL. They are in a subdirectory with the copy's id, so their
 * paths cannot lead to the original's files, even on a host that has mounted something else at `parent`.
 */
export function ownDirectories(
  parent: string,
  { name, clusterId }: { readonly name: string; readonly clusterId: ClusterId },
): PgBasebackup {
  const root = posix.join(parent, `${name}-${clusterId.slice(0, 8)}`);
  return { kind: "pg_basebackup", directory: `${root}/base`, walDirectory: `${root}/wal` };
}

/** Returns a copy's stanza. pgBackRest is called in the same way as for reading the original's backups. */
export function ownStanza(stanza: string, original: BackupTool): PgBackRest {
  const { program, configFile } = original.kind === "pgbackrest" ? original : DEFAULT_PGBACKREST_INVOCATION;
  return { kind: "pgbackrest", program, configFile, stanza, repository: null };
}

/**
 * Returns why a copy cannot have this stanza, in sentences, or null if it can. The stanza must be new, because
 * a copy has the original's system identifier, by which pgBackRest would take it for the original.
 */
export function whyStanzaIsNotFree(stanza: string, repositories: readonly RepositoryStanza[]): string | null {
  for (const { key, system, problem } of repositories) {
    if (problem !== undefined) return `It is not known whether the stanza ${stanza} is in use: ${problem}.`;
    if (system !== null)
      return `The stanza ${stanza} exists already in repository ${key}. Name a new stanza for the copy's backups.`;
  }
  return null;
}
