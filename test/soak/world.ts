/** The hosts of one cluster, its application, and the books of what is true of it. Nothing here is taken from guacamole's word. */
import { chmodSync, copyFileSync, existsSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import type { ClusterDocument } from "../../src/api/status/cluster-documents.ts";
import { defined } from "../../src/base/assert.ts";
import { ApiClient } from "../../src/cli/client/client.ts";
import { postgresUser } from "../../src/demo/postgres-user.ts";
import { reachableBinDirectory, reachablePgBouncer } from "../../src/demo/reachable.ts";
import { NamespaceNetwork } from "../support/hosts/network-namespaces.ts";
import { freezeRefusal } from "../support/hosts/small-disk.ts";
import { CompanyCa } from "../support/identity/company-ca.ts";
import { WebhookReceiver } from "../support/monitoring/webhook-receiver.ts";
import { pgBouncerProgram } from "../support/pooler/pgbouncer.ts";
import { allMajors, postgresMajors } from "../support/postgres/postgres-majors.ts";
import { releasedBinary } from "../support/releases/released-binary.ts";
import { isEnclosed } from "../support/runner/enclosure.ts";
import { testedBinary } from "../support/tested-binary.ts";
import { DISKS, Host, runHere } from "./host.ts";
import type { Answer } from "./operator.ts";
import { formerRelease, hasPoolers, type Shape } from "./shape.ts";
import { Finding } from "./subject.ts";
import { Writers } from "./writers.ts";

/** How long anything may take once nothing is in its way. Only what is stuck reaches it. */
export const PATIENCE_MS = 180_000;
/** Of the storage for backups and WAL. It takes only the memory that is used. */
export const STORAGE_BYTES = 8 * 2 ** 30;
const LOOK_MS = 700;
const TELL_MS = 20_000;
const NAMES = ["m1", "m2", "m3", "m4", "m5", "outside", "s1", "s2", "control"];

/** A restore, or a new cluster from a backup, that may have replaced the data. */
export interface SetBack {
  readonly toMs: number;
  readonly beganMs: number;
  /** Null: the command did not say that it was done. */
  readonly doneMs: number | null;
}

export class World {
  readonly shape: Shape;
  readonly directory: string;
  readonly shared: string;
  /** Of the major that the cluster runs. */
  binDirectory: string;
  /** Hosts have that major too, for an upgrade. */
  readonly newestBinDirectory: string;
  /** Null: the cluster has no poolers. */
  readonly pgbouncer: string | null;
  /** Null: PostgreSQL shows the cluster's certificates. */
  readonly companyCa: CompanyCa | null;
  /** Null: hosts name no receiver of notifications. */
  readonly receiver: WebhookReceiver | null;
  readonly network = new NamespaceNetwork(NAMES.length);
  readonly hosts: readonly Host[];
  readonly writers: Writers;
  readonly say: (text: string) => void;
  /** Hosts that belong to the cluster. */
  readonly members = new Set<Host>();
  readonly witnesses = new Set<Host>();
  /** Hosts from whose files `[pooler]` was removed. */
  readonly unpooled = new Set<Host>();
  /** Standbys that were told to replay late, or may have been. */
  readonly delayed = new Set<Host>();
  /** Warnings of `status` that the operator has asked for. */
  readonly expectedWarnings = new Set<string>();
  /** Of the present round. The ledger's judge takes it back if the restore has not happened. */
  setBack: SetBack | null = null;
  /** Of the present round: the history of an `async` cluster says that a failover may have lost commits, or rows were given up. */
  isLossTold = false;
  /** Rows that the first site has acknowledged, and that an operator has given up by promoting the second. */
  readonly givenUp = new Set<number>();
  /** `--stale-reads refuse` was asked for, which gives the primary a lease, and is not known to be taken back. */
  mayRefuseStaleReads = false;
  /** The program that members have, and new hosts get. */
  binary: string;
  /** Of every command in the present round. */
  answers: Answer[] = [];
  /** Of the present round: sessions of applications that a server has ended. Null: a cause on any host may end it. */
  ended: { readonly host: Host | null; readonly what: string }[] = [];
  /** Once it is, nobody waits for anything any more. */
  isOver = false;

  constructor(shape: Shape, say: (text: string) => void) {
    const installed = postgresMajors().find(({ major }) => String(major) === shape.major);
    if (installed === undefined) throw new Error(`PostgreSQL ${shape.major} is not installed`);
    this.shape = shape;
    this.say = say;
    this.directory = mkdtempSync(join(tmpdir(), "guacamole-soak-"));
    chmodSync(this.directory, 0o755);
    this.shared = join(this.directory, "shared");
    mkdirSync(this.shared);
    runHere("mount", "-n", "-t", "tmpfs", "-o", `mode=755,size=${STORAGE_BYTES}`, "storage", this.shared);
    for (const each of ["base", "wal", "repository"]) mkdirSync(join(this.shared, each));
    runHere("chown", "-R", "postgres:", this.shared);
    this.binDirectory = reachableBinDirectory(postgresUser(), installed.binDirectory, this.directory);
    const newest = allMajors().at(-1) ?? installed;
    const place = join(this.directory, "newest");
    mkdirSync(place);
    this.newestBinDirectory = reachableBinDirectory(postgresUser(), newest.binDirectory, place);
    this.pgbouncer = hasPoolers(shape)
      ? reachablePgBouncer(postgresUser(), pgBouncerProgram(), this.directory)
      : null;
    this.companyCa =
      shape["own-certificates"] === "yes" ? new CompanyCa(join(this.directory, "company")) : null;
    this.receiver = shape.notifications === "yes" ? new WebhookReceiver(this.network.ownAddress) : null;
    this.hosts = this.network.hosts.map((link, at) => new Host(NAMES[at] ?? "", link, this));
    const former = formerRelease(shape);
    this.binary = this.stock(former === null ? testedBinary() : releasedBinary(former));
    this.writers = new Writers(shape);
  }

  /** A copy of a program that hosts can link to. */
  stock(binary: string): string {
    const copy = join(this.directory, basename(binary));
    if (!existsSync(copy)) copyFileSync(binary, copy);
    return copy;
  }

  host(name: string): Host {
    return defined(
      this.hosts.find((each) => each.name === name),
      `there is a host ${name}`,
    );
  }

  /** Members with PostgreSQL, by name. */
  get servers(): readonly Host[] {
    return this.hosts.filter((host) => this.members.has(host) && !this.witnesses.has(host));
  }

  /** Whether its file has `[pooler]`. */
  hasPooler(host: Host): boolean {
    return this.pgbouncer !== null && !this.witnesses.has(host) && !this.unpooled.has(host);
  }

  /** Whether the primary may have to stop when its lease is not renewed. */
  get hasLease(): boolean {
    return this.shape.durability === "async" || this.mayRefuseStaleReads;
  }

  /** Members with a pooler. */
  get poolers(): readonly Host[] {
    return this.servers.filter((host) => this.hasPooler(host));
  }

  /** Members with PostgreSQL that replay at once. */
  get promptServers(): readonly Host[] {
    return this.servers.filter((host) => !this.delayed.has(host));
  }

  /** The one member whose PostgreSQL says that it is not in recovery. */
  primary(): Promise<Host> {
    return this.until("one member is primary", async () => {
      const answers = await Promise.all(
        this.servers.map((host) => host.ask("select pg_is_in_recovery()", "postgres")),
      );
      const [only, second] = this.servers.filter((_, at) => answers[at] === "f");
      return only !== undefined && second === undefined
        ? { found: only }
        : `in recovery: ${answers.join(", ")}`;
    });
  }

  /** Tried until it succeeds, on the member that is primary by then. @returns the output. */
  onPrimary(statements: readonly string[], database = "ledger"): Promise<string> {
    return this.until("the primary answers", async () => {
      const { exitCode, stdout, stderr } = await (await this.primary()).psql(statements, database);
      return exitCode === 0 ? { found: stdout.trim() } : `${statements.join("; ")}: ${stderr}`;
    });
  }

  /** What guacamole says on a host. Null: it does not answer. */
  async said<T = ClusterDocument>(host: Host, path = "/v1/cluster"): Promise<T | null> {
    if (!host.isOn) return null;
    const api = new ApiClient({
      token: null,
      targets: [{ kind: "unix", path: host.path(`${DISKS.own}/api.sock`) }],
    });
    try {
      return await api.get<T>(path, 3_000);
    } catch (error) {
      if (error instanceof Error && error.name === "CliError") return null;
      throw error;
    }
  }

  /** What the Raft leader says, or else any member. */
  status(): Promise<ClusterDocument> {
    return this.until("a member answers", async () => {
      const all = (await Promise.all([...this.members].map((host) => this.said(host)))).filter(
        (each) => each !== null,
      );
      const found = all.find(({ raft, freshness }) => raft.leader === freshness.answeredBy) ?? all[0];
      return found === undefined ? "none does" : { found };
    });
  }

  /**
   * @param look gives what was waited for, or says what is there instead.
   * @throws {Finding} if it never comes.
   */
  async until<T>(promise: string, look: () => Promise<{ readonly found: T } | string>): Promise<T> {
    const endMs = performance.now() + PATIENCE_MS;
    let tellMs = performance.now() + TELL_MS;
    for (;;) {
      const seen = await look();
      if (typeof seen !== "string") return seen.found;
      if (this.isOver || performance.now() > endMs) throw new Finding(promise, seen);
      if (performance.now() > tellMs) {
        this.say(`waiting until ${promise}: ${seen}`);
        tellMs = performance.now() + TELL_MS;
      }
      await Bun.sleep(LOOK_MS);
    }
  }

  /** @param findFlaw says what is not so yet; null: all is. */
  async comesTrue(promise: string, findFlaw: () => Promise<string | null>): Promise<void> {
    await this.until(promise, async () => (await findFlaw()) ?? { found: null });
  }

  async remove(): Promise<void> {
    this.isOver = true;
    await Promise.all([this.writers.stop(), ...this.hosts.map((host) => host.cutPower())]);
    this.receiver?.[Symbol.dispose]();
    this.network.remove();
    runHere("umount", "-n", "--lazy", this.shared);
    rmSync(this.directory, { recursive: true });
  }
}

/** Why there can be no such hosts here, in a few words; null if there can. */
export function whyNoSoak(): string | null {
  if (process.getuid?.() !== 0) return "only root makes networks and mounts disks";
  if (!isEnclosed()) return "not run by make, or this machine allows no namespaces";
  return NamespaceNetwork.refusal() ?? NamespaceNetwork.slowRefusal() ?? freezeRefusal();
}
