/** The storage for backups and WAL, with either tool: how hosts are told of it, and what its files say. */
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { DATA_DIRECTORY, type Host, SHARED } from "./host.ts";
import type { Shape } from "./shape.ts";
import type { World } from "./world.ts";

export const PGBACKREST = ["pgbackrest", "--stanza=soak"] as const;

const PGBACKREST_FILE = `[global]
repo1-path=${SHARED}/repository
compress-type=lz4
lock-path=/run/pgbackrest
spool-path=/run/pgbackrest
log-level-file=off
[soak]
pg1-path=${DATA_DIRECTORY}
`;

export interface StoredBackup {
  readonly name: string;
  readonly isFull: boolean;
  readonly endedMs: number;
}

/** Writes the tool's own file. @returns the lines of `guacamole.toml`, which go on in its section `[postgres]`. */
export function configureTool(world: World, host: Host): string {
  if (world.shape.archive === "pgbackrest") {
    host.configure(PGBACKREST_FILE, "pgbackrest.conf");
    return '[backup]\ntool = "pgbackrest"\nstanza = "soak"';
  }
  const directory = `backup-dir = "${SHARED}/base"`;
  return world.shape.archive === "no" || hasArchiveSetting(world.shape)
    ? directory
    : `${directory}\n[backup]\nwal-dir = "${SHARED}/wal"`;
}

/** Clusters that were there before this release have the commands that their users wrote. */
export function hasArchiveSetting({ archive, origin }: Shape): boolean {
  return archive === "yes" && origin === "init";
}

/** PostgreSQL's two parameters, unless `backup set` writes them. */
export function archiveCommands(shape: Shape): Readonly<Record<string, string>> {
  if (hasArchiveSetting(shape)) return {};
  const { archive } = shape;
  const [tool, file] = [PGBACKREST.join(" "), `${SHARED}/wal/%f`];
  if (archive === "pgbackrest")
    return { archive_command: `${tool} archive-push %p`, restore_command: `${tool} archive-get %f "%p"` };
  return {
    // Whole or not at all, also in a power cut.
    archive_command: `test ! -f ${file} && cp --sparse=always %p ${file}.part && mv ${file}.part ${file}`,
    restore_command: `cp ${file} %p`,
  };
}

const backupsDirectory = ({ shape, shared }: World): string =>
  join(shared, shape.archive === "pgbackrest" ? "repository/backup/soak" : "base");

/** The complete ones. */
export function storedBackups(world: World): readonly StoredBackup[] {
  const directory = backupsDirectory(world);
  if (world.shape.archive === "pgbackrest")
    return [
      ...readFileSync(join(directory, "backup.info"), "utf8").matchAll(
        /^(\d{8}-\S+?)=.*"backup-timestamp-stop":(\d+)/gm,
      ),
    ].map(([, name = "", stop]) => ({ name, isFull: name.endsWith("F"), endedMs: Number(stop) * 1000 }));
  return [...new Bun.Glob("*.json").scanSync(directory)].flatMap((file) => {
    const name = file.replace(/\.json$/, "");
    const endedMs = statSync(join(directory, name, "backup_manifest"), { throwIfNoEntry: false })?.mtimeMs;
    return endedMs === undefined ? [] : [{ name, isFull: true, endedMs }];
  });
}

/** The directories of backups that are being made or removed, or were left behind. */
export function incompleteBackups(world: World): readonly string[] {
  const complete = storedBackups(world).map(({ name }) => name);
  return readdirSync(backupsDirectory(world), { withFileTypes: true })
    .filter((each) => each.isDirectory() && /\d{4}/.test(each.name) && !complete.includes(each.name))
    .map(({ name }) => name);
}

/** The names of the archive's files, in order. pgBackRest adds a checksum to each. */
export function archivedFiles({ shape, shared }: World): readonly string[] {
  const directory = join(shared, shape.archive === "pgbackrest" ? "repository/archive" : "wal");
  const paths = existsSync(directory) ? [...new Bun.Glob("**").scanSync(directory)] : [];
  return paths.map((path) => path.replace(/^.*\//, "").replace(/-\w{40}\.lz4$/, "")).toSorted();
}
