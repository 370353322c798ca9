/** PgBouncer and HAProxy in front of Patroni, in both orders. The checks are those of `docs/guide/connecting.md`, and the pools those of our pooler. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../../../../src/base/clock.ts";
import { DEFAULT_POOLER } from "../../../../src/cluster/pooler/pooler-spec.ts";
import { postgresUser } from "../../../../src/demo/postgres-user.ts";
import { reachablePgBouncer } from "../../../../src/demo/reachable.ts";
import { PoolerSession } from "../../../../src/postgres/pooler/pooler-session.ts";
import type { RivalServer } from "../rival.ts";
import { BENCH_USER, connect } from "../writers.ts";
import { PORT } from "./common-ground.ts";
import { API_PORT, type PatroniServers } from "./patroni.ts";

export const CHECKS =
  "inter 500ms fastinter 100ms downinter 250ms fall 3 rise 1 on-marked-down shutdown-sessions";
const HAPROXY_PORT = 5000;
const STATISTICS_PORT = 7000;
const POOLER_PORT = 6432;
const POLL_MS = 20;
const PAUSE_MS_MAX = 30_000;

/** How clients reach a cluster, and how its primary is changed. */
export interface Front {
  /** Clients are spread over these. */
  readonly entrances: readonly RivalServer[];
  switchover(): Promise<void>;
  close(): Promise<void>;
}

export interface FrontOptions {
  readonly patroni: PatroniServers;
  readonly pgbouncer: string;
  readonly haproxy: string;
  readonly password: string;
  readonly clock: Clock;
}

/** HAProxy chooses the primary's host, where a PgBouncer leads to the local PostgreSQL. */
export function haproxyInFront(options: FrontOptions): Front {
  const { patroni } = options;
  return {
    entrances: [haproxyOf(patroni)],
    switchover: () => patroni.switchover(),
    close: start(options, POOLER_PORT, (server) => server),
  };
}

/** Each PgBouncer leads to HAProxy, so its clients keep their connections, and a script pauses it. */
export function pausedByScript(options: FrontOptions): Front {
  const { patroni } = options;
  const haproxy = haproxyOf(patroni);
  return {
    entrances: patroni.servers.map((server) => ({ ...server, port: POOLER_PORT })),
    async switchover() {
      const before = await serversUp(haproxy);
      await tellPoolers(options, "PAUSE");
      // Patroni answers up to a second after the promotion, which the script does not wait for.
      await Promise.all([patroni.switchover(), resumeAfter(before, options)]);
    },
    close: start(options, PORT, () => haproxy),
  };
}

/** HAProxy is asked first: a connection through it to a server that has stopped waits for a second. */
async function resumeAfter(former: readonly string[], options: FrontOptions): Promise<void> {
  const { patroni, password, clock } = options;
  const haproxy = haproxyOf(patroni);
  for (const untilMs = clock.nowMs() + PAUSE_MS_MAX; clock.nowMs() < untilMs; await clock.sleep(POLL_MS)) {
    const [only, second] = await serversUp(haproxy);
    const isOther = only !== undefined && second === undefined && !former.includes(only);
    if (isOther && (await takesWrites(haproxy, password))) break;
  }
  await tellPoolers(options, "RESUME");
}

async function serversUp({ host }: RivalServer): Promise<readonly string[]> {
  const text = await (await fetch(`http://${host}:${STATISTICS_PORT}/;csv`)).text();
  return [...text.matchAll(/^primary,(s\d),.*?,UP\b/gm)].map(([, name = ""]) => name);
}

async function takesWrites(server: RivalServer, password: string): Promise<boolean> {
  const sql = connect(server, password);
  const rows = await sql`select where not pg_is_in_recovery()`.catch(() => []);
  await sql.end({ timeout: 0 });
  return rows.length > 0;
}

async function tellPoolers({ patroni, clock }: FrontOptions, command: string): Promise<void> {
  const told = patroni.servers.map(async ({ socketDirectory }) => {
    const socketPath = join(socketDirectory, `.s.PGSQL.${POOLER_PORT}`);
    const session = new PoolerSession({ socketPath, user: BENCH_USER, database: "pgbouncer" }, clock);
    await session.query(command, PAUSE_MS_MAX).finally(() => session.close());
  });
  await Promise.all(told);
}

/** There is one, on the first host: each would add its checks to Patroni's work. */
function haproxyOf({ servers: [first] }: PatroniServers): RivalServer {
  if (first === undefined) throw new Error("a cluster has servers");
  return { ...first, port: HAPROXY_PORT };
}

/** @returns a function that ends all four programs. */
function start(
  { patroni: { hosts, servers }, pgbouncer, haproxy }: FrontOptions,
  balancedPort: number,
  targetOf: (server: RivalServer) => RivalServer,
): () => Promise<void> {
  const program = reachablePgBouncer(postgresUser(), pgbouncer, hosts.host(0).directory);
  const write = (index: number, name: string, text: string): string => {
    const path = join(hosts.host(index).directory, name);
    writeFileSync(path, text);
    return path;
  };
  const children = servers.map((server, index) => {
    const users = write(index, "users.txt", `"${BENCH_USER}" ""\n`);
    const file = write(index, "pgbouncer.ini", poolerFile(server, targetOf(server), users));
    return hosts.spawn(hosts.host(index), [program, file], "pgbouncer.log");
  });
  const file = write(0, "haproxy.cfg", haproxyFile(servers, balancedPort));
  children.push(hosts.spawn(hosts.host(0), [haproxy, "-db", "-f", file], "haproxy.log"));
  return async () => {
    for (const child of children) child.kill("SIGKILL");
    await Promise.all(children.map(({ exited }) => exited));
  };
}

function poolerFile(own: RivalServer, { host, port }: RivalServer, users: string): string {
  return `[databases]
* = host=${host} port=${port}
[pgbouncer]
listen_addr = ${own.host}
listen_port = ${POOLER_PORT}
unix_socket_dir = ${own.socketDirectory}
auth_type = trust
auth_file = ${users}
admin_users = ${BENCH_USER}
pool_mode = transaction
default_pool_size = ${DEFAULT_POOLER.poolSize}
max_client_conn = ${DEFAULT_POOLER.maxClients}
max_prepared_statements = 200
min_pool_size = 1
server_login_retry = 0.05
`;
}

/** Port 5000 leads to `port` of the primary's host. @param defaults more lines for that section. */
export function haproxyFile(
  servers: readonly RivalServer[],
  port: number,
  defaults: readonly string[] = [],
): string {
  return `global
  maxconn 200
defaults
  mode tcp
  timeout connect 2s
  timeout client 1h
  timeout server 1h
  timeout check 1s
  option redispatch
${defaults.map((line) => `  ${line}\n`).join("")}listen statistics
  mode http
  bind :${STATISTICS_PORT}
  stats uri /
listen primary
  bind :${HAPROXY_PORT}
  option httpchk OPTIONS /primary
  http-check expect status 200
  default-server check port ${API_PORT} ${CHECKS}
${servers.map(({ name, host }) => `  server ${name} ${host}:${port}\n`).join("")}`;
}
