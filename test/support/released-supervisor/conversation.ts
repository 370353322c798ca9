/** Hosts with real PostgreSQL, whose supervisors get each kind of request of the previous release in a moment in which it has an answer. */
import { join } from "node:path";
import type { ClusterId, MemberId } from "../../../src/base/ids.ts";
import { commonNameOf } from "../../../src/cluster/identity/common-name.ts";
import { createAuthority, createKeyAndRequest, signMemberRequest } from "../../../src/peer/certificates.ts";
import { WAIT_MS_MAX } from "../limits.ts";
import { untilTrue } from "../until.ts";
import { type Files, filesOf, type Scene } from "./scenes.ts";
import { type Programs, type Request, runAsOwner, SpokenHost } from "./spoken-host.ts";

export const CLUSTER_ID = "11111111-2222-4333-8444-555555555555";
export const STOP = { kind: "stop", mode: "fast", deadlineMs: WAIT_MS_MAX };

export class Conversation {
  readonly programs: Programs;
  readonly hosts: SpokenHost[] = [];
  readonly scenes: Scene[] = [];
  readonly archiveCommand: string;
  readonly restoreCommand: string;
  readonly archive: string;
  readonly #root: string;
  readonly #authority = createAuthority(CLUSTER_ID as ClusterId, Date.now());

  /** @param root an empty directory of PostgreSQL's user. */
  constructor(root: string, programs: Programs) {
    this.#root = root;
    this.programs = programs;
    this.archive = join(root, "archive");
    this.archiveCommand = `cp %p ${this.archive}/%f.part && mv ${this.archive}/%f.part ${this.archive}/%f`;
    this.restoreCommand = `cp ${this.archive}/%f %p`;
    runAsOwner("mkdir", this.archive);
  }

  /** One whose supervisor has certificates, and nothing else yet. */
  async addHost(name: string): Promise<SpokenHost> {
    const host = new SpokenHost(join(this.#root, name), this.programs);
    this.hosts.push(host);
    await host.start();
    await host.ask({
      kind: "install-certificates",
      ...(await this.certificates(name)),
      revocationsPem: null,
    });
    return host;
  }

  async certificates(name: string): Promise<Record<"caPem" | "certificatePem" | "privateKeyPem", string>> {
    const [authority, memberId] = [await this.#authority, crypto.randomUUID() as MemberId];
    const { privateKeyPem, csrPem } = await createKeyAndRequest(commonNameOf(memberId));
    const signed = await signMemberRequest(
      authority,
      csrPem,
      { memberId, name, hosts: ["127.0.0.1"] },
      Date.now(),
    );
    if (!signed.ok) throw new Error(signed.error);
    return { caPem: authority.certificatePem, certificatePem: signed.value, privateKeyPem };
  }

  /** @param source null: it follows nobody. */
  configuration(host: SpokenHost, epoch: number, source: SpokenHost | null, more: object = {}): Request {
    const settings = {
      memberName: host.name,
      clusterId: CLUSTER_ID,
      listenAddresses: "127.0.0.1",
      port: host.port,
      socketDirectory: host.home,
      upstream: source?.upstream ?? null,
      synchronousStandbyNames: null,
      parameters: { archive_mode: "on", archive_command: this.archiveCommand, wal_keep_size: "256MB" },
      ...more,
    };
    return { kind: "configure", ...reign(epoch), settings };
  }

  async follow(host: SpokenHost, epoch: number, source: SpokenHost): Promise<void> {
    await host.ask(this.configuration(host, epoch, source));
    await host.ask({ kind: "start", epoch });
    await host.untilSql("SELECT count(*) = 1 FROM pg_stat_wal_receiver WHERE status = 'streaming'");
  }

  /** @returns the WAL file with the statement, once the archive has it. */
  async archived(host: SpokenHost, statement: string): Promise<string> {
    host.sql(statement);
    const wal = host.sql("SELECT pg_walfile_name(pg_switch_wal() - 1)");
    await untilTrue(`${wal} is archived`, () => Bun.file(join(this.archive, wal)).exists());
    return wal;
  }

  /** Notes what is on a host's disk now, or these files. */
  scene(name: string, from: SpokenHost | Files, ...first: readonly Request[]): void {
    this.scenes.push({ name, files: from instanceof SpokenHost ? filesOf(from.home) : from, first });
  }

  async end(): Promise<void> {
    for (const host of this.hosts) await host.end();
  }
}

/** Each reign begins a timeline, after that of `initdb`. */
export function reign(epoch: number): { readonly epoch: number; readonly timelines: readonly object[] } {
  return {
    epoch,
    timelines: Array.from({ length: epoch }, (_, at) => ({ timeline: at + 2, epoch: at + 1 })),
  };
}

/** How far a primary has written. */
export function lsnOf(host: SpokenHost): number {
  return Number(host.sql("SELECT pg_current_wal_lsn() - '0/0'"));
}
