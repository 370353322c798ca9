/**
 * Some PostgreSQL servers on this machine, each under a real supervisor process, with real certificates: what the tests
 * of `postgres` and `supervisor` play on. Started as root, everything runs as PostgreSQL's own user.
 */

import {
  chmodSync,
  chownSync,
  closeSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
} from "node:fs";
import { dirname, join, resolve } from "node:path";
import type { ClusterId, Epoch, MemberId } from "../../../src/base/ids.ts";
import type { Result } from "../../../src/base/result.ts";
import type { BackupReport } from "../../../src/cluster/backup/backup.ts";
import type { RestoreQuestion, RestoreReport } from "../../../src/cluster/backup/restore.ts";
import type { RestoreTestReport } from "../../../src/cluster/backup/restore-test.ts";
import type { DivergedWal } from "../../../src/cluster/failover/diverged-wal.ts";
import type { AccessTestResult } from "../../../src/cluster/hba/access-test-result.ts";
import type { CertificateAuthority } from "../../../src/cluster/identity/authority-change.ts";
import { commonNameOf } from "../../../src/cluster/identity/common-name.ts";
import type { AccessLines, ManagedSettings, Upstream } from "../../../src/cluster/managed-settings.ts";
import type { ProbedStatus } from "../../../src/cluster/probed-server.ts";
import { postgresUser } from "../../../src/demo/postgres-user.ts";
import { createAuthority, createKeyAndRequest, signMemberRequest } from "../../../src/peer/certificates.ts";
import { Probe } from "../../../src/postgres/probe.ts";
import type { Installation } from "../../../src/postgres/versions.ts";
import { processState } from "../../../src/supervisor/process/process-table.ts";
import {
  replaceSupervisorProcess,
  type StartSupervisorOptions,
  startSupervisorProcess,
} from "../../../src/supervisor/process/spawn.ts";
import { connectSupervisor, type SupervisorClient } from "../../../src/supervisor/socket/client.ts";
import type { MessageKind } from "../../../src/supervisor/socket/messages.ts";
import type {
  RequestOfKind,
  SuccessResponse,
  SupervisorErrorCode,
  SupervisorEvent,
  SupervisorReport,
  SupervisorRequest,
  SupervisorResponse,
} from "../../../src/supervisor/socket/protocol.ts";
import { type StatePaths, statePaths } from "../../../src/supervisor/state-directory.ts";
import { FreezableDisk, TinyDisk } from "../hosts/small-disk.ts";
import { WAIT_MS_MAX } from "../limits.ts";
import { freePort } from "../ports-in-turn.ts";
import { until } from "../until.ts";
import { makeFreshData } from "./fresh-data.ts";
import { patientClock, realClock } from "./postgres-clock.ts";

export const CLUSTER_ID = "11111111-2222-4333-8444-555555555555" as ClusterId;

export const SUPERVISE = [process.execPath, resolve(import.meta.dir, "postgres-supervise.ts")];
const { name: SYSTEM_USER, gid: SYSTEM_GROUP } = postgresUser();
const BARE_ENVIRONMENT = { PATH: process.env["PATH"] ?? "" };

export function epoch(value: number): Epoch {
  return value as Epoch;
}

export class PostgresFarm {
  readonly installation: Installation;
  readonly #root: string;
  readonly #authority: CertificateAuthority;
  readonly #servers: TestServer[] = [];
  readonly #disks: (TinyDisk | FreezableDisk)[] = [];

  private constructor(installation: Installation, root: string, authority: CertificateAuthority) {
    this.installation = installation;
    this.#root = root;
    this.#authority = authority;
  }

  static async create(installation: Installation): Promise<PostgresFarm> {
    const root = mkdtempSync("/tmp/gcm-pg-");
    chmodSync(root, 0o755);
    return new PostgresFarm(installation, root, await createAuthority(CLUSTER_ID, Date.now()));
  }

  /** A server that has a supervisor and nothing else yet; with `diskMegabytes`, on a small disk of its own. */
  async add(name: string, diskMegabytes: number | null = null): Promise<TestServer> {
    const home = join(this.#root, name);
    if (diskMegabytes !== null) this.#disks.push(TinyDisk.mount(home, diskMegabytes));
    mkdirSync(join(home, "s"), { recursive: true });
    if (process.getuid?.() === 0) for (const path of [home, join(home, "s")]) giveTo(SYSTEM_USER, path);
    const server = new TestServer(name, home, freePort(), this.installation);
    this.#servers.push(server);
    await server.supervise();
    return server;
  }

  /** The disk of the server of this name, which is added next. */
  freezableDiskFor(name: string, megabytes: number): FreezableDisk {
    const disk = FreezableDisk.mount(join(this.#root, name), megabytes);
    this.#disks.push(disk);
    return disk;
  }

  /** One that reigns alone under epoch 1, as a new cluster's first. */
  async addPrimary(
    name: string,
    changes: Partial<ManagedSettings> = {},
    diskMegabytes: number | null = null,
  ): Promise<TestServer> {
    const server = await this.add(name, diskMegabytes);
    await this.installCertificates(server);
    const settings = server.settings(changes);
    const options = { encoding: "UTF8", locale: "C.UTF-8" };
    const initdb = () => server.ask({ kind: "initdb", clusterId: settings.clusterId, options });
    const key = `${this.installation.binDirectory} ${settings.clusterId}`;
    // Another primary of the same farm needs a system identifier of its own.
    await (server === this.#servers[0] ? makeFreshData(key, server.paths.dataDirectory, initdb) : initdb());
    await server.ask({ kind: "configure", epoch: epoch(1), timelines: [], settings });
    await server.ask({ kind: "start", epoch: epoch(1) });
    await server.probed("standby");
    await server.ask({ kind: "promote", epoch: epoch(1), timelines: [], needsLease: false });
    await server.probed("primary");
    return server;
  }

  /** A clone of `source` that streams from it in the first epoch. */
  async addStandby(name: string, source: TestServer): Promise<TestServer> {
    const server = await this.add(name);
    await this.installCertificates(server);
    const request = { clusterId: CLUSTER_ID, epoch: epoch(1), timelines: [], source: source.upstream };
    await server.ask({ kind: "clone", ...request, replace: null });
    await server.follow(source, epoch(1));
    await server.ask({ kind: "start", epoch: epoch(1) });
    await server.isStreaming();
    return server;
  }

  async installCertificates(server: TestServer): Promise<void> {
    const memberId = crypto.randomUUID() as MemberId;
    const { privateKeyPem, csrPem } = await createKeyAndRequest(commonNameOf(memberId));
    const subject = { memberId, name: server.name, hosts: ["127.0.0.1"] };
    const signed = await signMemberRequest(this.#authority, csrPem, subject, Date.now());
    if (!signed.ok) throw new Error(signed.error);
    await server.ask({
      kind: "install-certificates",
      caPem: this.#authority.certificatePem,
      certificatePem: signed.value,
      privateKeyPem,
      revocationsPem: null,
    });
  }

  async remove(): Promise<void> {
    for (const server of this.#servers) await server.remove();
    for (const disk of this.#disks) disk.unmount();
    rmSync(this.#root, { recursive: true, force: true });
  }
}

/** One server: its supervisor, its probe, and what came from them. */
export class TestServer {
  readonly name: string;
  readonly port: number;
  readonly socketDirectory: string;
  readonly paths: StatePaths;
  readonly probe: Probe;
  readonly events: SupervisorEvent[] = [];
  readonly #installation: Installation;
  #client: SupervisorClient | null = null;
  #supervisorPid: number | null = null;

  constructor(name: string, home: string, port: number, installation: Installation) {
    this.name = name;
    this.port = port;
    this.socketDirectory = join(home, "s");
    this.paths = statePaths(join(home, "data"));
    this.#installation = installation;
    this.probe = new Probe({
      socketDirectory: this.socketDirectory,
      port,
      clock: realClock,
    });
  }

  /** @throws where there is none: a signal to 0 would end whoever sends it. */
  get supervisorPid(): number {
    if (this.#supervisorPid === null) throw new Error(`${this.name} has no supervisor`);
    return this.#supervisorPid;
  }

  get binDirectory(): string {
    return this.#installation.binDirectory;
  }

  get upstream(): Upstream {
    return { host: "127.0.0.1", port: this.port };
  }

  settings(changes: Partial<ManagedSettings> = {}): ManagedSettings {
    return {
      memberName: this.name,
      clusterId: CLUSTER_ID,
      listenAddresses: "127.0.0.1",
      port: this.port,
      socketDirectory: this.socketDirectory,
      upstream: null,
      synchronousStandbyNames: null,
      ...changes,
    };
  }

  /**
   * @param command of another build than this one.
   * @param binDirectory as configured.
   */
  async supervise(
    command: readonly string[] = SUPERVISE,
    binDirectory = this.#installation.binDirectory,
  ): Promise<void> {
    this.#supervisorPid = await startSupervisorProcess({ ...this.#howToSupervise(command), binDirectory });
    await this.reconnect();
  }

  /** The supervisor ends by itself. */
  async superviseAfterCrash(): Promise<void> {
    const pid = this.supervisorPid;
    await until(`supervisor ${pid} ended`, async () => (isRunning(pid) ? null : true));
    await this.supervise();
  }

  /** Has one of this build take the place of the one that runs. The error says why that goes on. */
  async replaceSupervisor(release: string): Promise<Result<number, string>> {
    const environment = { ...process.env, SUPERVISOR_RELEASE: release };
    const replaced = await replaceSupervisorProcess({ ...this.#howToSupervise(SUPERVISE), environment });
    if (!replaced.ok) return replaced;
    this.#supervisorPid = replaced.value;
    await this.reconnect();
    return replaced;
  }

  #howToSupervise(command: readonly string[]): StartSupervisorOptions {
    return {
      command,
      dataDirectory: this.paths.dataDirectory,
      binDirectory: this.#installation.binDirectory,
      socketPath: this.paths.socketFile,
      user: SYSTEM_USER,
      environment: process.env,
      clock: realClock,
      deadlineMs: WAIT_MS_MAX,
    };
  }

  async reconnect(): Promise<void> {
    this.#client?.close();
    this.#client = await until(`the supervisor of ${this.name} answers`, () => this.#connect());
    this.#client.onEvent((event) => this.events.push(event));
  }

  /** Another life of the member connects. @returns what asks over the line of the life before. */
  async nextLife(): Promise<(request: SupervisorRequest) => Promise<SupervisorResponse>> {
    const before = this.#client;
    if (before === null) throw new Error(`${this.name}: there was no life before`);
    this.#client = await until(`the supervisor of ${this.name} answers`, () => this.#connect());
    this.#client.onEvent((event) => this.events.push(event));
    return (request) => before.request(request);
  }

  /** A supervisor that was killed holds its socket until its last thread is gone, and cuts off whoever connects then. */
  async #connect(): Promise<SupervisorClient | null> {
    const connected = await connectSupervisor({ socketPath: this.paths.socketFile, clock: patientClock });
    if (!connected.ok) return null;
    const client = connected.value;
    const isAnswered = await client.request({ kind: "look" }).then(
      () => true,
      () => false,
    );
    return isAnswered ? client : null;
  }

  /** Ends the supervisor; resolves once it is gone. */
  async endSupervisor(signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    const pid = this.#supervisorPid;
    if (pid === null) return;
    process.kill(pid, signal);
    await until(`supervisor ${pid} ended`, async () => (isRunning(pid) ? null : true));
    this.#client?.close();
    this.#client = null;
    this.#supervisorPid = null;
  }

  /** Asks, and expects it to be done. */
  async ask(request: SupervisorRequest): Promise<SupervisorReport> {
    const response = await this.#request(request);
    if (!response.ok) throw new Error(`${this.name}: ${request.kind}: ${response.code}: ${response.message}`);
    return response.look;
  }

  /** Asks a question, and expects an answer. */
  async answer<Kind extends MessageKind>(question: RequestOfKind<Kind>): Promise<SuccessResponse<Kind>> {
    const response = await this.#request<Kind>(question);
    if (!response.ok) throw new Error(`${this.name}: ${question.kind}: ${response.message}`);
    return response;
  }

  async forks(): Promise<readonly DivergedWal[]> {
    return (await this.answer({ kind: "list-forks" })).forks;
  }

  async backups(question: SupervisorRequest<"make-backup" | "list-backups">): Promise<BackupReport> {
    return (await this.answer(question)).backups;
  }

  async restore(question: RestoreQuestion): Promise<RestoreReport | null> {
    return (await this.answer(question)).restore;
  }

  async rehearsal(
    question: SupervisorRequest<"begin-rehearsal" | "describe-rehearsal" | "cancel-work">,
  ): Promise<RestoreTestReport | null> {
    const answer = await this.answer(question);
    return "rehearsal" in answer ? answer.rehearsal : null;
  }

  async tryAccess(lines: AccessLines): Promise<AccessTestResult> {
    return (await this.answer({ kind: "try-access", lines })).trial;
  }

  /** Asks, and expects a refusal. */
  async refusal(request: SupervisorRequest): Promise<SupervisorErrorCode> {
    const response = await this.#request(request);
    if (response.ok) throw new Error(`${this.name}: ${request.kind} was not refused`);
    return response.code;
  }

  look(): Promise<SupervisorReport> {
    return this.ask({ kind: "look" });
  }

  /** As `supervisorPid`. */
  async postmasterPid(): Promise<number> {
    const { postmaster } = await this.look();
    if (postmaster === null) throw new Error(`the PostgreSQL of ${this.name} does not run`);
    return postmaster.pid;
  }

  async follow(upstream: TestServer, newEpoch: Epoch): Promise<void> {
    await this.ask({
      kind: "configure",
      epoch: newEpoch,
      timelines: [],
      settings: this.settings({ upstream: upstream.upstream }),
    });
  }

  /** Waits until SQL shows what is wanted. */
  async probed<K extends ProbedStatus["kind"]>(
    kind: K,
    isWanted: (result: Extract<ProbedStatus, { kind: K }>) => boolean = () => true,
  ): Promise<Extract<ProbedStatus, { kind: K }>> {
    let last: ProbedStatus | null = null;
    return until(
      `${this.name} is ${kind}`,
      async () => {
        last = await this.probe.readStatus(2_000);
        return isOfKind(last, kind) && isWanted(last) ? last : null;
      },
      () => JSON.stringify(last),
    );
  }

  isStreaming(): Promise<Extract<ProbedStatus, { kind: "standby" }>> {
    return this.probed("standby", ({ walReceiver }) => walReceiver?.status === "streaming");
  }

  /** Runs SQL as the superuser over the Unix socket; output and errors as text. */
  sql(text: string): string {
    const run = Bun.spawnSync(this.#psql(text), { env: BARE_ENVIRONMENT });
    return `${run.stdout.toString()}${run.stderr.toString()}`.trim();
  }

  /** The same, for what does not come back by itself. */
  async sqlInBackground(text: string): Promise<string> {
    const run = Bun.spawn(this.#psql(text), { env: BARE_ENVIRONMENT, stdout: "pipe", stderr: "pipe" });
    return `${await run.stdout.text()}${await run.stderr.text()}`.trim();
  }

  #psql(text: string): string[] {
    const { socketDirectory, port } = this;
    const connection = `host=${socketDirectory} port=${port} user=postgres dbname=postgres`;
    return [join(this.#installation.binDirectory, "psql"), "-XAtqc", text, connection];
  }

  /** A program of the supervisor's user, until it has ended; `enter` comes before it, with the rights that these tests have. */
  runAsOwner(command: readonly string[], enter: readonly string[] = []): void {
    const run = Bun.spawnSync([...enter, ...asOwner(), ...command], { cwd: "/" });
    if (run.exitCode !== 0) throw new Error(`${command.join(" ")}: ${run.stderr.toString()}`);
  }

  /** A process of the supervisor's user, and what it and its successors say. `end` removes what they said. */
  spawnAsOwner(
    command: readonly string[],
    enter: readonly string[] = [],
  ): { readonly output: () => string; readonly end: () => void } {
    const path = join(dirname(this.paths.dataDirectory), "process.log");
    const file = openSync(path, "a");
    if (process.getuid?.() === 0) giveTo(SYSTEM_USER, path);
    Bun.spawn([...enter, ...asOwner(), ...command], {
      stdin: "ignore",
      stdout: file,
      stderr: file,
      cwd: "/",
    }).unref();
    closeSync(file);
    return { output: () => readFileSync(path, "utf8"), end: () => rmSync(path) };
  }

  async remove(): Promise<void> {
    await this.probe.close();
    if (this.#client === null) await this.supervise();
    await this.#request({ kind: "stop", mode: "immediate", deadlineMs: 5_000 });
    await this.endSupervisor("SIGTERM");
  }

  /** Asks, and expects nothing. */
  respond<Kind extends MessageKind>(request: RequestOfKind<Kind>): Promise<SupervisorResponse<Kind>> {
    return this.#request<Kind>(request);
  }

  #request<Kind extends MessageKind>(request: RequestOfKind<Kind>): Promise<SupervisorResponse<Kind>> {
    if (this.#client === null) throw new Error(`${this.name} has no supervisor`);
    return this.#client.request<Kind>(request);
  }
}

function isOfKind<K extends ProbedStatus["kind"]>(
  result: ProbedStatus,
  kind: K,
): result is Extract<ProbedStatus, { kind: K }> {
  return result.kind === kind;
}

function isRunning(pid: number): boolean {
  return processState(pid) !== null;
}

function asOwner(): readonly string[] {
  return process.getuid?.() === 0
    ? ["setpriv", `--reuid=${SYSTEM_USER}`, `--regid=${SYSTEM_GROUP}`, "--init-groups", "--"]
    : [];
}

function giveTo(user: string, path: string): void {
  const id = (option: string): number => Number(Bun.spawnSync(["id", option, user]).stdout.toString());
  chownSync(path, id("-u"), id("-g"));
}
