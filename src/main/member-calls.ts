/**
 * Calls between members. Any member answers the API, and some answers only one member can give: it is called, or, where it is this very one,
 * asked here. The methods and the form of what travels are those of release 0.2.0.
 */

import type { CatalogLoop } from "../agent/roles/catalog-loop.ts";
import { type MemberId, parseMemberName } from "../base/ids.ts";
import { messageOf } from "../base/message-of.ts";
import { err, ok, type Result } from "../base/result.ts";
import type { BackupReport, Preparation, WalEnd } from "../cluster/backup/backup.ts";
import type { RestoreQuestion, RestoreReport } from "../cluster/backup/restore.ts";
import type { Consensus } from "../cluster/consensus.ts";
import type { Fork } from "../cluster/failover/fork.ts";
import type { UnloggedTables } from "../cluster/failover/unlogged-tables.ts";
import type { AccessTrial } from "../cluster/hba/access-trial.ts";
import type { AccessLines } from "../cluster/managed-settings.ts";
import type { MachineFacts } from "../cluster/parameters/machine-facts.ts";
import type { Parameters } from "../cluster/parameters/parameters.ts";
import type { ServerSettings, TriedParameters } from "../cluster/parameters/server-settings.ts";
import type { ReplicationReport } from "../cluster/replication/logical-replication.ts";
import type { DeclaredReport } from "../cluster/roles/catalog.ts";
import type { ExistingServer } from "../cluster/takeover/existing-server.ts";
import type { HostFacts, Needs, OwnSettings } from "../cluster/takeover/host.ts";
import type { Probe } from "../postgres/probe.ts";
import type { SupervisorRequest } from "../supervisor/socket/protocol.ts";
import type { Hooks } from "./failover/hooks.ts";
import type { SupervisorLink } from "./supervisor-link.ts";

/** What a member answers from. Null: it has none. */
export interface CalledMember {
  readonly memberId: MemberId;
  readonly supervisor: SupervisorLink | null;
  readonly probe: Probe | null;
  readonly unloggedTables: ((deadlineMs: number) => Promise<UnloggedTables>) | null;
  readonly ownSettings: (() => OwnSettings) | null;
  readonly catalogLoop: CatalogLoop | null;
  readonly hooks: Hooks | null;
  readonly memberName: string;
  /** Where backups are made; the host's owner names it. */
  readonly backupDirectory: string | null;
}

export interface MemberCall<Request, Answer> {
  readonly method: string;
  readonly deadlineMs: number;
  /** @throws {Error} that says why there is no answer. */
  readonly answer: (called: CalledMember, request: Request) => Promise<Answer>;
}

/** The answer of a member; the error says why there is none. */
export async function callMember<Request, Answer>(
  consensus: Consensus,
  self: CalledMember,
  memberId: MemberId,
  { method, deadlineMs, answer }: MemberCall<Request, Answer>,
  request: Request,
): Promise<Result<Answer, string>> {
  try {
    if (memberId === self.memberId) return ok(await answer(self, request));
    // A member of this cluster wrote it: its form is trusted, its content is data.
    return ok((await consensus.call(memberId, method, request, deadlineMs)) as Answer);
  } catch (error) {
    return err(messageOf(error));
  }
}

/** Another member calls this one. @throws {Error} for a method that is none, too. */
export function answerMember(self: CalledMember, method: string, request: unknown): Promise<unknown> {
  const call = CALLS.find((each) => each.method === method);
  if (call === undefined) throw new Error(`no member answers '${method}'`);
  return call.answer(self, request as never);
}

async function askSupervisor({ supervisor }: CalledMember, request: SupervisorRequest, deadlineMs: number) {
  if (supervisor === null) throw new Error("this member has no PostgreSQL");
  const answer = await supervisor.request(request, deadlineMs);
  if (!answer.ok) throw new Error(answer.message);
  return answer;
}

/** Reading WAL of some minutes takes seconds. */
const FORKS_MS = 8_000;
/** PostgreSQL reads rules in a tenth of a second; one trial may wait for another. */
const TRIAL_MS = 8_000;
/** Longer than a trial may take, with an initdb on an empty host; shorter than whoever asked waits. */
const TRY_MS = 25_000;
const SETTINGS_MS = 3_000;

export const LIST_FORKS: MemberCall<null, { readonly forks: readonly Fork[] }> = {
  method: "list-forks",
  deadlineMs: FORKS_MS,
  answer: async (called) => {
    if (called.supervisor === null) return { forks: [] };
    return { forks: (await askSupervisor(called, { kind: "list-forks" }, FORKS_MS)).forks ?? [] };
  },
};

/** PostgreSQL reads its settings again. */
export const RELOAD: MemberCall<null, object> = {
  method: "reload",
  deadlineMs: 5_000,
  answer: async (called) => {
    await askSupervisor(called, { kind: "reload" }, RELOAD.deadlineMs);
    return {};
  },
};

/** Short, because `explain` waits for it. */
const UNLOGGED_MS = 1_500;

export const UNLOGGED_TABLES: MemberCall<null, UnloggedTables> = {
  method: "unlogged-tables",
  deadlineMs: UNLOGGED_MS + 1_000,
  answer: async ({ unloggedTables }) => {
    if (unloggedTables === null) throw new Error("this member has no PostgreSQL");
    return unloggedTables(UNLOGGED_MS);
  },
};

export const DESCRIBE_MACHINE: MemberCall<null, MachineFacts> = {
  method: "describe-machine",
  deadlineMs: 5_000,
  answer: async (called) => {
    const { machine } = await askSupervisor(
      called,
      { kind: "describe-machine" },
      DESCRIBE_MACHINE.deadlineMs,
    );
    if (machine === undefined) throw new Error("its supervisor runs an older release");
    return machine;
  },
};

/** For the plan of a takeover. */
export const DESCRIBE_HOST: MemberCall<Needs, HostFacts> = {
  method: "describe-host",
  deadlineMs: 20_000,
  answer: async (called, needs) => {
    const { host } = await askSupervisor(
      called,
      { ...needs, kind: "describe-host" },
      DESCRIBE_HOST.deadlineMs,
    );
    if (host === undefined) throw new Error("its supervisor runs an older release");
    return called.ownSettings === null ? host : { ...host, own: called.ownSettings() };
  },
};

export const CLOSE_FORMER_WAYS: MemberCall<null, object> = {
  method: "close-former-ways",
  deadlineMs: 20_000,
  answer: async (called) => {
    await askSupervisor(called, { kind: "close-former-ways" }, CLOSE_FORMER_WAYS.deadlineMs);
    return {};
  },
};

/** Members of release 0.3.0 plan a takeover from this alone. */
const DESCRIBE_EXISTING: MemberCall<null, ExistingServer> = {
  method: "describe-existing",
  deadlineMs: 8_000,
  answer: async (called) => {
    const { existing } = await askSupervisor(
      called,
      { kind: "describe-existing" },
      DESCRIBE_EXISTING.deadlineMs,
    );
    if (existing === undefined) throw new Error("its supervisor runs an older release");
    return existing;
  },
};

/** What PostgreSQL makes of rules for connections. */
export const TRY_ACCESS: MemberCall<{ readonly lines: AccessLines }, { readonly trial: AccessTrial }> = {
  method: "try-access",
  deadlineMs: TRIAL_MS,
  answer: async (called, { lines }) => {
    if (called.supervisor === null) return { trial: { kind: "untried", why: "there is no PostgreSQL" } };
    // The supervisor checks each field before it believes one.
    const { trial } = await askSupervisor(called, { kind: "try-access", lines }, TRIAL_MS);
    return { trial: trial ?? { kind: "untried", why: "its supervisor runs an older release" } };
  },
};

/** Makes or lists backups, in the directory that the member's own file names. */
export const BACKUPS: MemberCall<
  { readonly isNew: boolean; readonly operationId?: string },
  { readonly backups: BackupReport | null }
> = {
  method: "backups",
  deadlineMs: 10_000,
  answer: async (called, { isNew, ...operation }) => {
    const { backupDirectory: directory, memberName: member } = called;
    if (directory === null || called.supervisor === null) {
      if (isNew) throw new Error("its configuration names no directory for backups (postgres.backup-dir)");
      return { backups: null };
    }
    const question: SupervisorRequest =
      isNew === true
        ? { ...operation, kind: "make-backup", directory, member }
        : { kind: "list-backups", directory };
    return { backups: (await askSupervisor(called, question, BACKUPS.deadlineMs)).backups ?? null };
  },
};

/** The primary writes WAL that a backup or a restore needs. */
export const PREPARE: MemberCall<{ readonly what: Preparation }, { readonly written: WalEnd | null }> = {
  method: "prepare",
  deadlineMs: 25_000,
  answer: async ({ probe }, { what }) => {
    if (probe === null) throw new Error("this member has no PostgreSQL");
    return { written: await probe.prepare(what, PREPARE.deadlineMs - 1_000) };
  },
};

/** To recover a backup, and what became of it. */
export const RESTORE: MemberCall<RestoreQuestion, { readonly restore: RestoreReport | null }> = {
  method: "restore",
  deadlineMs: 60_000,
  answer: async (called, question) => {
    if (called.supervisor === null) return { restore: null };
    // The supervisor checks each field before it believes one.
    const { restore } = await askSupervisor(called, question, RESTORE.deadlineMs);
    if (restore === undefined) throw new Error("its supervisor is of an older release");
    return { restore };
  },
};

/** What the member found of the declared roles and databases. */
export const DECLARED_REPORT: MemberCall<null, DeclaredReport> = {
  method: "declared-report",
  deadlineMs: 3_000,
  answer: async ({ catalogLoop }) => {
    if (catalogLoop === null) throw new Error("this member has no PostgreSQL");
    return catalogLoop.report;
  },
};

/** What logical replication does on the primary. */
export const REPLICATION_REPORT: MemberCall<null, ReplicationReport> = {
  method: "replication-report",
  deadlineMs: 8_000,
  answer: async ({ catalogLoop }) => {
    if (catalogLoop === null) throw new Error("this member has no PostgreSQL");
    return catalogLoop.replication();
  },
};

/** What the hook of the primary's host says of a switchover; `why`: nothing shall be handed over. */
const BEFORE_SWITCHOVER: MemberCall<{ readonly to: string }, { readonly why: string | null }> = {
  method: "before-switchover",
  // Longer than a hook may take, shorter than whoever asked for the switchover waits.
  deadlineMs: 25_000,
  answer: async ({ hooks }, { to }) => {
    if (typeof to !== "string" || !parseMemberName(to).ok)
      throw new Error("a switchover goes to a member that has a name");
    const asked = hooks === null ? ok(null) : await hooks.beforeSwitchover(to);
    return { why: asked.ok ? null : asked.error };
  },
};

/** Asks the hook of the primary's host; the error says why nothing shall be handed over. */
export async function mayHandOver(
  consensus: Consensus,
  self: CalledMember,
  primaryId: MemberId,
  to: string,
): Promise<Result<null, string>> {
  const answer = await callMember(consensus, self, primaryId, BEFORE_SWITCHOVER, { to });
  if (!answer.ok) return answer;
  return answer.value.why === null ? ok(null) : err(answer.value.why);
}

/** What the server says of its parameters; `names` null: of all. */
export const READ_SETTINGS: MemberCall<{ readonly names: readonly string[] | null }, ServerSettings> = {
  method: "read-settings",
  deadlineMs: 2 * SETTINGS_MS,
  answer: async (called, { names }) => {
    const { probe } = called;
    if (probe === null) throw new Error("this member has no PostgreSQL");
    const [settings, { look: report }] = await Promise.all([
      probe.settings(Array.isArray(names) ? names.map(String) : null, SETTINGS_MS),
      askSupervisor(called, { kind: "look" }, SETTINGS_MS),
    ]);
    const { takenOut = [], rewritten = [] } = report;
    return { ...settings, takenOut, rewritten };
  },
};

/** Whether PostgreSQL would start with these parameters. */
export const TRY_PARAMETERS: MemberCall<
  { readonly parameters: Parameters; readonly major?: number },
  TriedParameters
> = {
  method: "try-parameters",
  deadlineMs: TRY_MS,
  answer: async ({ supervisor }, request) => {
    if (supervisor === null) throw new Error("this member has no PostgreSQL");
    // The supervisor reads every name and value of it.
    const answer = await supervisor.request({ ...request, kind: "try-parameters" }, TRY_MS);
    if (answer.ok) return { kind: "fits" };
    return { kind: answer.code === "program-failed" ? "refused" : "unknown", why: answer.message };
  },
};

const CALLS: readonly MemberCall<never, unknown>[] = [
  LIST_FORKS,
  RELOAD,
  UNLOGGED_TABLES,
  DESCRIBE_MACHINE,
  DESCRIBE_EXISTING,
  DESCRIBE_HOST,
  CLOSE_FORMER_WAYS,
  TRY_ACCESS,
  DECLARED_REPORT,
  REPLICATION_REPORT,
  BEFORE_SWITCHOVER,
  READ_SETTINGS,
  TRY_PARAMETERS,
  RESTORE,
  BACKUPS,
  PREPARE,
];
