/** A cluster on Debian hosts: nothing but the package and one file on each. */
import { join } from "node:path";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import { ApiClient } from "../../../src/cli/client/client.ts";
import {
  createLedgerDatabase,
  type LedgerOptions,
  type LedgerServer,
} from "../../../src/postgres/ledger-writer.ts";
import { ClusterStory, LOGIN } from "../cluster-story.ts";
import { WAIT_MS_MAX } from "../limits.ts";
import { Haproxy } from "../status/haproxy.ts";
import type { DebianImage } from "./debian-base.ts";
import { type DebianHost, DebianHosts } from "./debian-hosts.ts";
import type { DebianPackage } from "./debian-packages.ts";

const LOG_LINES_SHOWN = 40;
export const CONFIGURATION = "/etc/guacamole/guacamole.toml";
/** As the manual has it. */
const DATA_DIRECTORY = "/var/lib/postgresql/15/orders";
const POSTGRES_PORT = 5432;
const API_PORT = 8008;
const POLL_MS = { min: 100, max: 1_000 };
/** About 70 commits a second, so that each step of a recipe happens under writes. The fault tests are the ones that race against commits. */
const WRITER_PAUSE_MS = 25;

export class DebianCluster extends ClusterStory {
  protected readonly all = new DebianHosts();
  /** Those of the members. */
  readonly hosts: DebianHost[];
  #haproxy: Haproxy | null = null;
  readonly dataDirectory: string;

  constructor(dataDirectory = DATA_DIRECTORY, size = 3, image: DebianImage = "bare") {
    super();
    this.hosts = Array.from({ length: size }, (_, at) => this.all.addMember(at + 1, image));
    this.dataDirectory = dataDirectory;
  }

  get directory(): string {
    return this.all.directory;
  }

  get haproxy(): Haproxy {
    if (this.#haproxy === null) throw new Error("HAProxy does not run yet");
    return this.#haproxy;
  }

  /** Many conditions here start a program on a host. A slow one is tried less often, so that the wait does not take a whole core. */
  override async until(what: string, condition: () => Promise<boolean>): Promise<void> {
    for (let waitedMs = 0; waitedMs < WAIT_MS_MAX;) {
      const beganMs = performance.now();
      if (await condition()) return;
      const pauseMs = Math.min(POLL_MS.max, POLL_MS.min + 3 * (performance.now() - beganMs));
      await Bun.sleep(pauseMs);
      waitedMs += pauseMs;
    }
    throw new Error(`waited in vain until ${what}`);
  }

  /** For a condition that also checks what must never happen meanwhile. It is tried often, whatever that costs. */
  watchUntil(what: string, condition: () => Promise<boolean>): Promise<void> {
    return super.until(what, condition);
  }

  override writeTo(servers: readonly LedgerServer[], how: Partial<LedgerOptions> = {}): Promise<void> {
    return super.writeTo(servers, { pauseMs: WRITER_PAUSE_MS, ...how });
  }

  /** For a cluster that is formed by commands. All else is the default. */
  configureDataDirectory(): void {
    for (const host of this.hosts)
      host.write(CONFIGURATION, `[postgres]\ndata-dir = "${this.dataDirectory}"\n`, 0o640);
  }

  /** From now on an application that knows all hosts writes. Its role and its database exist. */
  startWritingToHosts(): Promise<void> {
    return this.writeTo(
      this.hosts.map(({ name, address }) => ({ name, host: address, port: POSTGRES_PORT })),
    );
  }

  async install(host: DebianHost, { file }: DebianPackage): Promise<void> {
    await host.succeed("apt-get", "install", "--yes", host.receive(file));
  }

  /** From now on an application on another host writes through HAProxy. */
  async startWriting(): Promise<void> {
    const primary = await this.primary();
    const socketDirectory = primary.live("/run/postgresql");
    await createLedgerDatabase({ ...LOGIN, socketDirectory, port: POSTGRES_PORT });
    const haproxy = new Haproxy({
      directory: this.directory,
      servers: this.hosts.map(({ name, address }) => ({
        name,
        address,
        postgresPort: POSTGRES_PORT,
        apiPort: API_PORT,
      })),
      authority: await primary.succeed("guacamole", "certificates", "ca"),
    });
    this.#haproxy = haproxy;
    await this.until("HAProxy knows who the standbys are", async () => haproxy.knowsRoles);
    await this.writeTo([{ name: "haproxy", host: "127.0.0.1", port: haproxy.writePort }]);
  }

  async primary(): Promise<DebianHost> {
    const { reign } = await this.seen("there is a primary", (seen) => seen.reign !== null);
    const found = this.hosts.find(({ name }) => name === reign?.primary);
    if (found === undefined) throw new Error(`no host is called ${reign?.primary}`);
    return found;
  }

  async standbys(): Promise<readonly DebianHost[]> {
    const primary = await this.primary();
    return this.hosts.filter((host) => host !== primary);
  }

  /** The process id of PostgreSQL's first process, as its host has it. */
  async postmaster(host: DebianHost): Promise<string> {
    const [pid = ""] = (await host.succeed("cat", `${this.dataDirectory}/postmaster.pid`)).split("\n");
    await host.succeed("test", "-e", `/proc/${pid}/cwd`);
    return pid;
  }

  /** The member and its supervisor are of this release. */
  async untilOfRelease(host: DebianHost, { release }: DebianPackage): Promise<void> {
    await this.seen(`${host.name} and its supervisor are of ${release}`, ({ members }) => {
      const seen = members.find(({ name }) => name === host.name);
      return seen?.release === release && seen.supervisor?.release === release;
    });
  }

  async seenByAny(): Promise<ClusterDocument | null> {
    for (const host of this.hosts) {
      const seen = await this.seenBy(host);
      if (seen !== null && seen.raft.leader !== null) return seen;
    }
    return null;
  }

  protected override apiOf(name: string): ApiClient | undefined {
    const host = this.hosts.find((each) => each.name === name);
    return host === undefined ? undefined : apiOn(host);
  }

  async seenBy(host: DebianHost): Promise<ClusterDocument | null> {
    try {
      return await apiOn(host).get<ClusterDocument>("/v1/cluster", 2_000);
    } catch (error) {
      // Nobody is there (yet, or any more).
      if (error instanceof Error && error.name === "CliError") return null;
      throw error;
    }
  }

  protected async printLogs(part: string): Promise<void> {
    const logs = [
      `journalctl --no-pager --output=cat --lines=${LOG_LINES_SHOWN}`,
      `tail --lines=${LOG_LINES_SHOWN} ${this.dataDirectory}.guacamole/*.log`,
      "systemctl --no-pager --failed",
    ];
    for (const host of this.all.hosts) {
      const { stdout, stderr } = await host.run("sh", "-c", logs.join("; "));
      process.stdout.write(`\n'${part}' failed; what ${host.name} says:\n${stdout}${stderr}\n`);
    }
  }

  protected async removeCluster(): Promise<void> {
    this.#haproxy?.remove();
    await this.all.remove();
  }
}

function apiOn({ root }: DebianHost): ApiClient {
  const path = join(root, "var/lib/guacamole/api.sock");
  return new ApiClient({ token: null, targets: [{ kind: "unix", path }] });
}
