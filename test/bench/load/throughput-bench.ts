/** pgbench under guacamole beside the same servers without a manager: directly, and through PgBouncer. */
import { randomUUID } from "node:crypto";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DEFAULT_POOLER, type PoolMode } from "../../../src/cluster/pooler/pooler-spec.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { reachablePgBouncer } from "../../../src/demo/reachable.ts";
import { findPgBouncer } from "../../../src/postgres/pooler/pgbouncer.ts";
import { pgBouncerProgram } from "../../support/pooler/pgbouncer.ts";
import { until } from "../failover/arena.ts";
import type { RivalServer } from "../failover/rival.ts";
import { GuacamoleServers } from "../failover/rivals/guacamole.ts";
import { PlainServers } from "../failover/rivals/plain.ts";
import { BENCH_USER, connect, superuser } from "../failover/writers.ts";
import { say } from "../program.ts";
import type { Stage } from "../stage.ts";
import { differences, type Run, type Throughputs, type Turn, turnsOf, type Workload } from "./load-report.ts";
import { CLIENT_OPTIONS, CLIENTS, type LoadEffort, Loaded } from "./loaded.ts";
import { secured } from "./secured.ts";

interface SetUp {
  readonly title: string;
  readonly cluster: Loaded;
  /** Before a turn that follows another set-up's. @returns where pgbench connects. */
  entrance(primary: RivalServer): Promise<RivalServer>;
}

/** The user's, on both sides: the tables fit into the buffers, and their WAL causes no checkpoint. */
const PARAMETERS = { shared_buffers: "512MB", max_wal_size: "8GB" };
const BUILT_IN: readonly Workload[] = ["tpcb-like", "select-only"];
const WORKLOAD_OPTIONS: Readonly<Record<Workload, readonly string[]>> = {
  "tpcb-like": ["--builtin=tpcb-like"],
  "select-only": ["--builtin=select-only"],
  "prepared-join": ["--protocol=prepared", `--file=${join(import.meta.dir, "prepared-join.sql")}`],
};
const POOLER_PORT = 6432;
/** After their pause the members elect a leader and move it, and look often for 5 s more (`agent/status/idle-watch.ts`). That is not load's doing. */
const STIRRED_MS = 7_000;

/** Clients connect to the primary. */
export async function measureThroughput(stage: Stage, effort: LoadEffort): Promise<Throughputs> {
  const ours = new Loaded(new GuacamoleServers({ ...stage.ours, parameters: PARAMETERS }), stage);
  const { plain } = await fillBeside(ours, stage, effort);
  const differing = differences(await settingsOf(ours), await settingsOf(plain));
  const entrance = async (primary: RivalServer) => primary;
  const setUps = [
    { title: "guacamole", cluster: ours, entrance },
    { title: "no manager", cluster: plain, entrance },
  ];
  return { ...(await takeTurns(setUps, BUILT_IN, stage, effort)), differing, versions: [ours.rival.version] };
}

/** Clients connect to the PgBouncer on the primary's host. @throws if there is no PgBouncer. */
export async function measurePooler(mode: PoolMode, stage: Stage, effort: LoadEffort): Promise<Throughputs> {
  const found = await findPgBouncer(
    existsSync(pgBouncerProgram()) ? pgBouncerProgram() : null,
    process.env["PATH"] ?? "",
  );
  if (!found.ok) throw new Error(found.error);
  const { program: pgbouncer, version } = found.value;
  const rival = new GuacamoleServers({ ...stage.ours, parameters: PARAMETERS, pgbouncer });
  const ours = new Loaded(rival, stage);
  const { plain, tls } = await fillBeside(ours, stage, effort);
  const plainPooler = startPlainPooler(plain, await plain.settle(), pgbouncer, tls, mode);
  const ready = async (pooler: RivalServer, { password }: Loaded, reset: boolean) => {
    await until(
      stage.common.clock,
      `a pooler serves ${reset ? "with" : "without"} the reset`,
      async () => (await doesReset(pooler, password)) === reset,
    );
    return pooler;
  };
  if (mode === "session") await rival.useDefaultPoolMode();
  const own = (title: string, reset: boolean, keepPrepared = false): SetUp => ({
    title,
    cluster: ours,
    async entrance(primary) {
      await rival.setPoolerReset(reset, keepPrepared);
      const pooler = rival.poolers.find(({ name }) => name === primary.name) ?? primary;
      return ready(pooler, ours, reset && mode === "transaction");
    },
  });
  const setUps = [
    own("guacamole's pooler", true),
    ...(mode === "session"
      ? []
      : [own("with `--keep-prepared yes`", true, true), own("with `--reset no`", false)]),
    {
      title: "plain PgBouncer, no manager",
      cluster: plain,
      entrance: () => ready(plainPooler, plain, false),
    },
  ];
  return {
    ...(await takeTurns(setUps, [...BUILT_IN, "prepared-join"], stage, effort)),
    differing: [],
    versions: [rival.version, `PgBouncer ${version}`],
  };
}

async function fillBeside(ours: Loaded, stage: Stage, { scale }: LoadEffort) {
  const tls = secured(stage.directory);
  const plain = new Loaded(
    new PlainServers({ ...stage.common, parameters: { ...PARAMETERS, ...tls } }),
    stage,
  );
  for (const cluster of [ours, plain]) await cluster.fill(scale, PARAMETERS);
  return { plain, tls };
}

/** Every process of the other cluster is stopped during a turn, so that neither takes the processor from the other. */
async function takeTurns(
  setUps: readonly SetUp[],
  workloads: readonly Workload[],
  { common: { clock } }: Stage,
  effort: LoadEffort,
) {
  const frozen = new Map<Loaded, readonly number[]>();
  const columns = setUps.map(({ title }) => ({ title, rounds: [] as Turn[] }));
  let last: { readonly setUp: SetUp; readonly server: RivalServer } | undefined;
  for (const setUp of turnsOf(setUps, effort.rounds)) {
    const { cluster, title } = setUp;
    for (const other of setUps.map((each) => each.cluster)) {
      if (other === cluster || frozen.has(other)) continue;
      // What its standbys have left to replay belongs to its own turn.
      await other.settle();
      const { hosts } = other.rival;
      frozen.set(
        other,
        hosts.freeze(() => hosts.hosts.flatMap((host) => hosts.pids(host))),
      );
    }
    cluster.rival.hosts.wake(frozen.get(cluster) ?? []);
    frozen.delete(cluster);
    if (last?.setUp !== setUp) {
      last = { setUp, server: await setUp.entrance(await cluster.settle()) };
      if (cluster.rival.system === "guacamole") await clock.sleep(STIRRED_MS);
    }
    const measured = await turn(cluster, last.server, workloads, effort);
    columns[setUps.indexOf(setUp)]?.rounds.push(measured);
    const told = Object.entries(measured).map(([each, { perSecond, microseconds, managersPercent }]) => {
      return `${each} ${Math.round(perSecond)}/s, ${Math.round(microseconds)} µs each, managers ${managersPercent.toFixed(1)} %`;
    });
    say(`bench: ${title}: ${told.join("; ")}`);
  }
  return { ...effort, clients: CLIENTS, columns };
}

async function turn(
  cluster: Loaded,
  server: RivalServer,
  workloads: readonly Workload[],
  { seconds, scale }: LoadEffort,
): Promise<Turn> {
  // It vacuums the small tables, and opens a pooler's connections.
  await cluster.run(server, [...CLIENT_OPTIONS, "--time=1"]);
  const measure = async (workload: Workload): Promise<Run> => {
    const [before, beganMs] = [await cluster.spent(), performance.now()];
    const printed = await cluster.run(server, [
      ...CLIENT_OPTIONS,
      "--no-vacuum",
      ...WORKLOAD_OPTIONS[workload],
      `--define=scale=${scale}`,
      `--time=${seconds}`,
    ]);
    const after = await cluster.spent();
    return {
      perSecond: figure(printed, /^tps = ([\d.]+)/m),
      microseconds: (1e6 * (after.serving - before.serving)) / figure(printed, /actually processed: (\d+)/),
      managersPercent: (1e5 * (after.managing - before.managing)) / (performance.now() - beganMs),
    };
  };
  const runs: Partial<Record<Workload, Run>> = {};
  for (const workload of workloads) runs[workload] = await measure(workload);
  return runs;
}

function figure(printed: string, pattern: RegExp): number {
  const found = pattern.exec(printed)?.[1];
  if (found === undefined) throw new Error(`pgbench's report lacks ${pattern}: ${printed}`);
  return Number(found);
}

async function settingsOf(cluster: Loaded): Promise<ReadonlyMap<string, string>> {
  const sql = superuser(await cluster.settle());
  const rows = await sql<
    { name: string; value: string }[]
  >`select name, current_setting(name) as value from pg_settings order by name`.finally(() =>
    sql.end({ timeout: 1 }),
  );
  return new Map(rows.map(({ name, value }) => [name, value]));
}

/** Whether a setting is gone in the next transaction. Null: the pooler does not serve yet. */
async function doesReset(pooler: RivalServer, password: string): Promise<boolean | null> {
  const [sql, mark] = [connect(pooler, password), randomUUID()];
  try {
    await sql.unsafe(`set bench.mark = '${mark}'`).simple();
    const [row] = await sql.unsafe("select current_setting('bench.mark', true) as mark").simple();
    return row?.["mark"] !== mark;
  } catch {
    // That is what the caller waits for.
    return null;
  } finally {
    await sql.end({ timeout: 1 });
  }
}

/** PgBouncer's defaults but for TLS, passwords, the mode and the sizes. It ends with its host. */
function startPlainPooler(
  { rival: { hosts, servers }, password }: Loaded,
  primary: RivalServer,
  pgbouncer: string,
  tls: ReturnType<typeof secured>,
  mode: PoolMode,
): RivalServer {
  const host = hosts.host(servers.indexOf(primary));
  const [users, file] = [join(host.directory, "users.txt"), join(host.directory, "pgbouncer.ini")];
  writeFileSync(users, `"${BENCH_USER}" "${password}"\n`);
  writeFileSync(
    file,
    `[databases]
* = host=${primary.host} port=${primary.port}
[pgbouncer]
listen_addr = ${primary.host}
listen_port = ${POOLER_PORT}
unix_socket_dir =
auth_type = scram-sha-256
auth_file = ${users}
client_tls_sslmode = require
client_tls_key_file = ${tls.ssl_key_file}
client_tls_cert_file = ${tls.ssl_cert_file}
server_tls_sslmode = require
pool_mode = ${mode}
default_pool_size = ${DEFAULT_POOLER.poolSize}
max_client_conn = ${DEFAULT_POOLER.maxClients}
`,
  );
  // In a session of its own, as guacamole's is: Linux may share the processor out by session.
  const program = reachablePgBouncer(postgresUser(), pgbouncer, host.directory);
  hosts.spawn(host, ["setsid", program, file], "pgbouncer.log");
  return { ...primary, port: POOLER_PORT };
}
