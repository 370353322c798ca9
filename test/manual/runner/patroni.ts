/** A cluster of Patroni from Debian's packages, with etcd and HAProxy on a fourth host, `app`. HAProxy is set up as Patroni's own example has it. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { LOGIN } from "../../support/cluster-story.ts";
import type { DebianHost } from "../../support/hosts/debian-hosts.ts";
import { BIN, DATA } from "./former-servers.ts";
import type { ManualHosts } from "./manual-hosts.ts";
import { Page } from "./page.ts";
import { Terminal } from "./terminal.ts";

export const PASSWORD = "known-to-patroni";
export const PATRONI_FILE = "/etc/patroni/config.yml";
export const HAPROXY_FILE = "/etc/haproxy/haproxy.cfg";
export const BALANCER = { name: "haproxy", host: "10.0.0.9", port: 5000 };
const FALL = 3;
const RISE = 2;
const ETCD = `${BALANCER.host}:2379`;

const page = new Page("docs/guide/migrating.md", "docs/reference/adoption.md");

/** @param startOn configures Patroni on a host, and starts it. The first is m1, which becomes the primary. */
export async function startPatroni(
  story: ManualHosts,
  startOn: (host: DebianHost, etcd: string) => Promise<void>,
): Promise<void> {
  const [app] = await Promise.all([story.addHost("app", BALANCER.host), story.boot()]);
  app.write(
    "/etc/default/etcd",
    `ETCD_LISTEN_CLIENT_URLS=http://${ETCD}\nETCD_ADVERTISE_CLIENT_URLS=http://${ETCD}\n`,
  );
  await Promise.all([
    app.install("--option=Dpkg::Options::=--force-confold", "etcd-server", "haproxy"),
    ...story.hosts.map((host) => host.install("patroni", "python3-etcd")),
  ]);
  app.write(HAPROXY_FILE, balancer(story.hosts));
  await app.succeed("systemctl", "restart", "haproxy");
  for (const host of story.hosts) {
    await startOn(host, ETCD);
    await story.until(
      `Patroni serves on ${host.name}`,
      async () => (await check(host, "/health")) === "patroni 200",
    );
  }
}

/** As Patroni's own examples have it: all of PostgreSQL's files are in the data directory. JSON is YAML, too. */
export function usualFile(
  { name, address }: DebianHost,
  etcd: string,
  dynamic: object,
  tags: object,
): string {
  const login = (username: string) => ({ username, password: PASSWORD });
  const parameters = { max_connections: 150, work_mem: "7MB" };
  return JSON.stringify({
    scope: "orders",
    name,
    tags,
    restapi: { listen: "0.0.0.0:8008", connect_address: `${address}:8008` },
    etcd3: { host: etcd },
    bootstrap: {
      dcs: { loop_wait: 2, ...dynamic, postgresql: { use_pg_rewind: true, use_slots: true, parameters } },
      initdb: ["data-checksums", { encoding: "UTF8" }, { locale: "C" }],
    },
    postgresql: {
      listen: "0.0.0.0:5432",
      connect_address: `${address}:5432`,
      data_dir: DATA,
      bin_dir: BIN,
      authentication: {
        superuser: login("postgres"),
        replication: login("replicator"),
        rewind: login("rewinder"),
      },
      pg_hba: ["host all all 0.0.0.0/0 scram-sha-256", "host replication replicator 0.0.0.0/0 scram-sha-256"],
    },
  });
}

export function changeFile(host: DebianHost, path: string, change: (text: string) => string): void {
  const text = readFileSync(join(host.root, path), "utf8");
  if (change(text) === text) throw new Error(`nothing changes in ${path} of ${host.name}: ${text}`);
  host.write(path, change(text));
}

/** The file of step 1, on each host. */
export function configureBesidePatroni(story: ManualHosts): void {
  for (const host of story.hosts)
    page.configure("beside-patroni", host, { fill: { m1: host.name, "10.0.0.1": host.address } });
}

/** Who answers a load balancer, and how. */
export async function check({ address }: DebianHost, path: string, port = 8008): Promise<string> {
  const answer = await fetch(`http://${address}:${port}${path}`, { keepalive: false }).catch(String);
  if (typeof answer === "string") return answer;
  return `${answer.headers.get("server")?.includes("Python") ? "patroni" : "guacamole"} ${answer.status}`;
}

/** A session through HAProxy to the primary. What it prints at its end says who has ended it. */
export async function holdSession(story: ManualHosts): Promise<Terminal> {
  const place = `host=${BALANCER.host} port=${BALANCER.port} user=${LOGIN.username} password=${LOGIN.password}`;
  // It speaks now and then, so that it does not count as hanging.
  const session = new Terminal(
    story.host("app"),
    `printf 'SELECT 1 AS held \\\\watch 1\\n' | psql -XAt '${place}'`,
  );
  await story.until("the session is there", async () => /^1$/m.test(session.output));
  return session;
}

/** Until a server has passed as many checks in a row as would take it out. They are those of a second backend, which has no sessions. */
export async function untilChecked(story: ManualHosts, { name }: DebianHost): Promise<void> {
  for (let passed = 0; passed < FALL; passed += RISE) {
    await tellBalancer(`set server twin/${name} health down`);
    await story.until(`HAProxy takes ${name} for the primary`, async () =>
      new RegExp(`^twin,${name},.*?,UP,`, "m").test(await tellBalancer("show stat")),
    );
  }
}

async function tellBalancer(command: string): Promise<string> {
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  let answer = "";
  await Bun.connect({
    hostname: BALANCER.host,
    port: 7000,
    socket: {
      open: (socket) => void socket.write(`${command}\n`),
      data(_socket, bytes) {
        answer += bytes.toString();
      },
      close: () => resolve(answer),
      error: (_socket, error) => reject(error),
    },
  });
  return promise;
}

function balancer(hosts: readonly DebianHost[]): string {
  const checked = `    option httpchk
    http-check expect status 200
    default-server inter 3s fall ${FALL} rise ${RISE} on-marked-down shutdown-sessions
${hosts.map(({ name, address }) => `    server ${name} ${address}:5432 maxconn 100 check port 8008`).join("\n")}`;
  return `global
    stats socket ${BALANCER.host}:7000 level admin

defaults
    mode tcp
    retries 2
    timeout client 30m
    timeout connect 4s
    timeout server 30m
    timeout check 5s

listen orders
    bind *:${BALANCER.port}
${checked}

backend twin
${checked}
`;
}
