/** Real servers behind a primary's Service that follows 15 s late, with clients that name only a host and a login. */
import { afterAll, expect } from "bun:test";
import postgres from "postgres";
import type { LocalMember } from "../../../src/demo/local-cluster.ts";
import { type ClusterLife, describeLife, makeCluster, newestPostgres } from "../../support/cluster-life.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { LaggingServices } from "../../support/kubernetes/lagging-services.ts";
import { pgBouncerProgram, whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { APP, bringUpPooled, through } from "../../support/pooler/pooled-life.ts";
import { nextPort } from "../../support/ports-in-turn.ts";
import { testedBinary } from "../../support/tested-binary.ts";

const READ_ONLY_ERROR = "25006";
const WRITE = "INSERT INTO written DEFAULT VALUES RETURNING 'written'";
const SESSION = "SELECT host(inet_server_addr()) || ' ' || pg_backend_pid()";

const refusal = NamespaceNetwork.refusal() ?? whyNoPgBouncer();
let network: NamespaceNetwork;
let services: LaggingServices;
const clients: Client[] = [];
afterAll(async () => {
  if (refusal !== null) return;
  await Promise.all(clients.map((client) => client.end()));
  await services.remove();
  network.remove();
});

/** Like a pool, it keeps a connection on which a statement fails, and replaces one that has ended. */
class Client {
  readonly #options: object;
  #sql: postgres.Sql;

  constructor(address: { readonly host: string; readonly port: number }, more: object = {}) {
    this.#options = { ...APP, ...address, ssl: "require", max: 1, fetch_types: false, ...more };
    this.#sql = postgres(this.#options);
    clients.push(this);
  }

  /** The first value of the answer, or the error's code. */
  async ask(text: string): Promise<string> {
    try {
      return String((await this.#sql.unsafe(text).values())[0]?.[0] ?? "");
    } catch (error) {
      if (error instanceof postgres.PostgresError && error.severity === "ERROR") return error.code;
      await this.end();
      this.#sql = postgres(this.#options);
      return "disconnected";
    }
  }

  end(): Promise<void> {
    return this.#sql.end({ timeout: 0 });
  }
}

function makePods() {
  network = new NamespaceNetwork(3);
  services = new LaggingServices(network.ownAddress, { primary: 15_000, standbys: 0 });
  const pods = network.hosts.map((host) => services.asPod(host));
  const cluster = makeCluster(3, newestPostgres(), pods, testedBinary(), services.environment);
  for (const member of cluster.members) {
    cluster.addPooler(member, nextPort(), pgBouncerProgram());
    services.add(member);
  }
  return cluster;
}

const writers: Client[] = [];
const addressOf = ({ host, postgresPort }: LocalMember) => ({ host: host.address, port: postgresPort });

function isolate(member: LocalMember | undefined): void {
  for (const host of network.hosts.filter(({ address }) => address === member?.host.address))
    for (const other of network.hosts) if (other !== host) network.cutBothWays(host, other);
}

async function doAllWritersGet(answer: string): Promise<boolean> {
  const answers = await Promise.all(writers.map((writer) => writer.ask(WRITE)));
  return answers.every((each) => each === answer);
}

/** The slice stays as it is until the writers are on the former primary, however slowly that returns. */
async function strandWriters(life: ClusterLife, changePrimary: () => Promise<unknown>): Promise<void> {
  services.primary.refusesWrites = true;
  await changePrimary();
  await life.untilWhole();
  await life.until("all writers are on a standby", () => doAllWritersGet(READ_ONLY_ERROR));
}

/** Each client with its server's address and its session's process id. */
const withSessions = (readers: readonly Client[]) =>
  Promise.all(readers.map(async (reader) => ({ reader, session: await reader.ask(SESSION) })));

describeLife(
  "K24: behind a Service that follows late",
  makePods,
  (part) => {
    part("writers reach the primary", async (life) => {
      await bringUpPooled(life, "pods", "session");
      const primary = await life.primary();
      await life.sql(primary, "CREATE TABLE written (); GRANT ALL ON written TO app", APP.database);
      await life.sql(primary, `CREATE ROLE subscriber LOGIN REPLICATION PASSWORD '${APP.password}'`);
      writers.push(...[1, 2, 3].map(() => new Client(services.primary.address)));
      await life.until("all writers commit", () => doAllWritersGet("written"));
    });

    part("they leave the former primary after a switchover, and no reader notices", async (life) => {
      const former = await life.primary();
      await strandWriters(life, () => life.cluster.switchover(former));
      const [other = former] = (await life.standbys()).filter((member) => member !== former);
      await life.until("only the other standby gets readers", async () =>
        Bun.deepEquals(services.standbys.names, [other.name]),
      );
      const database = `${APP.database}_ro`;
      await life.until("the former primary's pooler sends readers to it", async () =>
        (await through(life, former, SESSION, { database })).stdout.startsWith(`${former.host.address} `),
      );
      const dump = new Client(addressOf(former));
      await dump.ask("BEGIN");
      const readers = await withSessions([
        dump,
        new Client({ host: former.host.address, port: former.poolerPort ?? 0 }, { database }),
        new Client(addressOf(former), { user: "subscriber", connection: { replication: "database" } }),
        ...[1, 2].map(() => new Client(services.standbys.address)),
      ]);
      expect(readers.map(({ session }) => session.split(" ")[0])).toEqual(
        [former, former, former, other, other].map(({ host }) => host.address),
      );

      services.primary.refusesWrites = false;
      await life.until("the former primary gets readers", async () =>
        services.standbys.names.includes(former.name),
      );
      readers.push(...(await withSessions([1, 2].map(() => new Client(services.standbys.address)))));
      await life.until("all writers commit", () => doAllWritersGet("written"));
      expect(await withSessions(readers.map(({ reader }) => reader))).toEqual(readers);

      // The transaction was a writer's after all, and a new member process has to finish the work.
      await life.cluster.killMemberProcess(former);
      expect(await dump.ask(WRITE)).toBe(READ_ONLY_ERROR);
      await life.cluster.start(former);
      await life.until(
        "a new session has replaced the failed one",
        async () => (await dump.ask("SELECT 1")) === "1",
      );
      const others = readers.slice(1);
      expect(await withSessions(others.map(({ reader }) => reader))).toEqual(others);
    });

    part("they leave it after a crash and a rewind, also if its member restarts meanwhile", async (life) => {
      const former = await life.primary();
      await strandWriters(life, async () => {
        isolate(former);
        await life.sql(former, "SET synchronous_commit = local; CREATE TABLE diverged ()");
        await life.cluster.killEverything(former);
        network.mend();
        await life.successorOf(former);
        await life.cluster.start(former);
      });
      expect(life.countEvents(former, "supervisor.rewind.started")).toBeGreaterThan(0);
      await life.cluster.killMemberProcess(former);
      services.primary.refusesWrites = false;
      await life.cluster.start(former);
      await life.until("all writers commit", () => doAllWritersGet("written"));
      await life.until("both standbys get readers", async () => services.standbys.names.length === 2);
    });

    part("the standbys' Service drops a standby that has neither a leader nor a stream", async (life) => {
      const [lonely, other] = await life.standbys();
      isolate(lonely);
      await life.until("only the other standby gets readers", async () =>
        Bun.deepEquals(services.standbys.names, [other?.name]),
      );
    });
  },
  refusal,
);
