/** Finds the PgBouncer executable, and checks that its version is recent enough. */
import { err, ok, type Result } from "../../base/result.ts";
import { runProgram } from "../../system/program.ts";

/**
 * The oldest supported version. It is the first with `KILL_CLIENT`, and also has `auth_dbname` and support
 * for prepared statements, which came a little earlier.
 */
const VERSION_MIN = [1, 24] as const;
const VERSION_DEADLINE_MS = 5_000;
const INSTALL_HINT =
  "Debian 13 has it (apt install pgbouncer), apt.postgresql.org has it for older systems, and yum.postgresql.org for Red Hat's. If it is installed elsewhere, set [pooler] program in guacamole.toml";

export interface PgBouncer {
  readonly program: string;
  readonly version: string;
}

/**
 * Finds PgBouncer and reads its version. An error includes the remedy.
 *
 * @param configuredProgram the configured program. If null, `pgbouncer` is searched for in `path` and in `/usr/sbin`,
 * where Debian installs it.
 */
export async function findPgBouncer(
  configuredProgram: string | null,
  path: string,
): Promise<Result<PgBouncer, string>> {
  const requirement = `PgBouncer ${VERSION_MIN.join(".")} or later is needed: ${INSTALL_HINT}`;
  const program = Bun.which(configuredProgram ?? "pgbouncer", { PATH: `${path}:/usr/sbin` });
  if (program === null) return err(`there is no program ${configuredProgram ?? "pgbouncer"}. ${requirement}`);
  const result = await runProgram({ command: [program, "--version"], deadlineMs: VERSION_DEADLINE_MS });
  if (!result.ok) return err(`${program} does not run: ${result.error.message}`);
  const [, version, major, minor] = /^PgBouncer ((\d+)\.(\d+)\S*)/.exec(result.value.stdout) ?? [];
  if (version === undefined) return err(`${program} does not identify itself as PgBouncer. ${requirement}`);
  const isTooOld = (Number(major) - VERSION_MIN[0] || Number(minor) - VERSION_MIN[1]) < 0;
  return isTooOld
    ? err(`${program} is PgBouncer ${version}, which is too old. ${requirement}`)
    : ok({ program, version });
}
