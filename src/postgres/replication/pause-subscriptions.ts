/**
 * Disables the subscriptions of restored data (`cluster/replication/paused-subscriptions.ts`). Each gets a replication origin as a mark, so every later
 * primary knows why. `pg_subscription` is shared by all databases: unlike ALTER SUBSCRIPTION, one UPDATE reaches them all.
 */
import { err, ok, type Result } from "../../base/result.ts";
import { serverEnvironment } from "../../outside/program.ts";
import { saidOf } from "../parameters/try-config.ts";

/** The name of a subscription's mark, as SQL. */
export const MARK = "'guacamole_paused_' || pg_subscription.oid";

/** One transaction, on one line: a single-user server ends a command there. */
export const PAUSE = [
  `SELECT pg_replication_origin_create(${MARK}) FROM pg_subscription WHERE ${MARK} NOT IN (SELECT roname FROM pg_replication_origin)`,
  "UPDATE pg_subscription SET subenabled = false WHERE subenabled",
].join("; ");

/** Whatever the cluster's configuration says. */
const ALONE = {
  archive_mode: "off",
  exit_on_error: "on",
  synchronous_commit: "local",
  default_transaction_read_only: "off",
  search_path: "pg_catalog",
  statement_timeout: "0",
  // A prepared transaction may hold a subscription, and nobody could end it.
  lock_timeout: "10s",
};

/** A server that has ended its recovery, and was shut down. */
export interface StoppedCopy {
  /** `postgres`. */
  readonly program: string;
  readonly dataDirectory: string;
  /** The `-c` arguments that it ran with. */
  readonly settings: readonly string[];
  readonly signal: AbortSignal;
}

/** In a single-user server, which starts no worker and no archiver. The error says why it failed. */
export async function pauseInCopy(copy: StoppedCopy): Promise<Result<null, string>> {
  const { program, dataDirectory, settings, signal } = copy;
  const own = Object.entries(ALONE).flatMap(([name, value]) => ["-c", `${name}=${value}`]);
  // People drop the other two databases of initdb.
  const server = Bun.spawn([program, "--single", "-D", dataDirectory, ...settings, ...own, "template0"], {
    stdin: Buffer.from(`${PAUSE}\n`),
    stdout: "ignore",
    stderr: "pipe",
    cwd: dataDirectory,
    env: serverEnvironment(process.env, dataDirectory),
    signal,
  });
  const [said, exitCode] = await Promise.all([new Response(server.stderr).text(), server.exited]);
  if (exitCode === 0) return ok(null);
  return err(`its subscriptions could not be paused: ${saidOf(said) || `exit code ${exitCode}`}`);
}
