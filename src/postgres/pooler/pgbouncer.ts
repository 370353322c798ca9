/** Finds the PgBouncer executable, and checks that its version is recent enough. */
import { err, ok, type Result } from "../../base/result.ts";
import { runProgram } from "../../system/program.ts";

/**
 * The oldest supported version. It is the first with `KILL_CLIENT`, and also has `auth_dbname` and support
 * for prepared statements, which came a little earlier.
 */
const OLDEST = [1, 24] as const;
const VERSION_MS_MAX = 5_000;
const INSTALL =
  "Debian 13 has it (apt install pgbouncer), apt.postgresql.org has it for older systems, and yum.postgresql.org for Red Hat's. If it is installed elsewhere, set [pooler] program in guacamole.toml";

export interface PgBouncer {
  readonly program: string;
  readonly version: string;
}

/**
 * Finds PgBouncer and reads its version. An error includes the remedy.
 *
 * @param named the configured program. If null, `pgbouncer` is searched for in `path` and in `/usr/sbin`,
 * where Debian installs it.
 */
export async function findPgBouncer(named: string | null, path: string): Promise<Result<PgBouncer, string>> {
  const needed = `PgBouncer ${OLDEST.join(".")} or later is needed: ${INSTALL}`;
  const program = Bun.which(named ?? "pgbouncer", { PATH: `${path}:/usr/sbin` });
  if (program === null) return err(`there is no program ${named ?? "pgbouncer"}. ${needed}`);
  const ran = await runProgram({ command: [program, "--version"], deadlineMs: VERSION_MS_MAX });
  if (!ran.ok) return err(`${program} does not run: ${ran.error.message}`);
  const [, version, major, minor] = /^PgBouncer ((\d+)\.(\d+)\S*)/.exec(ran.value.stdout) ?? [];
  if (version === undefined) return err(`${program} does not identify itself as PgBouncer. ${needed}`);
  const isOld = (Number(major) - OLDEST[0] || Number(minor) - OLDEST[1]) < 0;
  return isOld
    ? err(`${program} is PgBouncer ${version}, which is too old. ${needed}`)
    : ok({ program, version });
}
