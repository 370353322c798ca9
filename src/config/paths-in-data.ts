/**
 * Finds the paths in a host's configuration that lie inside PostgreSQL's data directory. A clone, a restore
 * or a major upgrade would replace those files together with the data.
 */
import { join } from "node:path";
import type { MemberConfig } from "./config.ts";

/**
 * Returns the keys whose paths lie inside PostgreSQL's data directory. Existing files may have that for the
 * keys listed here, so they only cause a warning. For other keys the configuration is refused.
 */
export function keysWithPathsInPgdata({ apiCertificate, postgres }: MemberConfig): string[] {
  if (postgres === null) return [];
  const { backupTool } = postgres;
  const backups = backupTool?.kind === "pg_basebackup" ? backupTool : null;
  const paths = {
    "api.certificate-file": apiCertificate?.certificateFile,
    "api.key-file": apiCertificate?.keyFile,
    "postgres.backup-dir": backups?.directory,
    "backup.wal-dir": backups?.walDirectory,
  };
  const dataDirPrefix = join(postgres.dataDir, "/");
  return Object.entries(paths).flatMap(([key, path]) =>
    join(path ?? "", "/").startsWith(dataDirPrefix) ? [key] : [],
  );
}
