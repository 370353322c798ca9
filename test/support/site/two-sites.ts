/** Two linked clusters on this machine, with equal member names. Each member has a host of its own, so that the sites can be cut apart. */
import { statSync } from "node:fs";
import type { OperationDocument } from "../../../src/api/http/operation-document.ts";
import type { ClusterDocument } from "../../../src/api/status/cluster-documents.ts";
import { defined } from "../../../src/base/assert.ts";
import type { Clock } from "../../../src/base/clock.ts";
import { Client } from "../../../src/cli/client/typed-client.ts";
import {
  isWritableAndAllStreaming,
  type LocalCluster,
  type LocalMember,
  type MemberHost,
} from "../../../src/demo/local-cluster.ts";
import {
  createLedgerDatabase,
  type LedgerServer,
  LedgerWriter,
} from "../../../src/postgres/ledger-writer.ts";
import { ClusterLife, makeCluster, socketOf } from "../cluster-life.ts";
import { ClusterStory, LOGIN } from "../cluster-story.ts";
import { NamespaceNetwork } from "../hosts/network-namespaces.ts";
import { realClock } from "../postgres/postgres-clock.ts";
import { type Run, runBinary } from "../tested-binary.ts";

/** One of the two clusters. */
export class Site extends ClusterLife {
  readonly name: string;

  constructor(name: string, cluster: LocalCluster) {
    super(cluster);
    this.name = name;
  }

  get servers(): readonly LedgerServer[] {
    return this.cluster.members.map(({ name, host, postgresPort: port }) => ({
      name: `${this.name}/${name}`,
      host: host.address,
      port,
    }));
  }

  /** A member whose process runs. */
  get anyMember(): LocalMember {
    return defined(
      this.cluster.members.find(({ process }) => process !== null),
      "a member of the site runs",
    );
  }

  get client(): Client {
    return new Client(this.anyMember.api, () => crypto.randomUUID());
  }

  /** The command line on any of its hosts. */
  run(...args: readonly string[]): Promise<Run> {
    return this.ask(this.anyMember, ...args);
  }

  /** The same, where it must succeed. @returns what it printed. */
  override async command(...args: readonly string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await this.run(...args);
    if (exitCode !== 0)
      throw new Error(`'guacamole ${args.join(" ")}' on ${this.name} ended with ${exitCode}: ${stderr}`);
    return stdout;
  }

  /** Its Raft leader, or the member that writes or streams from the other site. */
  async memberAs(role: "leader" | "source"): Promise<LocalMember> {
    const nameIn = ({ raft, reign, site }: ClusterDocument) =>
      role === "leader" ? raft.leader : (reign?.primary ?? site?.head);
    return this.cluster.member(
      nameIn(await this.seen(`${this.name} has a ${role}`, (seen) => nameIn(seen) != null)) ?? "",
    );
  }

  /** A new copy is another directory. */
  get dataIds(): readonly number[] {
    return this.cluster.members.map(({ dataDirectory }) => statSync(dataDirectory).ino);
  }

  override printLogs(part: string): Promise<void> {
    return super.printLogs(part);
  }
}

/** A writer that waits for a primary asks a few hundred times a second otherwise. */
const SLOW_CLOCK: Clock = {
  nowMs: () => realClock.nowMs(),
  wallMs: () => realClock.wallMs(),
  sleep: (ms, signal) => realClock.sleep(Math.max(ms, 100), signal),
};

export class TwoSites extends ClusterStory {
  readonly network: NamespaceNetwork;
  /** It has made the link. */
  readonly first: Site;
  readonly second: Site;
  /** Each knows only its own site. If both sites ever write at once, one of them loses rows. */
  readonly #locals = new Map<Site, LedgerWriter>();

  constructor(size: number, make = (hosts: readonly MemberHost[]) => makeCluster(size, undefined, hosts)) {
    super();
    this.network = new NamespaceNetwork(2 * size);
    this.first = new Site("east", make(this.network.hosts.slice(0, size)));
    this.second = new Site("west", make(this.network.hosts.slice(size)));
  }

  get sites(): readonly Site[] {
    return [this.first, this.second];
  }

  otherThan(site: Site): Site {
    return site === this.first ? this.second : this.first;
  }

  /** The first site has a primary, and the second is formed. */
  async bringUp(): Promise<void> {
    await Promise.all([this.first.bringUp(this.first.name), this.second.form(this.second.name)]);
  }

  /** The arguments of the command that `site link` prints. @param binary an old release, if the first site runs one. */
  async invitation(binary?: string): Promise<readonly string[]> {
    const printed =
      binary === undefined
        ? await this.first.command("site", "link")
        : (await runBinary(binary, "site", "link", "--socket", socketOf(this.first.anyMember))).stdout;
    const [, token = "", address = ""] =
      /GUACAMOLE_LINK_TOKEN=(\S+) guacamole site follow (\S+)/.exec(printed) ?? [];
    return ["site", "follow", address, "--link-token", token];
  }

  /** From now on rows are written to whichever site takes them. */
  async startWriting(): Promise<void> {
    const writer = await this.untilSettled();
    const primary = await writer.primary();
    const place = { socketDirectory: primary.socketDirectory, port: primary.postgresPort };
    await createLedgerDatabase({ ...LOGIN, ...place });
    for (const site of this.sites) {
      const login = { ...LOGIN, username: site.name, database: site.name };
      await createLedgerDatabase({ ...login, ...place });
      await writer.sql(
        primary,
        `set role ${site.name}; create table ledger (row bigint primary key)`,
        site.name,
      );
      const local = new LedgerWriter({
        ...login,
        servers: site.servers,
        writers: 1,
        pauseMs: 1,
        clock: SLOW_CLOCK,
      });
      this.#locals.set(site, local);
      local.start();
    }
    await this.writeTo(this.sites.flatMap(({ servers }) => servers));
  }

  /** How many rows this site has acknowledged to the writer that knows no other. */
  writtenOn(site: Site): number {
    return this.#locals.get(site)?.acknowledged.length ?? 0;
  }

  /** Those of them that the writing site lacks. */
  async lostOf(site: Site, writer: Site): Promise<readonly number[]> {
    const acknowledged = (this.#locals.get(site)?.acknowledged ?? []).map(({ row }) => row);
    const stored = new Set(
      (await writer.sql(await writer.primary(), "select row from ledger", site.name)).split("\n"),
    );
    return acknowledged.filter((row) => !stored.has(String(row)));
  }

  /** One site writes, every other server of both streams its timeline, and no operation runs. @returns that site. */
  async untilSettled(): Promise<Site> {
    let writer = this.first;
    await this.until("one site writes, and all else follows", async () => {
      const [one, other] = await Promise.all(this.sites.map((site) => site.seenByAny()));
      if (one == null || other == null) return false;
      writer = one.isWritable ? this.first : this.second;
      const [writing, following] = one.isWritable ? [one, other] : [other, one];
      const timeline = writing.members.find(({ role }) => role === "primary")?.timeline;
      const isFed = following.members.every(
        (member) => member.state === "streaming" && member.timeline === timeline,
      );
      if (!isWritableAndAllStreaming(writing) || following.site?.role !== "standby" || !isFed) return false;
      const operations = await Promise.all(this.sites.map(({ client }) => client.get("/v1/operations")));
      return !operations.flat().some(({ status }) => status === "running");
    });
    return writer;
  }

  /** Returns as soon as the primary is told to stop. */
  beginHandover(from: Site): Promise<OperationDocument> {
    return from.client.post("/v1/site/handover", { body: {}, deadlineMs: 60_000 });
  }

  /** Nothing passes between the sites, until `network.mend()`. */
  cutApart(): void {
    const { hosts } = this.network;
    const size = this.first.cluster.members.length;
    for (const one of hosts.slice(0, size))
      for (const other of hosts.slice(size)) this.network.cutBothWays(one, other);
  }

  async seenByAny(): Promise<ClusterDocument | null> {
    const seen = await Promise.all(this.sites.map((site) => site.seenByAny()));
    return seen.find((each) => each?.isWritable) ?? seen[0] ?? null;
  }

  protected async printLogs(part: string): Promise<void> {
    for (const site of this.sites) await site.printLogs(part);
  }

  protected async removeCluster(): Promise<void> {
    for (const local of this.#locals.values()) {
      await local.stop();
      await local.close();
    }
    for (const site of this.sites) await site.remove();
    this.network.remove();
  }
}
