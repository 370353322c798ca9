import { certificateFingerprint, hashSecret } from "../../../src/api/http/credential.ts";
import type { ApiPorts } from "../../../src/api/http/ports.ts";
import { type Api, createApi } from "../../../src/api/server/create-api.ts";
import type { Clock } from "../../../src/base/clock.ts";
import type {
  ClusterId,
  Epoch,
  Generation,
  LogIndex,
  MemberId,
  Term,
  TimelineId,
} from "../../../src/base/ids.ts";
import type { Log } from "../../../src/base/log.ts";
import type { Lsn } from "../../../src/base/lsn.ts";
import { err, ok, type Result } from "../../../src/base/result.ts";
import type { ExistingServer } from "../../../src/cluster/adopt/existing-server.ts";
import { apply } from "../../../src/cluster/apply.ts";
import type { Command, Outcome } from "../../../src/cluster/command.ts";
import type { BarrierResult, Consensus, ProposeResult, StoredEvent } from "../../../src/cluster/consensus.ts";
import type { DivergedWal } from "../../../src/cluster/failover/diverged-wal.ts";
import { FEATURE_LEVEL } from "../../../src/cluster/feature-level.ts";
import type { AnswerOf, HostMethod, RequestOf } from "../../../src/cluster/host-calls.ts";
import { DEFAULT_TAGS, type Member } from "../../../src/cluster/member.ts";
import { PrimaryLsnHistory } from "../../../src/cluster/monitoring/wal-times.ts";
import type {
  MemberStatus,
  Observation,
  PostgresStatus,
  PrimaryStatus,
  StandbyStatus,
} from "../../../src/cluster/observation.ts";
import type { MachineFacts } from "../../../src/cluster/parameters/machine-facts.ts";
import type { ServerSetting, ServerSettings } from "../../../src/cluster/parameters/server-settings.ts";
import type { EpochState } from "../../../src/cluster/safety/epoch-state.ts";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { hostFactsOf } from "../../support/adopt/host-facts.ts";
import { AnswerCheck } from "../../support/openapi-answers.ts";
import type { OpenApi } from "../../support/openapi-requests.ts";
import { SHORT_SPEC } from "../../support/situation.ts";

/** A member and a cluster as the API sees them, without anything real behind them. */

export const M1 = "00000000-0000-4000-8000-000000000001" as MemberId;
export const M2 = "00000000-0000-4000-8000-000000000002" as MemberId;
export const M3 = "00000000-0000-4000-8000-000000000003" as MemberId;

export const SECRET = "secret-secret-secret";
export const ADMIN = `gcm_admin-1_${SECRET}`;
export const OPERATOR = `gcm_operator-1_${SECRET}`;
export const VIEWER = `gcm_viewer-1_${SECRET}`;

export const SCOPES = ["health", "viewer", "operator", "access", "dba", "admin"] as const;

export function memberOf(id: MemberId, name: string, over: Partial<Member> = {}): Member {
  return {
    id,
    name,
    kind: "data",
    apiAddress: `${name}.test:8008`,
    peerAddress: `${name}.test:8009`,
    postgresAddress: `${name}.test:5432`,
    tags: DEFAULT_TAGS,
    data: "ready",
    ...over,
  };
}

const AUTHORITY_PEM = "-----BEGIN CERTIFICATE-----\nAAEC\n-----END CERTIFICATE-----\n";
/** Its SHA-256. */
export const AUTHORITY = certificateFingerprint(AUTHORITY_PEM);

export function stateOf(over: Partial<ClusterState> = {}): ClusterState {
  return {
    clusterId: "00000000-0000-4000-8000-0000000000aa" as ClusterId,
    name: "orders",
    featureLevel: FEATURE_LEVEL,
    generation: 1 as Generation,
    spec: SHORT_SPEC,
    authority: {
      certificatePem: AUTHORITY_PEM,
      privateKeyPem: "PRIVATE-KEY-NEVER-SHOWN",
    },
    members: [memberOf(M1, "m1"), memberOf(M2, "m2"), memberOf(M3, "m3")],
    tokens: SCOPES.map((scope) => ({
      id: `${scope}-1`,
      secretHash: hashSecret(SECRET),
      scope,
      createdAtMs: 0,
    })),
    joinTokens: [{ id: "join-1", secretHash: hashSecret(SECRET), expiresAtMs: 10_000, usedBy: null }],
    initialization: { memberId: M1, operationId: "op-1", options: { encoding: "UTF8", locale: "C.UTF-8" } },
    systemIdentifier: "7000000000000000001",
    reign: reignOf(),
    switchover: null,
    operations: [],
    failoverCount: 2,
    switchoverCount: 1,
    ...over,
  };
}

export function reignOf(over: Partial<EpochState> = {}): EpochState {
  return {
    epoch: 3 as Epoch,
    primaryId: M1,
    appointedAt: null,
    appointedAtWallMs: 1_000,
    reason: "initialized",
    cohort: { standbyIds: [M2, M3], k: 1 },
    pendingCohort: null,
    inheritedRules: [],
    timelines: [],
    lineage: null,
    fence: null,
    ...over,
  };
}

export const NEXT_AUTHORITY = {
  certificatePem: "-----BEGIN CERTIFICATE-----\nAwQF\n-----END CERTIFICATE-----\n",
  privateKeyPem: "NEXT-PRIVATE-KEY-NEVER-SHOWN",
};

export const MACHINE: MachineFacts = {
  memoryId: "one host",
  memoryBytes: 16 * 1024 ** 3,
  isMemoryLimited: false,
  cores: 8,
  disk: "ssd",
  diskBytes: 500 * 1024 ** 3,
};

export const PRIMARY: PrimaryStatus = {
  kind: "primary",
  systemIdentifier: "7000000000000000001",
  timeline: 3 as TimelineId,
  writtenLsn: 5_000_000 as Lsn,
  ancestors: [],
  checkpointTimeline: 3 as TimelineId,
  synchronous: { names: 'ANY 1 ("guacamole:m2","guacamole:m3")', sinceLsn: 1 as Lsn },
  standbys: ["guacamole:m2", "guacamole:m3"].map((name, pid) => ({
    pid,
    name,
    state: "streaming",
    flushedLsn: 4_999_000 as Lsn,
    replayedLsn: 4_998_000 as Lsn,
    syncState: "quorum",
  })),
  isProvisioned: true,
};

export const STANDBY: StandbyStatus = {
  kind: "standby",
  systemIdentifier: "7000000000000000001",
  timeline: 3 as TimelineId,
  receivedLsn: 4_999_000 as Lsn,
  replayedLsn: 4_998_000 as Lsn,
  walReceiver: { upstream: "m1.test:5432", status: "streaming" },
};

export const STOPPED: PostgresStatus = {
  kind: "stopped",
  systemIdentifier: PRIMARY.systemIdentifier,
  timeline: PRIMARY.timeline,
  checkpointLsn: PRIMARY.writtenLsn,
  isClean: true,
};

export function statusOf(
  memberId: MemberId,
  postgres: PostgresStatus,
  over: Partial<MemberStatus> = {},
): MemberStatus {
  return {
    memberId,
    bootId: "boot",
    life: 1,
    sequence: 1,
    logIndex: 0 as LogIndex,
    postgres,
    promises: { newestEpoch: 3 as Epoch, pledgedEpoch: 2 as Epoch, walEpoch: 3 as Epoch, timelines: [] },
    work: null,
    reason: "steady",
    detail: null,
    leading: null,
    isRebuilt: false,
    version: "0.1.0",
    release: "0.1.0",
    featureLevel: FEATURE_LEVEL,
    upgradedAtMs: 0,
    ...over,
  };
}

export function observed(status: MemberStatus, over: Partial<Observation> = {}): Observation {
  return { status, statusAtMs: 90, heardAtMs: 95, isConnected: true, ...over };
}

type Answered<Answer> = Result<Answer, string> | Promise<Result<Answer, string>>;
type Hosts = {
  [Method in HostMethod]?: (memberId: MemberId, request: RequestOf<Method>) => Answered<AnswerOf<Method>>;
};

export interface Fake {
  readonly ports: ApiPorts;
  state: ClusterState | null;
  selfId: MemberId;
  local: MemberStatus | null;
  observations: Map<MemberId, Observation>;
  /** What `propose` answers; by default every command is accepted and `maintenanceOnCommand` may change the state. */
  answer: ProposeResult;
  onCommand: (command: Command) => void;
  /** How long it takes until a command is applied: others may be faster. */
  beforeApply: (command: Command) => Promise<void>;
  /** What `maintenanceOnCommand` made of the last command; null: `answer` stands. */
  next: ProposeResult | null;
  /** What waiting for everything that is agreed comes to. */
  barrier: BarrierResult;
  /** A file that `backup` hands out; null: the disk is full. */
  backupPath: string | null;
  readonly commands: Command[];
  /** By command id: what was answered. */
  readonly outcomes: Map<string, Outcome>;
  readonly events: StoredEvent[];
  appliedIndex: number;
  readonly walTimes: PrimaryLsnHistory;
  ownRemoval: { readonly isErased: boolean } | null;
  /** As after an applied entry. */
  changed(): void;
  readonly listenerCount: () => number;
  /** What members m1 and m2 keep; m3 does not say. */
  forks: readonly DivergedWal[];
  existing: Result<ExistingServer, string>;
  /** The answers to calls to a host, by method. */
  readonly hosts: Hosts;
  readonly logged: string[];
}

const POLL_MS_MAX = 100;

/** Time passes for whoever polls; deadlines, which are longer, are never reached. `wake`: after each poll. */
export function pollingClock(wake: () => void = () => {}): Clock {
  let nowMs = 100;
  return {
    nowMs: () => nowMs,
    wallMs: () => 5_000,
    sleep(durationMs, signal) {
      if (durationMs > POLL_MS_MAX)
        return new Promise((_, reject) => signal?.addEventListener("abort", () => reject(signal.reason)));
      nowMs += durationMs;
      wake();
      return Promise.resolve();
    },
  };
}

export function createFake(over: Partial<ApiPorts> = {}): Fake {
  const listeners = new Set<() => void>();
  const applied: Outcome = { ok: true };
  let ids = 0;
  const logged: string[] = [];
  const note = (event: string) => void logged.push(event);
  const log: Log = { error: note, warn: note, info: note, debug: note };
  const clock: Clock = {
    nowMs: () => 100,
    wallMs: () => 5_000,
    sleep: (_durationMs, signal) =>
      new Promise((_resolve, reject) => signal?.addEventListener("abort", () => reject(signal.reason))),
  };
  const fake: Fake = {
    state: stateOf(),
    selfId: M1,
    local: statusOf(M1, PRIMARY),
    observations: new Map([
      [M2, observed(statusOf(M2, STANDBY))],
      [M3, observed(statusOf(M3, STANDBY))],
    ]),
    answer: { kind: "applied", outcome: applied },
    onCommand: () => {},
    beforeApply: async () => {},
    next: null,
    barrier: { kind: "reached", index: 41 as LogIndex },
    backupPath: null,
    forks: [],
    existing: err("no PostgreSQL runs there"),
    hosts: {
      "read-origin": () => ok({ encoding: "UTF8", locale: "C.UTF-8", isWhole: true, walSegmentMb: 16 }),
      "code-authors": () => ok([]),
      "judge-roles": () => ok([]),
      "open-databases": () => ok([]),
      "foresee-outsiders": () => ok({ first: [], more: 0 }),
      "server-users": () => ok({ sessions: 0, slots: [] }),
      "unlogged-tables": () => ok({ count: 0, filled: 0, first: [], unreadDatabases: 0 }),
      "before-switchover": (_primaryId, { to }) => ok(to === "m3" ? "the batch run is not over" : null),
      "try-access": () => ok({ kind: "good", version: "15.18" }),
      "describe-host": (id) => ok(hostFactsOf(id === M1 ? fake.existing : err("no PostgreSQL runs there"))),
      "describe-machine": (id) => (id === M3 ? err("m3 does not answer") : ok({ ...MACHINE, memoryId: id })),
      reload: (id) => (id === M3 ? err("m3 does not answer") : ok({})),
      "list-forks": (id) => (id === M3 ? err("m3 does not answer") : ok(fake.forks)),
      "read-settings": () => err("no server here"),
      "try-parameters": () => ok({ kind: "fits" }),
      "foresee-publications": () => ok([]),
      "compare-declared": () => ok({ differing: [], impossible: [] }),
      "catch-up": () => ok(true),
      "object-names": () => ok({}),
      "declared-report": () => ok({ revision: null, problems: [], corrected: [] }),
      "replication-report": () => ok({ databases: ["postgres", "sales"], subscriptions: [] }),
      "survey-host": () => ok({ disks: [], heardIds: [M1, M2, M3] }),
      "read-usage": () => ok({ connections: 12, maxConnections: 100, sizeBytes: 23_068_672 }),
      backups: () => ok(null),
      prepare: () => ok(null),
      restore: () => ok(null),
      "look-back": () => ok(null),
    },
    walTimes: new PrimaryLsnHistory(),
    ownRemoval: null,
    commands: [],
    outcomes: new Map(),
    events: [],
    appliedIndex: 41,
    changed() {
      fake.appliedIndex += 1;
      for (const listener of listeners) listener();
    },
    listenerCount: () => listeners.size,
    logged,
    ports: {
      name: "m1",
      balancing: { isExcluded: false, tags: {} },
      siteRoute: "direct",
      version: "0.1.0",
      clock,
      log,
      memberId: () => (fake.state === null ? null : fake.selfId),
      consensus: () => (fake.state === null ? null : consensus),
      localStatus: () => fake.local,
      stalledReason: () => null,
      startFailure: () => null,
      bootstrapWait: () => null,
      linkSecretHashes: async () => [],
      seenLsn: () => null,
      walTimes: () => fake.walTimes,
      ownRemoval: () => fake.ownRemoval,
      outage: () => null,
      readDesiredPods: async () => ({ ok: true, value: null }),
      ask: async (memberId, { method, answer }, request) => {
        const host = fake.hosts[method];
        if (host === undefined) throw new Error(`the fake has no answer to '${method}'`);
        const result = await host(memberId, request as never);
        return result.ok ? ok(answer(result.value)) : result;
      },
      form: async () => ok({ clusterId: "c" as ClusterId, memberId: M1, token: ADMIN, caPem: "PEM" }),
      join: async () => ok({ clusterId: "c" as ClusterId, clusterName: "orders", memberId: M1 }),
      admit: async () =>
        ok({
          clusterId: "c" as ClusterId,
          clusterName: "orders",
          memberId: M3,
          caPem: "CA",
          trustedPem: "CA",
          certificatePem: "CERT",
          peers: [{ id: M1, name: "m1", address: "m1.test:8009" }],
          promotableFrom: 7 as LogIndex,
          recoveryEpoch: 0,
        }),
      fromBackup: {
        begin: () => ok({ progress: "looking for the backup", failure: null, result: null }),
        show: () => ({ progress: "looking for the backup", failure: null, result: null }),
      },
      answerDiscovery: async (question) => (question === "sealed" ? "answered" : null),
      createNextAuthority: async () => NEXT_AUTHORITY,
      measureHost: async () => ({ disks: [], slots: [], lastBackupAtMs: null }),
      certificateListener: () => ({ port: null, problem: null }),
      signRole: async (_signer, { csrPem, role, expiresAtMs }) =>
        csrPem === "CSR"
          ? ok({ certificatePem: `CERT ${role}`, serial: "4d", authority: AUTHORITY, expiresAtMs })
          : err("it cannot be read"),
      newId: () => `00000000-0000-4000-9000-${String(++ids).padStart(12, "0")}`,
      newSalt: (bytes) => new Uint8Array(bytes),
      newSecret: () => "s".repeat(32),
      ...over,
    },
  };
  const consensus: Consensus = {
    get state() {
      if (fake.state === null) throw new Error("not formed");
      return fake.state;
    },
    get appliedIndex() {
      return fake.appliedIndex as LogIndex;
    },
    raft: {
      role: "leader",
      term: 4 as Term,
      leaderId: M1,
      leadingSinceMs: 1,
      isReady: true,
      commitIndex: 41 as LogIndex,
      lastIndex: 41 as LogIndex,
      floorIndex: 0 as LogIndex,
      voterIds: [M1, M2, M3],
      config: { voters: [M1, M2, M3], outgoing: [], learners: [], learnersNext: [] },
      isConfigPending: false,
      configRefusal: null,
      followers: [M2, M3].map((id) => ({
        id,
        matchIndex: 41 as LogIndex,
        isActive: true,
        isCaughtUp: true,
      })),
      stateHash: null,
    },
    get observations() {
      return fake.observations;
    },
    onChange(listener) {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    async propose(command) {
      fake.commands.push(command);
      await fake.beforeApply(command);
      if (fake.answer.kind === "applied" && fake.answer.outcome.ok) fake.onCommand(command);
      const { next } = fake;
      fake.next = null;
      const result = next ?? fake.answer;
      if (result.kind === "applied") fake.outcomes.set(command.id, result.outcome);
      return result;
    },
    publish() {},
    async call() {
      throw new Error("nobody to call");
    },
    onCall() {},
    changeConfig() {},
    async barrier() {
      return fake.barrier;
    },
    async backup() {
      if (fake.backupPath === null) throw new Error("no space left on the device");
      return { path: fake.backupPath, term: 4 as Term, index: 41 as LogIndex };
    },
    transferLeadership() {},
    async readEvents(afterId, countMax) {
      return fake.events.filter(({ id }) => id > afterId).slice(0, countMax);
    },
    async outcomeOf(commandId) {
      return fake.outcomes.get(commandId) ?? null;
    },
    async close() {},
  };
  return fake;
}

/** From now on commands do what they would do in a real cluster, the same one once. */
export function applyCommands(fake: Fake): void {
  const seen = new Map<string, ProposeResult>();
  fake.onCommand = (command) => {
    const before = seen.get(command.id);
    const { state, outcome } =
      before === undefined ? apply(fake.state, command) : { state: fake.state, outcome: null };
    fake.state = state;
    const result: ProposeResult = before ?? { kind: "applied", outcome: outcome ?? { ok: true } };
    seen.set(command.id, result);
    fake.next = result;
  };
}

/** Adds the operation that a command would begin. */
export function beginOperation(fake: Fake, command: Command): void {
  const { change } = command;
  if (!("operationId" in change) || fake.state === null) return;
  const kinds = {
    initialize: "initialize",
    "begin-switchover": "switchover",
    "reinitialize-member": "reinitialize",
  } as const;
  if (!(change.kind in kinds)) return;
  const kind = kinds[change.kind as keyof typeof kinds];
  fake.state = {
    ...fake.state,
    operations: [
      ...fake.state.operations,
      {
        id: change.operationId,
        kind,
        memberId: M2,
        by: command.by,
        startedAtMs: command.atMs,
        finishedAtMs: null,
        status: "running",
        phase: "begun",
        log: [],
      },
    ],
  };
}

/** A cluster in which every command that is not refused takes effect. */
export function living(over: Parameters<typeof stateOf>[0] = {}): Fake {
  const fake = createFake();
  fake.state = stateOf(over);
  applyCommands(fake);
  return fake;
}

const published = createApi(createFake().ports).handle(new Request("http://localhost/openapi.json"), "local");
export const DOCUMENT = (await (await published).json()) as OpenApi;
export const answers = new AnswerCheck(DOCUMENT);

/** The API, which rejects where an answer is not as its OpenAPI document says. */
export function checkedApi(ports: ApiPorts): Api {
  const api = createApi(ports);
  return {
    ...api,
    async handle(asked, ...rest) {
      const answer = await api.handle(asked, ...rest);
      await answers.check(asked.method, asked.url, answer);
      return answer;
    },
  };
}

/** Asks over the network, as a program does; a text is sent as it is. */
export async function request(
  fake: Fake,
  method: string,
  path: string,
  body?: unknown,
  headers: Readonly<Record<string, string>> = {},
  token = ADMIN,
): Promise<Response> {
  const asked = new Request(`http://member.test${path}`, {
    method,
    headers: { authorization: `Bearer ${token}`, "content-type": "application/json", ...headers },
    ...(body === undefined ? {} : { body: typeof body === "string" ? body : JSON.stringify(body) }),
  });
  const api = apis.get(fake.ports) ?? checkedApi(fake.ports);
  apis.set(fake.ports, api);
  return api.handle(asked, "network");
}

/** Building the routes takes much longer than a request. */
const apis = new WeakMap<Fake["ports"], Api>();

export const read = async <T>(response: Response): Promise<T> => (await response.json()) as T;

/** What a server reports besides its settings, if nobody has changed anything by hand. */
export const NO_FINDINGS: Omit<ServerSettings, "settings"> = {
  overrides: {},
  altered: [],
  prefixes: [],
  fileErrors: [],
  takenOut: [],
  rewritten: [],
};

/** As `pg_settings` shows them. */
export const WORK_MEM: ServerSetting = {
  name: "work_mem",
  setting: "4096",
  unit: "kB",
  type: "integer",
  context: "user",
  min: "64",
  max: "2147483647",
  choices: null,
  source: "default",
  sourceFile: null,
  pendingRestart: false,
  inUse: null,
  description: "Sets the maximum memory to be used for query workspaces.",
};
export const CONNECTIONS: ServerSetting = {
  ...WORK_MEM,
  name: "max_connections",
  setting: "100",
  unit: null,
  context: "postmaster",
  min: "1",
  max: "262143",
  source: "configuration file",
  sourceFile: "/data/postgresql.conf",
};
