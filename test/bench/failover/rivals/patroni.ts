/** Patroni with etcd beside it on the same three hosts, of whichever installation. */
import { cpSync, existsSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../../../../src/base/clock.ts";
import { type BenchHost, BenchHosts } from "../bench-hosts.ts";
import type { Mode, PeerTuning, Rival, RivalServer } from "../rival.ts";
import { PORT, type RivalOptions, serversOn, TRUST_RULES } from "./common-ground.ts";
import { type PatroniInstallation, patroniInstallations } from "./patroni-installations.ts";

interface Timing {
  readonly patroni: Readonly<Record<string, number> & { loop_wait: number }>;
  readonly etcd: readonly string[];
  readonly postgres: Readonly<Record<string, string>>;
  readonly text: string;
}

const TIMINGS: Readonly<Record<PeerTuning, Timing>> = {
  default: {
    patroni: { ttl: 30, loop_wait: 10, retry_timeout: 10 },
    etcd: [],
    postgres: {},
    text: "ttl 30, loop_wait 10, retry_timeout 10, primary_start_timeout 300, etcd 100/1000 ms",
  },
  tight: {
    patroni: { ttl: 20, loop_wait: 1, retry_timeout: 3, primary_start_timeout: 0 },
    etcd: ["--heartbeat-interval=50", "--election-timeout=500"],
    postgres: { wal_retrieve_retry_interval: "100ms" },
    text: "ttl 20, loop_wait 1, retry_timeout 3, primary_start_timeout 0, etcd 50/500 ms, wal_retrieve_retry_interval 100 ms",
  },
};

export const API_PORT = 8008;
const ETCD_PORT = 2379;
const ETCD_PEER_PORT = 2380;
const ANSWER_MS_MAX = 2_000;
const SWITCHOVER_MS_MAX = 90_000;
const WAIT_MS_MAX = 120_000;
const POLL_MS = 100;

interface Programs {
  readonly etcd: Bun.Subprocess;
  readonly patroni: Bun.Subprocess;
}

interface ClusterAnswer {
  readonly members: readonly { readonly name: string; readonly role: string; readonly state: string }[];
}

export class PatroniServers implements Rival {
  readonly system = "patroni";
  readonly tuning: PeerTuning;
  readonly mode: Mode;
  readonly version: string;
  readonly settings: string;
  readonly loopMs: number;
  readonly hosts: BenchHosts;
  readonly servers: readonly RivalServer[];
  readonly #installation: PatroniInstallation;
  readonly #isStrict: boolean;
  readonly #binDirectory: string;
  readonly #parameters: RivalOptions["parameters"];
  readonly #logsDirectory: string | null;
  readonly #clock: Clock;
  readonly #running = new Map<number, Programs>();

  /** Of the first installation. Null: there is none. */
  static find(tuning: PeerTuning, options: RivalOptions): PatroniServers | null {
    const [installation] = patroniInstallations(options.postgresVersion);
    return installation === undefined ? null : new PatroniServers(tuning, options, installation);
  }

  constructor(tuning: PeerTuning, options: RivalOptions, installation: PatroniInstallation) {
    const { mode, isStrict = false, binDirectory, parameters, clock } = options;
    this.#installation = installation;
    this.#isStrict = isStrict;
    this.#parameters = parameters;
    this.tuning = tuning;
    this.mode = mode;
    this.version = installation.version;
    this.settings = [
      TIMINGS[tuning].text,
      ...(mode === "sync" ? [`synchronous_mode ${synchronousMode(installation)}`] : []),
      ...(isStrict ? ["synchronous_mode_strict"] : []),
    ].join(", ");
    this.loopMs = 1_000 * TIMINGS[tuning].patroni.loop_wait;
    this.#binDirectory = binDirectory;
    this.#logsDirectory = options.logsDirectory ?? null;
    this.#clock = clock;
    this.hosts = new BenchHosts(3, clock, options.enter);
    this.servers = serversOn(this.hosts);
  }

  async bringUp(): Promise<void> {
    for (const [index, server] of this.servers.entries()) {
      const file = join(this.hosts.host(index).directory, "patroni.yml");
      // JSON is YAML, too.
      writeFileSync(file, JSON.stringify(this.#configuration(server), null, 2));
    }
    await Promise.all(this.servers.map((_, index) => this.restore(index)));
    await this.#until("the cluster runs", () => this.isSettled());
  }

  agents(index: number): readonly number[] {
    const pid = this.#running.get(index)?.patroni.pid;
    return pid === undefined ? [] : [pid];
  }

  /** Where the API of the one that leads listens, without a slash at its end. */
  async leaderOrigin(): Promise<string> {
    const leader = (await this.#cluster())?.members.find(({ role }) => role === "leader");
    if (leader === undefined) throw new Error("Patroni names no leader");
    return this.#url(leader.name, "");
  }

  async switchover(): Promise<void> {
    const leader = (await this.#cluster())?.members.find(({ role }) => role === "leader");
    if (leader === undefined) throw new Error("Patroni names no leader");
    const answer = await fetch(this.#url(leader.name, "/switchover"), {
      method: "POST",
      body: JSON.stringify({ leader: leader.name }),
      signal: AbortSignal.timeout(SWITCHOVER_MS_MAX),
    });
    if (!answer.ok) throw new Error(`Patroni refuses the switchover: ${await answer.text()}`);
  }

  async react(): Promise<void> {
    // It has eyes of its own.
  }

  async restore(index: number): Promise<void> {
    const host = this.hosts.host(index);
    const { etcd, patroni } = this.#running.get(index) ?? { etcd: null, patroni: null };
    this.#running.set(index, {
      etcd: isRunning(etcd) ? etcd : this.#startEtcd(index, host),
      patroni: isRunning(patroni)
        ? patroni
        : this.hosts.spawn(
            host,
            [...this.#installation.patroni, join(host.directory, "patroni.yml")],
            "patroni.log",
          ),
    });
  }

  async isSettled(): Promise<boolean> {
    const members = (await this.#cluster())?.members ?? [];
    const leaders = members.filter(({ role }) => role === "leader");
    const synchronous = members.filter(({ role }) => role === "sync_standby" || role === "quorum_standby");
    return (
      members.length === this.servers.length &&
      members.every(({ state }) => state === "running" || state === "streaming") &&
      leaders.length === 1 &&
      (this.mode === "async" || synchronous.length > 0) &&
      (!this.#isStrict || (await this.#isStrictInForce(synchronous.length)))
    );
  }

  /** Patroni's own configuration has the strict mode, and a quorum has both standbys, which Patroni adds some loops after they stream. */
  async #isStrictInForce(synchronous: number): Promise<boolean> {
    const config = await this.#get<{ readonly synchronous_mode_strict?: boolean }>("/config");
    const wanted = synchronousMode(this.#installation) === "quorum" ? this.servers.length - 1 : 1;
    return config?.synchronous_mode_strict === true && synchronous === wanted;
  }

  async remove(): Promise<void> {
    for (const [index, { name }] of this.servers.entries()) {
      const log = join(this.hosts.host(index).directory, "patroni.log");
      if (this.#logsDirectory !== null && existsSync(log))
        cpSync(log, join(this.#logsDirectory, `patroni-${this.tuning}-${statSync(log).ino}-${name}.log`));
    }
    await this.hosts.remove();
  }

  #startEtcd(index: number, host: BenchHost) {
    const peers = this.servers.map((each) => `${each.name}=http://${each.host}:${ETCD_PEER_PORT}`).join(",");
    const own = `http://${host.address}`;
    const flags: Readonly<Record<string, string>> = {
      name: this.servers[index]?.name ?? "",
      "data-dir": join(host.directory, "etcd"),
      "listen-client-urls": `${own}:${ETCD_PORT}`,
      "advertise-client-urls": `${own}:${ETCD_PORT}`,
      "listen-peer-urls": `${own}:${ETCD_PEER_PORT}`,
      "initial-advertise-peer-urls": `${own}:${ETCD_PEER_PORT}`,
      "initial-cluster": peers,
      "initial-cluster-state": "new",
    };
    const argv = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
    return this.hosts.spawn(
      host,
      [this.#installation.etcd, ...argv, ...TIMINGS[this.tuning].etcd],
      "etcd.log",
    );
  }

  #configuration({ name, host, dataDirectory, socketDirectory }: RivalServer): unknown {
    const timing = TIMINGS[this.tuning];
    return {
      scope: "bench",
      name,
      restapi: { listen: `${host}:${API_PORT}`, connect_address: `${host}:${API_PORT}` },
      etcd3: { hosts: this.servers.map((each) => `${each.host}:${ETCD_PORT}`) },
      bootstrap: {
        dcs: {
          ...timing.patroni,
          synchronous_mode: this.mode === "sync" ? synchronousMode(this.#installation) : false,
          synchronous_mode_strict: this.#isStrict,
          postgresql: {
            use_pg_rewind: true,
            use_slots: true,
            parameters: { ...timing.postgres, ...this.#parameters },
          },
        },
        initdb: ["data-checksums", { encoding: "UTF8" }, { locale: "C" }],
      },
      postgresql: {
        listen: `${host}:${PORT}`,
        connect_address: `${host}:${PORT}`,
        data_dir: dataDirectory,
        bin_dir: this.#binDirectory,
        pgpass: join(socketDirectory, "pgpass"),
        authentication: {
          superuser: { username: "postgres", password: "bench" },
          replication: { username: "replicator", password: "bench" },
          rewind: { username: "rewinder", password: "bench" },
        },
        parameters: { unix_socket_directories: socketDirectory },
        pg_hba: TRUST_RULES,
      },
    };
  }

  #cluster(): Promise<ClusterAnswer | null> {
    return this.#get("/cluster");
  }

  /** As the first that answers tells it; null: nobody does. */
  async #get<Answer>(path: string): Promise<Answer | null> {
    for (const { name } of this.servers) {
      try {
        const signal = AbortSignal.timeout(ANSWER_MS_MAX);
        const answer = await fetch(this.#url(name, path), { signal });
        if (answer.ok) return (await answer.json()) as Answer;
      } catch {
        // It is not there (yet, or any more): the next one is asked.
      }
    }
    return null;
  }

  #url(name: string, path: string): string {
    const host = this.servers.find((each) => each.name === name)?.host ?? "";
    return `http://${host}:${API_PORT}${path}`;
  }

  async #until(what: string, condition: () => Promise<boolean>): Promise<void> {
    const untilMs = this.#clock.nowMs() + WAIT_MS_MAX;
    while (!(await condition())) {
      if (this.#clock.nowMs() > untilMs) throw new Error(`Patroni: waited in vain until ${what}`);
      await this.#clock.sleep(POLL_MS);
    }
  }
}

/** Any one standby may acknowledge, as with the others, where Patroni knows that (from 4.0 on). */
function synchronousMode({ major }: PatroniInstallation): "quorum" | "on" {
  return major >= 4 ? "quorum" : "on";
}

function isRunning(child: Bun.Subprocess | null): child is Bun.Subprocess {
  return child !== null && child.exitCode === null && child.signalCode === null;
}
