/**
 * PostgreSQL without a manager: the floor's three servers, of which nobody promotes one. PostgreSQL mends a backend's crash itself,
 * and a unit with `Restart=on-failure` starts it at boot and after its postmaster's death.
 */
import { join } from "node:path";
import { postmasterPid } from "../bench-hosts.ts";
import { BareServers } from "./bare.ts";
import type { RivalOptions } from "./common-ground.ts";

/** systemd's default `RestartSec`. */
const RESTART_MS = 100;

export class UnmanagedServers extends BareServers {
  override readonly tuning = "unmanaged";
  override readonly settings =
    "ANY 1 of two standbys, restart_after_crash, wal_retrieve_retry_interval 100 ms";
  readonly #options: RivalOptions;

  constructor(options: RivalOptions) {
    super({ ...options, parameters: { ...options.parameters, restart_after_crash: "on" } });
    this.#options = options;
  }

  override async switchover(): Promise<void> {
    throw new Error("without a manager nobody switches over");
  }

  /** A unit sees its postmaster end, and nothing else. */
  override async react(): Promise<void> {
    await this.#options.clock.sleep(RESTART_MS);
    await Promise.all(this.servers.map((_, index) => this.restore(index)));
  }

  override async restore(index: number): Promise<void> {
    const server = this.servers[index];
    if (server === undefined || postmasterPid(server.dataDirectory) !== null) return;
    const host = this.hosts.host(index);
    // A unit ends the children of a dead postmaster, too.
    await this.hosts.killAll(host);
    const program = join(this.#options.binDirectory, "postgres");
    server.process = this.hosts.spawn(host, [program, "-D", server.dataDirectory], "postgres.log");
  }
}
