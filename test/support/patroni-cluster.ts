/**
 * A cluster of Patroni on the hosts of members that do not manage PostgreSQL yet: Debian's packages, with an etcd on each host, and HAProxy
 * before them as Patroni's own example has it.
 */
import { chownSync, existsSync, mkdirSync, openSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LocalCluster, LocalMember } from "../../src/demo/local-cluster.ts";
import { postgresUser } from "../../src/demo/postgres-user.ts";
import { remember, removed } from "./left-behind.ts";
import { nextPort } from "./ports-in-turn.ts";
import { bareEnvironment } from "./tested-binary.ts";

const PROGRAMS = {
  patroni: "/usr/bin/patroni",
  etcd: "/usr/bin/etcd",
  haproxy: "/usr/sbin/haproxy",
} as const;

/** Why there can be none here; null if there can. */
export function whyNoPatroni(): string | null {
  const missing = Object.entries(PROGRAMS).filter(([, path]) => !existsSync(path));
  return missing.length === 0 ? null : `not installed: ${missing.map(([name]) => name).join(", ")}`;
}

/** Patroni's own: where HAProxy asks who the primary is. */
export const HEALTH_PORT = 8008;
export const POSTGRES_PORT = 5432;
export const PASSWORD = "known-to-patroni";
const FALL = 3;
const RISE = 2;
const ETCD_PORT = 2379;
const ETCD_PEER_PORT = 2380;

export interface PatroniOptions {
  /** What `patronictl show-config` shows, beside its section `postgresql`. */
  readonly dynamic: Readonly<Record<string, unknown>>;
  /** By the member's name. */
  readonly tags: Readonly<Record<string, unknown>>;
}

export class PatroniCluster {
  readonly balancerPort = nextPort();
  readonly #options: PatroniOptions;
  #firstRules: readonly string[] = [];
  readonly #cluster: LocalCluster;
  readonly #managers = new Map<string, Bun.Subprocess>();
  readonly #others: Bun.Subprocess[] = [];

  constructor(cluster: LocalCluster, options: PatroniOptions) {
    this.#cluster = cluster;
    this.#options = options;
    remember(this);
  }

  /** Starts everything, and waits until two standbys stream. */
  async start(): Promise<void> {
    const { members, root } = this.#cluster;
    for (const member of members) this.#others.push(this.#spawn(member, "etcd", this.#etcd(member)));
    for (const member of members) {
      this.#configure(member);
      this.startManager(member);
    }
    await this.#cluster.until("Patroni's standbys run", 0, async () => {
      const seen = await this.#members();
      return (
        seen.length === members.length &&
        seen.every(({ state, lag }) => state === "running" && lag !== "unknown")
      );
    });
    const file = join(root, "haproxy.cfg");
    writeFileSync(file, this.#balancer());
    this.#others.push(
      Bun.spawn([PROGRAMS.haproxy, "-db", "-f", file], {
        env: bareEnvironment(),
        stdio: ["ignore", "ignore", "ignore"],
      }),
    );
  }

  async leader(): Promise<LocalMember> {
    const leader = (await this.#members()).find(({ role }) => role === "leader");
    return this.#cluster.member(leader?.name ?? "");
  }

  /** `patronictl` with these words, on the first host. */
  control(...words: readonly string[]): void {
    const [first] = this.#cluster.members;
    if (first === undefined) throw new Error("a cluster has members");
    const run = Bun.spawnSync([...first.host.enter, "patronictl", "-c", configOf(first), ...words], {
      env: { ...bareEnvironment(), LC_ALL: "C.UTF-8" },
    });
    if (!run.success) throw new Error(`patronictl: ${run.stderr.toString()}${run.stdout.toString()}`);
  }

  /** Puts a line first into `postgresql.pg_hba` of each patroni.yml. */
  putRuleFirst(rule: string): void {
    this.#firstRules = [rule];
    for (const member of this.#cluster.members) this.#configure(member);
  }

  /** As `systemctl start patroni`. */
  startManager(member: LocalMember): void {
    this.#managers.set(member.name, this.#spawn(member, "patroni", [PROGRAMS.patroni, configOf(member)]));
  }

  /** How often HAProxy has taken this server out, and ended its sessions. */
  async timesDown({ name }: LocalMember): Promise<number> {
    return Number((await this.#statistics("orders", name))["chkdown"]);
  }

  /** Until a server has passed as many checks in a row as would take it out. They are those of a second backend, which has no sessions. */
  async untilChecked({ name }: LocalMember): Promise<void> {
    for (let passed = 0; passed < FALL; passed += RISE) {
      await this.#tellBalancer(`set server twin/${name} health down`);
      await this.#cluster.until(
        `HAProxy takes ${name} for the primary`,
        0,
        async () => (await this.#statistics("twin", name))["status"] === "UP",
      );
    }
  }

  /** As `systemctl stop patroni`. */
  async stopManager({ name }: LocalMember): Promise<void> {
    const manager = this.#managers.get(name);
    manager?.kill("SIGTERM");
    await manager?.exited;
  }

  async remove(): Promise<void> {
    for (const each of [...this.#managers.values(), ...this.#others]) {
      each.kill("SIGKILL");
      await each.exited;
    }
    removed(this);
  }

  #configure(member: LocalMember): void {
    writeFileSync(configOf(member), JSON.stringify(this.#configuration(member), null, 2));
  }

  async #statistics(backend: string, server: string): Promise<Readonly<Record<string, string | undefined>>> {
    const [names = [], ...rows] = (await this.#tellBalancer("show stat"))
      .split("\n")
      .map((line) => line.split(","));
    const row = rows.find(([first, second]) => first === backend && second === server) ?? [];
    return Object.fromEntries(names.map((name, at) => [name, row[at]]));
  }

  async #tellBalancer(command: string): Promise<string> {
    const { promise, resolve, reject } = Promise.withResolvers<string>();
    let answer = "";
    await Bun.connect({
      unix: join(this.#cluster.root, "haproxy.sock"),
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

  async #members(): Promise<readonly { name: string; role: string; state: string; lag?: number | string }[]> {
    for (const { host } of this.#cluster.members) {
      try {
        const answer = await fetch(`http://${host.address}:${HEALTH_PORT}/cluster`, {
          signal: AbortSignal.timeout(2_000),
        });
        if (answer.ok) return ((await answer.json()) as { members: [] }).members;
      } catch {
        // It is not there yet: the next one is asked.
      }
    }
    return [];
  }

  #spawn({ host, directory }: LocalMember, name: string, argv: readonly string[]): Bun.Subprocess {
    const { uid, gid } = postgresUser();
    const place = join(directory, name);
    mkdirSync(place, { recursive: true });
    chownSync(place, uid, gid);
    const output = openSync(join(place, "log"), "a");
    const user = ["setpriv", `--reuid=${uid}`, `--regid=${gid}`, "--clear-groups"];
    return Bun.spawn([...host.enter, ...user, ...argv], {
      cwd: place,
      stdio: ["ignore", output, output],
      env: { ...bareEnvironment(), HOME: place },
    });
  }

  #etcd({ name, host, directory }: LocalMember): readonly string[] {
    const own = `http://${host.address}`;
    const peers = this.#cluster.members.map(
      (each) => `${each.name}=http://${each.host.address}:${ETCD_PEER_PORT}`,
    );
    const flags: Readonly<Record<string, string>> = {
      name,
      "data-dir": join(directory, "etcd", "data"),
      "listen-client-urls": `${own}:${ETCD_PORT}`,
      "advertise-client-urls": `${own}:${ETCD_PORT}`,
      "listen-peer-urls": `${own}:${ETCD_PEER_PORT}`,
      "initial-advertise-peer-urls": `${own}:${ETCD_PEER_PORT}`,
      "initial-cluster": peers.join(","),
    };
    return [PROGRAMS.etcd, ...Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)];
  }

  /** JSON is YAML, too. */
  #configuration({
    name,
    host,
    directory,
    dataDirectory,
    socketDirectory,
    postgresPort,
  }: LocalMember): unknown {
    const login = (username: string) => ({ username, password: PASSWORD });
    return {
      scope: "orders",
      name,
      tags: this.#options.tags[name] ?? {},
      restapi: {
        listen: `0.0.0.0:${HEALTH_PORT}`,
        connect_address: `${host.address}:${HEALTH_PORT}`,
      },
      etcd3: { hosts: this.#cluster.members.map((each) => `${each.host.address}:${ETCD_PORT}`) },
      bootstrap: {
        dcs: {
          loop_wait: 2,
          ...this.#options.dynamic,
          postgresql: {
            use_pg_rewind: true,
            use_slots: true,
            parameters: { max_connections: 150, work_mem: "7MB" },
          },
        },
        initdb: ["data-checksums", { encoding: "UTF8" }, { locale: "C" }],
      },
      postgresql: {
        listen: `0.0.0.0:${postgresPort}`,
        connect_address: `${host.address}:${postgresPort}`,
        data_dir: dataDirectory,
        bin_dir: this.#cluster.binDirectory,
        pgpass: join(directory, "patroni", "pgpass"),
        authentication: {
          superuser: login("postgres"),
          replication: login("replicator"),
          rewind: login("rewinder"),
        },
        parameters: { unix_socket_directories: socketDirectory },
        pg_hba: [
          ...this.#firstRules,
          "host all all 0.0.0.0/0 scram-sha-256",
          "host replication replicator 0.0.0.0/0 scram-sha-256",
        ],
      },
    };
  }

  /** Patroni's `haproxy.cfg`. */
  #balancer(): string {
    const servers = this.#cluster.members.map(
      ({ name, host, postgresPort }) =>
        `    server ${name} ${host.address}:${postgresPort} maxconn 100 check port ${HEALTH_PORT}`,
    );
    const checked = `    option httpchk
    http-check expect status 200
    default-server inter 3s fall ${FALL} rise ${RISE} on-marked-down shutdown-sessions
${servers.join("\n")}`;
    return `global
    stats socket ${join(this.#cluster.root, "haproxy.sock")} level admin

defaults
    mode tcp
    retries 2
    timeout client 30m
    timeout connect 4s
    timeout server 30m
    timeout check 5s

listen orders
    bind 127.0.0.1:${this.balancerPort}
${checked}

backend twin
${checked}
`;
  }
}

function configOf({ directory }: LocalMember): string {
  return join(directory, "patroni.yml");
}
