/**
 * Implements `guacamole recover from-backup`, which creates a new cluster from a backup of a lost one. The
 * member does the work, so the recovery continues if the command line exits.
 *
 * 1. Copy the backup.
 * 2. Decrypt the cluster state that the backup contains.
 * 3. Replay the archived WAL on the copy.
 * 4. Store the cluster state, which makes this host a member.
 * 5. Adopt the recovered data.
 * 6. Wait until the cluster accepts writes.
 *
 * After a crash in steps 1 to 3, the repeated command starts from the beginning. After a crash in a later
 * step, it resumes from step 4.
 */
import type {
  FromBackupBody,
  FromBackupDocument,
  NewClusterDocument,
} from "../api/backup/from-backup-documents.ts";
import type { Refusal } from "../api/http/ports.ts";
import type { ClusterDocument } from "../api/status/cluster-documents.ts";
import type { MemberId } from "../base/ids.ts";
import { messageOf } from "../base/message-of.ts";
import { err, ok, type Result } from "../base/result.ts";
import type { BootstrapperOptions } from "../bootstrap/bootstrapper-options.ts";
import type { ParsedTarget } from "../cluster/backup/restore-plan.ts";
import type { Consensus } from "../cluster/consensus.ts";
import { isRecoveryPromoting } from "../cluster/members/recover-group.ts";
import type { Operation } from "../cluster/state.ts";
import type { MemberProcessOptions } from "../host/member-options.ts";
import type { Enrolment } from "../host/members/enrolment.ts";
import { refusal } from "../host/members/membership.ts";
import type { SupervisorLink } from "../host/supervisor-link.ts";
import { describeNewCluster } from "./describe-new-cluster.ts";
import { askSupervisor, RecoveryError, recoverLostCluster, restoreCommandFor } from "./recover-lost.ts";

const COMMAND = "guacamole recover from-backup";
const POLL_MS = 200;
const RETRY_HINT = "Run the same command again: it continues.";

/** The components of the control plane that a recovery uses. */
interface RunningMember {
  readonly selfId: MemberId;
  readonly consensus: Consensus;
  readonly supervisor: SupervisorLink | null;
}

export interface FromBackupHost {
  readonly enrolment: Enrolment;
  readonly isMember: () => boolean;
  /** Returns the running control plane, or null if the member is still starting or belongs to no cluster. */
  readonly controlPlane: () => RunningMember | null;
  readonly asOwner: BootstrapperOptions["asOwner"];
}

/**
 * Returns a hash that identifies a request. Only the hash is retained, because the request contains secret
 * keys.
 */
function requestHashOf(body: FromBackupBody): string {
  return Bun.CryptoHasher.hash("sha256", JSON.stringify(body), "hex");
}

/** Returns the hash of the options that decide which data is recovered, and not what becomes of it. */
function dataHashOf(body: FromBackupBody): string {
  const { drill: _drill, name: _name, ownBackups: _ownBackups, confirm: _confirm, ...dataOptions } = body;
  return requestHashOf(dataOptions);
}

export class RecoveryFromBackup {
  readonly #options: MemberProcessOptions;
  readonly #host: FromBackupHost;
  #status: FromBackupDocument | null = null;
  /** The hash of the request whose recovery is running, or whose result nobody has fetched yet. */
  #requestHash: string | null = null;
  /**
   * Set while the recovery waits for the operator to answer a prompt. The operator answers by repeating the
   * request, which is recognised by `key`, its `dataHashOf`.
   */
  #pendingPrompt: { readonly key: string; readonly answer: (body: FromBackupBody) => void } | null = null;

  constructor(options: MemberProcessOptions, host: FromBackupHost) {
    this.#options = options;
    this.#host = host;
  }

  /** Returns the status of the latest recovery, or null if none was started. */
  show(): FromBackupDocument | null {
    if (this.#status?.result != null) this.#requestHash = null;
    return this.#status;
  }

  /**
   * Starts a recovery, or returns the status of the recovery that the same request has already started.
   * @param canAsk whether an operator is there to answer a prompt. If a prompt is pending, repeating the
   * request without `canAsk`, or with `drill`, answers the prompt, and the recovery continues.
   */
  begin(body: FromBackupBody, target: ParsedTarget, canAsk: boolean): Result<FromBackupDocument, Refusal> {
    const key = requestHashOf(body);
    if (this.#pendingPrompt?.key === dataHashOf(body) && (body.drill === true || !canAsk)) {
      this.#pendingPrompt.answer(body);
      [this.#requestHash, this.#pendingPrompt] = [key, null];
      this.#reportProgress("creating the cluster");
    }
    if (this.#status !== null && this.#requestHash === key) return ok(this.#status);
    if (this.#requestHash !== null && this.#status?.result === null) {
      const hint =
        "Run the command with the same options to follow it, or restart guacamole here to abandon it.";
      return err(
        refusal(409, "operation-running", "A backup is being recovered here, with other options.", hint),
      );
    }
    const initialStatus = { progress: "looking for the backup", failure: null, result: null };
    [this.#requestHash, this.#status] = [key, initialStatus];
    const { log } = this.#options;
    this.#run(body, target, key, canAsk).then(
      (result) => {
        log.info("recover.done", { backup: result.backup, reached: result.reached, missing: result.missing });
        this.#status = { progress: "done", failure: null, result };
      },
      (error: unknown) => {
        const { message, hint, output } =
          error instanceof RecoveryError ? error : new RecoveryError(messageOf(error));
        log.warn("recover.failed", { message });
        [this.#requestHash, this.#status] = [
          null,
          { progress: "failed", failure: { message, hint, output }, result: null },
        ];
      },
    );
    return ok(initialStatus);
  }

  #reportProgress(progress: string): void {
    this.#status = { progress, failure: null, result: null };
  }

  #promptOperator(body: FromBackupBody, question: string): Promise<FromBackupBody> {
    const { promise, resolve } = Promise.withResolvers<FromBackupBody>();
    this.#pendingPrompt = { key: dataHashOf(body), answer: resolve };
    this.#status = { progress: "waiting for an answer", failure: null, question, result: null };
    return promise;
  }

  async #run(
    body: FromBackupBody,
    target: ParsedTarget,
    key: string,
    canAsk: boolean,
  ): Promise<NewClusterDocument> {
    const { enrolment, isMember, controlPlane: plane } = this.#host;
    if (!isMember() || enrolment.isBegun) {
      const onProgress = (clause: string) => this.#reportProgress(clause);
      const ask = canAsk ? (question: string) => this.#promptOperator(body, question) : null;
      const enrolled = await enrolment.enrol({
        command: COMMAND,
        key,
        remedyAfterRestart: "the cluster exists then, the command continues all the same",
        createMembership: async () =>
          ok(await recoverLostCluster(this.#options, { body, target: target, onProgress, ask })),
      });
      if (!enrolled.ok) throw new RecoveryError(enrolled.error.message, enrolled.error.hint);
    }
    const runningMember = plane();
    if (runningMember === null)
      throw new RecoveryError("This member belongs to a cluster, and is starting.", "Try again in a moment.");
    return this.#adoptRecoveredData(runningMember, body);
  }

  async #adoptRecoveredData(
    { supervisor, consensus, selfId }: RunningMember,
    body: FromBackupBody,
  ): Promise<NewClusterDocument> {
    const { config } = this.#options;
    const response =
      supervisor === null
        ? null
        : await askSupervisor(supervisor, { kind: "describe-restore", isPatient: true });
    const { restore = null, look } = response ?? {};
    const { reign } = consensus.state;
    // Recovered data is adopted only if the recovery's fence names this member, and the data is already in
    // place or the data directory is empty. A copy that remains from an interrupted run must never replace
    // the data of a cluster that this host has joined since.
    const isInPlace = restore?.phase === "in-place" || restore?.phase === "adopted";
    const needsAdoption =
      reign !== null &&
      isRecoveryPromoting(reign, selfId) &&
      (isInPlace || look?.dataDirectory.kind === "absent");
    if (supervisor === null || restore?.lone?.found === undefined || !(needsAdoption || isInPlace))
      throw new RecoveryError(
        "This member belongs to a cluster already.",
        "'guacamole status' shows it. To restore the data of a running cluster, use 'guacamole restore begin'.",
      );
    if (body.drill === true && consensus.state.isDrill !== true)
      throw new RecoveryError(
        "An earlier run without --drill created this cluster, so it is not a drill.",
        "If the old cluster is still running, stop guacamole and PostgreSQL here at once, empty this host, and run the command again.",
      );
    const { name, ownStorage } = consensus.state;
    if ((body.name ?? name) !== name || (body.ownBackups !== undefined && ownStorage === undefined))
      throw new RecoveryError(
        `An earlier run with other options created the copy '${name}'.`,
        "Run the command with those options to continue. For another copy, stop guacamole and PostgreSQL here, and empty this host.",
      );
    if (needsAdoption) {
      this.#reportProgress("starting PostgreSQL with the recovered data");
      const adopted = await this.#host.asOwner("POST", "/v1/restore/adopt", { member: config.name });
      if (!adopted.ok) throw new RecoveryError(adopted.error.why, RETRY_HINT);
    }
    await this.#untilWritable();
    const document = describeNewCluster(
      config,
      consensus.state,
      restore,
      { backup: restore.lone.backup, ...restore.lone.found },
      restoreCommandFor(consensus.state.spec, body),
    );
    // The `restore-adopt` operation is completed on the basis of the supervisor's record of the restore, so
    // that record must stay until then. `forget-restore` removes only the record, because the host had no
    // earlier data.
    const isAdopting = ({ kind, status }: Operation) => kind === "restore-adopt" && status === "running";
    while (consensus.state.operations.some(isAdopting)) await this.#options.clock.sleep(POLL_MS);
    if (restore.keptIn === null) await askSupervisor(supervisor, { kind: "forget-restore" });
    return document;
  }

  async #untilWritable(): Promise<void> {
    while (true) {
      const answer = await this.#host.asOwner("GET", "/v1/cluster");
      const cluster = answer.ok ? (answer.value as ClusterDocument) : null;
      if (cluster?.isWritable === true) return;
      const localMember = cluster?.members.find(({ name }) => name === this.#options.config.name);
      const why = answer.ok
        ? [cluster?.writableReason, localMember?.detail].filter((each) => each != null)
        : [answer.error.why];
      this.#reportProgress(`not writable yet: ${why.join("; ")}`);
      await this.#options.clock.sleep(POLL_MS);
    }
  }
}
