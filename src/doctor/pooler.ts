/** Checks whether a host with `[pooler]` has what PgBouncer needs. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "../base/message-of.ts";
import type { HostFinding } from "../cli/members/host-finding.ts";
import type { PoolerHost } from "../cluster/pooler/pooler.ts";
import { DEFAULT_POOLER } from "../cluster/pooler/pooler-spec.ts";
import type { PostgresConfig } from "../config/config.ts";
import { formatHostPort } from "../config/host-port.ts";
import { findPgBouncer } from "../postgres/pooler/pgbouncer.ts";
import { INI_FILE } from "../postgres/pooler/render-pooler.ts";
import { PoolerFiles } from "../supervisor/pooler/pooler-files.ts";
import { findPooler } from "../supervisor/pooler/pooler-process.ts";
import { statePaths } from "../supervisor/state-directory.ts";
import { whyNotExecutable } from "./files.ts";
import { whyCannotListen } from "./network.ts";

/** In releases of PgBouncer before this one, an unauthenticated client can make it crash or hang. */
const FIRST_PATCHED_VERSION = "1.26.1";
/**
 * The open files that PgBouncer needs besides client connections: its own files and sockets, and the server
 * connections of some pools.
 */
const NON_CLIENT_OPEN_FILES = 200;

/**
 * Checks PgBouncer's program, its port and its limit on open files.
 * @param searchPath the `PATH` in which PgBouncer is searched for.
 */
export async function examinePooler(
  host: PoolerHost,
  { dataDir, user }: PostgresConfig,
  searchPath: string,
): Promise<readonly HostFinding[]> {
  const files = new PoolerFiles(statePaths(dataDir));
  const running = findPooler(files.directory);
  const isPortOfRunningPooler = running !== null && files.start?.listen.port === host.listen.port;
  return [
    await examineProgram(host, user, searchPath),
    examinePort(host, isPortOfRunningPooler),
    examineOpenFiles(files.directory, running?.pid ?? null),
  ];
}

async function examineProgram(host: PoolerHost, user: string, searchPath: string): Promise<HostFinding> {
  const subject = "PgBouncer";
  const found = await findPgBouncer(host.program, searchPath);
  if (!found.ok) return { subject, state: "wrong", detail: found.error, hint: null };
  const { program, version } = found.value;
  const problem = whyNotExecutable(program, user);
  if (problem !== null) return { subject, state: "wrong", detail: problem, hint: null };
  const detail = `${version} in ${program}`;
  if (version.localeCompare(FIRST_PATCHED_VERSION, "en", { numeric: true }) >= 0)
    return { subject, state: "good", detail, hint: null };
  const hint = `Before ${FIRST_PATCHED_VERSION}, a client without a login can make PgBouncer crash or hang (CVE-2026-19888, CVE-2026-6668 and others). Your distribution may have patched that under the old number: see its changelog. If not, upgrade, or let only trusted hosts reach the port.`;
  return { subject, state: "doubtful", detail, hint };
}

function examinePort({ listen }: PoolerHost, isUsedByPooler: boolean): HostFinding {
  const subject = "pooler's port";
  const why = isUsedByPooler ? null : whyCannotListen(listen);
  if (why === null)
    return {
      subject,
      state: "good",
      detail: `${isUsedByPooler ? "the pooler uses" : "free:"} ${listen.port}`,
      hint: null,
    };
  const hint =
    "Debian's package starts a PgBouncer of its own on port 6432: 'systemctl disable --now pgbouncer'.";
  const detail = `${formatHostPort(listen)} (pooler.listen) ${why}`;
  return { subject, state: "wrong", detail, hint: listen.port === 6432 ? hint : null };
}

/**
 * Compares the limit on open files with `max_client_conn`.
 * @param pid PgBouncer's PID, or null if it does not run. This process's limit and the default number of
 * clients are used then, because `doctor` does not query the cluster.
 */
function examineOpenFiles(directory: string, pid: number | null): HostFinding {
  const subject = "pooler's open files";
  try {
    const limit = /^Max open files +(\d+)/m.exec(readFileSync(`/proc/${pid ?? "self"}/limits`, "utf8"))?.[1];
    const ini = pid === null ? "" : readFileSync(join(directory, INI_FILE), "utf8");
    const clients = /^max_client_conn = (\d+)/m.exec(ini)?.[1] ?? DEFAULT_POOLER.maxClients;
    return { subject, ...judgeOpenFiles(Number(limit), Number(clients), pid !== null) };
  } catch (error) {
    return { subject, state: "doubtful", detail: `its limit is not known: ${messageOf(error)}`, hint: null };
  }
}

/** Turns the limit on open files and the number of clients into a finding. The function does no I/O. */
export function judgeOpenFiles(
  limit: number,
  clients: number,
  isRunning: boolean,
): Omit<HostFinding, "subject"> {
  const needed = clients + NON_CLIENT_OPEN_FILES;
  const detail = `${isRunning ? "PgBouncer" : "no pooler runs; this command"} may open ${limit} files, and about ${needed} are needed`;
  if (limit >= needed) return { state: "good", detail, hint: null };
  const hint =
    "Allow fewer clients with 'guacamole pooler set --max-clients N', or raise LimitNOFILE of guacamole's service and reboot the host: restarting guacamole does not change the limit of running processes.";
  return { state: "doubtful", detail, hint };
}
