/** A cluster with pgbench's tables, and pgbench as its client. */
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { makeLedger, until } from "../failover/arena.ts";
import { commandOf } from "../failover/bench-hosts.ts";
import type { Rival, RivalServer } from "../failover/rival.ts";
import { Servers } from "../failover/servers.ts";
import { ask, BENCH_USER } from "../failover/writers.ts";
import { sum } from "../measured.ts";
import { ofLiving, processorSeconds } from "../resources.ts";
import type { Stage } from "../stage.ts";

export interface LoadEffort {
  readonly rounds: number;
  readonly seconds: number;
  readonly scale: number;
}

/** Fewer than a pool has connections. */
export const CLIENTS = 8;
export const CLIENT_OPTIONS = [`--client=${CLIENTS}`, "--jobs=2"];

/** A backend ends a moment after its client, and its time is then its postmaster's. */
const REAPED_MS = 50;
const HAVE_CAUGHT_UP =
  "select bool_and(pg_current_wal_lsn() - replay_lsn < 1048576) from pg_stat_replication";

export class Loaded {
  readonly rival: Rival;
  readonly password = randomBytes(18).toString("hex");
  readonly #stage: Stage;
  readonly #servers: Servers;

  /** The stage's clean-ups remove the rival. */
  constructor(rival: Rival, stage: Stage) {
    this.rival = rival;
    this.#stage = stage;
    this.#servers = new Servers(rival.servers, this.password, stage.common.clock);
    stage.cleanUps.add(
      () => rival.remove(),
      () => this.#servers.close(),
    );
  }

  /** From nothing to full tables. @throws if a server runs without one of `parameters`. */
  async fill(scale: number, parameters: Readonly<Record<string, string>>): Promise<void> {
    await this.rival.bringUp();
    await makeLedger(this.rival.servers, this.password);
    await this.settle();
    // Before the tables, for whose WAL guacamole raises `wal_keep_size` for a while.
    for (const server of this.rival.servers) {
      for (const [name, wanted] of Object.entries(parameters)) {
        const found = await ask(server, `select current_setting('${name}')`);
        if (found !== wanted) throw new Error(`${server.name} has ${name} = ${found}, not ${wanted}`);
      }
    }
    await this.run(await this.settle(), ["--initialize", "--quiet", `--scale=${scale}`]);
    await ask(await this.settle(), "checkpoint");
  }

  areWhole(): Promise<boolean> {
    return this.#servers.areWhole(this.rival.mode);
  }

  /** Waits until the manager is at rest and both standbys have caught up. @returns the primary. */
  async settle(): Promise<RivalServer> {
    const { rival } = this;
    const { clock } = this.#stage.common;
    await until(
      clock,
      `three of ${rival.system} stream`,
      async () => (await this.areWhole()) && rival.isSettled(null),
    );
    const primary = rival.servers[(await this.#servers.primary()) ?? -1];
    if (primary === undefined) throw new Error(`no server of ${rival.system} takes writes`);
    await until(
      clock,
      `the standbys of ${rival.system} catch up`,
      async () => (await ask(primary, HAVE_CAUGHT_UP)) === true,
    );
    return primary;
  }

  /** Processor seconds so far on all hosts: of PostgreSQL and PgBouncer, and of everything else. */
  async spent(): Promise<{ readonly serving: number; readonly managing: number }> {
    const { hosts } = this.rival;
    for (;;) {
      const servers = hosts.hosts.flatMap((host) => hosts.postgresPids(host));
      const others = hosts.hosts.flatMap((host) => hosts.managerPids(host));
      const poolers = others.filter((pid) => commandOf(pid).some((word) => word.endsWith("pgbouncer.ini")));
      await this.#stage.common.clock.sleep(REAPED_MS);
      const serving = ofLiving([...servers, ...poolers], processorSeconds);
      const managers = others.filter((pid) => !poolers.includes(pid));
      if (serving.length === servers.length + poolers.length)
        return { serving: sum(serving), managing: sum(ofLiving(managers, processorSeconds)) };
    }
  }

  /** With several servers, libpq tries one after the other until one takes writes. */
  start(servers: readonly RivalServer[], options: readonly string[]) {
    return Bun.spawn([join(this.#stage.common.binDirectory, "pgbench"), ...options], {
      stdio: ["ignore", "pipe", "pipe"],
      // Linux may share the processor out by session, and the managers are in this process's.
      detached: true,
      env: {
        LC_ALL: "C",
        PGHOST: servers.map(({ host }) => host).join(","),
        PGPORT: servers.map(({ port }) => port).join(","),
        PGUSER: BENCH_USER,
        PGPASSWORD: this.password,
        PGDATABASE: BENCH_USER,
        PGSSLMODE: "require",
        PGCONNECT_TIMEOUT: "2",
        PGTARGETSESSIONATTRS: servers.length > 1 ? "read-write" : "any",
      },
    });
  }

  /** @returns what pgbench printed. @throws if a client failed. */
  async run(server: RivalServer, options: readonly string[]): Promise<string> {
    const child = this.start([server], options);
    const [printed, complaint] = await Promise.all([
      new Response(child.stdout).text(),
      new Response(child.stderr).text(),
    ]);
    if ((await child.exited) !== 0) throw new Error(`pgbench failed with ${this.rival.system}: ${complaint}`);
    return printed;
  }
}
