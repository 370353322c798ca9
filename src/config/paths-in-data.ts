/** Finds paths of a host's file that a clone, a restore or a major upgrade would replace together with PostgreSQL's data. */
import { join } from "node:path";
import type { MemberConfig } from "./config.ts";

/** The keys with such a path. Earlier releases accept these, so they are a warning; the other keys are refused. */
export function keysInData({ apiCertificate, postgres }: MemberConfig): string[] {
  if (postgres === null) return [];
  const { backupTool } = postgres;
  const backups = backupTool?.kind === "pg_basebackup" ? backupTool : null;
  const paths = {
    "api.certificate-file": apiCertificate?.certificateFile,
    "api.key-file": apiCertificate?.keyFile,
    "postgres.backup-dir": backups?.directory,
    "backup.wal-dir": backups?.walDirectory,
  };
  const inside = join(postgres.dataDir, "/");
  return Object.entries(paths).flatMap(([key, path]) =>
    join(path ?? "", "/").startsWith(inside) ? [key] : [],
  );
}
