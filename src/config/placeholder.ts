/** Recognizes the public text that the manual has printed in place of a secret. */
import type { PgBackRest } from "../cluster/backup/backup-tool.ts";
import { pathsIn, readTextIfAccessible } from "../supervisor/former-service/foreign-files.ts";

export const PLACEHOLDER = "the output of: openssl rand -hex 32";

export const PLACEHOLDER_SECRET_PROBLEM =
  "[cluster] secret is the manual's placeholder, which everybody knows: run 'openssl rand -hex 32' once, put its output there on every host, and restart guacamole on one host at a time";

/**
 * Returns the file of pgBackRest in which the placeholder is a passphrase, or null. The files are read here,
 * because pgBackRest shows no secret.
 */
export function fileWithPlaceholderPassphrase({ configFile }: Pick<PgBackRest, "configFile">): string | null {
  const defaults = ["/etc/pgbackrest/pgbackrest.conf", "/etc/pgbackrest.conf"];
  const included = pathsIn("/etc/pgbackrest/conf.d").filter((file) => file.endsWith(".conf"));
  const line = new RegExp(`^\\s*repo\\d*-cipher-pass\\s*=.*${PLACEHOLDER}`, "m");
  const files = configFile === null ? [...defaults, ...included] : [configFile];
  return files.find((file) => line.test(readTextIfAccessible(file) ?? "")) ?? null;
}
