/** Stand-ins for the minor versions of PostgreSQL that the hosts cannot download. */
import type { DebianHost } from "../../support/hosts/debian-hosts.ts";
import type { ManualHosts } from "./manual-hosts.ts";
import { succeed } from "./page.ts";

/** Debian has one minor version at a time. So the installed one passes for an older one, and an upgrade replaces it file by file. */
export async function pretendOlderMinor(host: DebianHost): Promise<void> {
  await succeed(
    host,
    "sed -i '/^Package: postgresql-15$/,/^$/s/^Version: .*/Version: 15.0/' /var/lib/dpkg/status",
  );
}

/** A major upgrade wants the newest 18, and conda-forge's may be older than Debian's 15: 18.6 fails on an option that 15.20 gives each column. */
export async function suitOlderMinor(story: ManualHosts, databases: readonly string[]): Promise<void> {
  const options = "UPDATE pg_attribute SET attoptions = NULL WHERE attoptions::text LIKE '%pg_attver%'";
  for (const database of databases)
    await story.sql(await story.primary(), `${options} AND attrelid >= 16384`, database);
}
