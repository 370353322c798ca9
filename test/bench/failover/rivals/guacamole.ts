/** What this repository builds: three members of the compiled binary. */

import { chownSync, copyFileSync, existsSync, mkdirSync, readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import type { OperationDocument } from "../../../../src/api/http/operation-document.ts";
import type { ConsumerDocument } from "../../../../src/api/replication/logical-documents.ts";
import type { ClusterDocument } from "../../../../src/api/status/cluster-documents.ts";
import { DEFAULT_POOLER } from "../../../../src/cluster/pooler/pooler-spec.ts";
import { DEFAULT_FAILOVER } from "../../../../src/cluster/spec/spec.ts";
import { LocalCluster } from "../../../../src/demo/local-cluster.ts";
import { versionOf } from "../../publish.ts";
import { AS_USER, BenchHosts, commandOf } from "../bench-hosts.ts";
import type { Mode, Rival, RivalServer, Tuning } from "../rival.ts";
import type { Scenario } from "../scenario.ts";
import type { RivalOptions } from "./common-ground.ts";

export interface GuacamoleOptions extends RivalOptions {
  readonly tuning: Tuning;
  readonly binary: string;
  readonly integer: (min: number, max: number) => number;
  /** Where the members' logs are copied to before they are removed. */
  readonly logsDirectory: string | null;
  /** Absent: the default. */
  readonly segmentMb?: number | undefined;
  /** Absent: the hosts have no poolers. */
  readonly pgbouncer?: string;
}

const SWITCHOVER_MS_MAX = 60_000;
/** The default `calmMs`, and a little for the clocks of two processes. */
const CALM_MS = DEFAULT_FAILOVER.calmMs + 500;
const WHOLE_MS_MAX = 60_000;
/** Of the blocks that a standby wants. The kernel may evict a few while it reads the others. */
const WARM_SHARE = 0.9;
/** Of a postmaster's end its supervisor tells, and a switchover is asked for: neither waits for a silence to last. */
const JUDGED_BY_SILENCE: ReadonlySet<Scenario> = new Set([
  "host-death",
  "partition",
  "deaf-primary",
  "frozen-postgres",
]);

export class GuacamoleServers implements Rival {
  readonly system = "guacamole";
  readonly tuning: Tuning;
  readonly mode: Mode;
  readonly version: string;
  readonly settings: string;
  readonly hosts: BenchHosts;
  readonly servers: readonly RivalServer[];
  readonly #cluster: LocalCluster;
  readonly #logsDirectory: string | null;
  readonly #parameters: RivalOptions["parameters"];
  readonly #segmentMb: number | undefined;
  #token = "";

  constructor({
    mode,
    tuning,
    binDirectory,
    binary,
    clock,
    enter,
    integer,
    logsDirectory,
    parameters,
    pgbouncer,
    segmentMb,
  }: GuacamoleOptions) {
    this.#parameters = parameters;
    this.#segmentMb = segmentMb;
    this.tuning = tuning;
    this.mode = mode;
    this.version = versionOf(binary);
    const durability =
      mode === "sync" ? "defaults (quorum, ANY 1)" : "defaults, with asynchronous replication";
    const more = tuning === "replicating" ? ", m3 cascades from m2, physical and logical slots" : "";
    this.settings = `${durability}${tuning === "lan" ? ", but `--timing lan`" : more}`;
    this.#logsDirectory = logsDirectory;
    this.hosts = new BenchHosts(3, clock, enter);
    this.#cluster = new LocalCluster({
      size: 3,
      command: [binary],
      binDirectory,
      environment: process.env,
      clock,
      randomInteger: integer,
      pgbouncer,
      prefix: "guacamole-bench-",
      // As the systemd unit has it: PostgreSQL's user, so that the supervisor may start a member again that hangs.
      hosts: this.hosts.hosts.map((host) => ({ ...host, enter: [...host.enter, ...AS_USER] })),
    });
    for (const { directory, dataDirectory } of this.#cluster.members) {
      const { uid, gid } = statSync(dirname(dataDirectory));
      chownSync(directory, uid, gid);
    }
    this.servers = this.#cluster.members.map((member) => ({
      name: member.name,
      host: member.host.address,
      port: member.postgresPort,
      dataDirectory: member.dataDirectory,
      socketDirectory: member.socketDirectory,
    }));
  }

  async bringUp(): Promise<void> {
    const { members } = this.#cluster;
    await Promise.all(members.map((member) => this.#cluster.start(member)));
    this.#token = await this.#cluster.form("bench");
    await this.#initialize();
    if (this.#member(0).poolerPort !== undefined)
      await this.#cluster.chooseTransactionPooling(this.#member(0));
    if (this.tuning === "lan") await members[0]?.api.patch("/v1/topology", { timing: { profile: "lan" } });
    if (this.mode === "async") {
      await members[0]?.api.patch<ClusterDocument>("/v1/topology", { durability: { mode: "async" } });
    }
    await this.#cluster.until("every member streams", WHOLE_MS_MAX, () => this.isSettled(null));
    if (Object.keys(this.#parameters).length > 0) await this.#restartWith(this.#parameters);
    if (this.tuning === "replicating") await this.#replicate();
  }

  async #initialize(): Promise<void> {
    if (this.#segmentMb === undefined) return this.#cluster.initialize();
    const body = { primary: "m1", walSegmentMb: this.#segmentMb };
    await this.#cluster.member("m1").api.post("/v1/cluster/initialize", body);
    await this.#cluster.until("PostgreSQL is initialised", WHOLE_MS_MAX, () => this.isSettled(null));
  }

  async #restartWith(parameters: RivalOptions["parameters"]): Promise<void> {
    const api = this.#cluster.member("m1").api;
    await api.patch("/v1/parameters", { cluster: parameters });
    await api.post("/v1/restart", {});
    await this.#cluster.until("PostgreSQL was restarted everywhere", WHOLE_MS_MAX, async () => {
      const seen = await this.#cluster.statusFromAnyMember();
      return seen !== null && seen.runningOperations.length === 0 && (await this.isSettled(null));
    });
  }

  async #replicate(): Promise<void> {
    const api = this.#cluster.member("m1").api;
    await api.put("/v1/replication/slots/backup", {});
    await this.#restartWith({ wal_level: "logical" });
    await api.patch("/v1/topology", { upstreams: { m3: "m2" }, memberSlots: true });
    await api.put("/v1/replication/consumers/postgres/warehouse", {});
    await this.#cluster.until("standbys stream through their slots", WHOLE_MS_MAX, async () => {
      const consumers = await api.get<ConsumerDocument[]>("/v1/replication/consumers");
      return consumers.some(({ members }) => members.length > 0) && (await this.isSettled(null));
    });
  }

  /** What a client of a member's API needs: where it listens, a token for everything, and whose certificates to believe. */
  access(name: string): { readonly origin: string; readonly token: string; readonly caPem: string } {
    const { host, apiPort, directory } = this.#cluster.member(name);
    const caPem = readFileSync(join(directory, "member", "tls", "ca.crt"), "utf8");
    return { origin: `https://${host.address}:${apiPort}`, token: this.#token, caPem };
  }

  /** With it a command finds the first member. */
  get configPath(): string {
    return this.#member(0).configPath;
  }

  /** Where clients reach each host's pooler. */
  get poolers(): readonly RivalServer[] {
    return this.servers.map((server, index) => ({ ...server, port: this.#member(index).poolerPort ?? 0 }));
  }

  /** Returns the poolers to the mode of a new cluster. */
  async useDefaultPoolMode(): Promise<void> {
    await this.#member(0).api.patch("/v1/pooler", { mode: DEFAULT_POOLER.mode });
  }

  /** Whether the poolers are to reset a server connection after each transaction. */
  async setPoolerReset(reset: boolean, keepPrepared: boolean): Promise<void> {
    await this.#member(0).api.patch("/v1/pooler", { reset, keepPrepared });
  }

  async setWarmStandbys(warmStandbys: boolean): Promise<void> {
    await this.#member(0).api.patch("/v1/topology", { warmStandbys });
  }

  /** Whether both standbys have read a list of hot blocks that was made since this time. */
  async areWarm(sinceWallMs: number): Promise<boolean> {
    const warm = (await this.#cluster.statusFromAnyMember())?.members.filter(
      ({ cache }) =>
        cache !== undefined &&
        Date.parse(cache.listedAt) >= sinceWallMs &&
        cache.cachedBytes >= WARM_SHARE * cache.wantedBytes,
    );
    return warm?.length === this.servers.length - 1;
  }

  /** Who is primary and who leads, by name. */
  async leaders(): Promise<{ readonly primary: string; readonly leader: string }> {
    const seen = await this.#cluster.statusFromAnyMember();
    if (seen?.reign == null || seen.raft.leader === null)
      throw new Error("the cluster has no primary, or no leader");
    return { primary: seen.reign.primary, leader: seen.raft.leader };
  }

  async failoverCount(): Promise<number> {
    const seen = await this.#cluster.statusFromAnyMember();
    if (seen === null) throw new Error("the cluster has no leader");
    return seen.failoverCount;
  }

  agents(index: number): readonly number[] {
    const { configPath } = this.#member(index);
    // Whoever started it: it may be the supervisor that did.
    return this.hosts.pids(this.hosts.host(index)).filter((pid) => commandOf(pid).includes(configPath));
  }

  async switchover(): Promise<void> {
    const seen = await this.#cluster.statusFromAnyMember();
    if (seen?.reign == null) throw new Error("the cluster has no primary");
    const primary = this.#cluster.member(seen.reign.primary);
    await primary.api.post<OperationDocument>("/v1/switchover", {});
    await this.#cluster.until("the switchover is over", SWITCHOVER_MS_MAX, async () => {
      const now = await this.#cluster.statusFromAnyMember();
      return now !== null && now.switchover === null && now.runningOperations.length === 0;
    });
  }

  async react(): Promise<void> {
    // It has eyes of its own.
  }

  async restore(index: number): Promise<void> {
    if (this.agents(index).length === 0) await this.#cluster.start(this.#member(index));
  }

  /** Within `calmMs` of a failover silence must last twice as long, on purpose: what is measured is a failure by itself. */
  async isSettled(next: Scenario | null): Promise<boolean> {
    const seen = await this.#cluster.statusFromAnyMember();
    if (seen?.reign == null) return false;
    const isCalm = seen.failoverCount === 0 || Date.now() - Date.parse(seen.reign.since) > CALM_MS;
    return (
      (isCalm || next === null || !JUDGED_BY_SILENCE.has(next)) &&
      seen.isWritable === true &&
      seen.switchover === null &&
      seen.runningOperations.length === 0 &&
      seen.members.every(({ role, state }) => role === "primary" || state === "streaming")
    );
  }

  async remove(): Promise<void> {
    this.#keepLogs();
    await this.hosts.remove();
    await this.#cluster.remove();
  }

  #keepLogs(): void {
    if (this.#logsDirectory === null) return;
    mkdirSync(this.#logsDirectory, { recursive: true });
    for (const { name, directory, logPath, dataDirectory } of this.#cluster.members) {
      // One that fell down is followed by another.
      const began = statSync(directory).ino;
      const segments = this.#segmentMb === undefined ? "" : `-${this.#segmentMb}mb`;
      const copy = join(this.#logsDirectory, `${this.tuning}${segments}-${this.mode}-${began}-${name}`);
      if (existsSync(logPath)) copyFileSync(logPath, `${copy}.log`);
      for (const log of ["postgresql.log", "supervisor.log"]) {
        const path = `${dataDirectory}.guacamole/${log}`;
        if (existsSync(path)) copyFileSync(path, `${copy}.${log}`);
      }
    }
  }

  #member(index: number) {
    const found = this.#cluster.members[index];
    if (found === undefined) throw new Error(`there is no member ${index}`);
    return found;
  }
}
