/**
 * `guacamole recover from-backup`, as work of the member: it goes on without the command line.
 *
 * ```
 *   copy ──> open the state ──> recover ──> store the state ──> adopt the data ──> writable
 *   └──── a crash: from the beginning ────┘ └────────── a crash: from here ──────────┘
 * ```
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
import type { FounderOptions } from "../bootstrap/founder-options.ts";
import type { Aim } from "../cluster/backup/restore-plan.ts";
import type { Consensus } from "../cluster/consensus.ts";
import { endsFor } from "../cluster/members/recover-group.ts";
import type { Operation } from "../cluster/state.ts";
import type { MemberProcessOptions } from "../host/member-options.ts";
import type { Enrolment } from "../host/members/enrolment.ts";
import { refusal } from "../host/members/membership.ts";
import type { SupervisorLink } from "../host/supervisor-link.ts";
import { describeNewCluster } from "./describe-new-cluster.ts";
import { askSupervisor, NotRecovered, recoverLost, restoreCommandFor } from "./recover-lost.ts";

const COMMAND = "guacamole recover from-backup";
const POLL_MS = 200;
const AGAIN = "Run the same command again: it continues.";

/** The parts of the control plane that a recovery uses. */
interface RunningMember {
  readonly selfId: MemberId;
  readonly consensus: Consensus;
  readonly supervisor: SupervisorLink | null;
}

export interface FromBackupHost {
  readonly enrolment: Enrolment;
  readonly isMember: () => boolean;
  /** Null: it is starting, or belongs to no cluster. */
  readonly plane: () => RunningMember | null;
  readonly asOwner: FounderOptions["asOwner"];
}

/** A hash, so that the secret keys are not kept. */
function keyOf(body: FromBackupBody): string {
  return Bun.CryptoHasher.hash("sha256", JSON.stringify(body), "hex");
}

function questionKeyOf({ drill: _drill, confirm: _confirm, ...body }: FromBackupBody): string {
  return keyOf(body);
}

export class FromBackup {
  readonly #options: MemberProcessOptions;
  readonly #host: FromBackupHost;
  #shown: FromBackupDocument | null = null;
  /** Of the request whose work runs, or whose result nobody has seen. */
  #key: string | null = null;
  /** The work waits for a request with this key, apart from `drill` and `confirm`. */
  #question: { readonly key: string; readonly answer: (body: FromBackupBody) => void } | null = null;

  constructor(options: MemberProcessOptions, host: FromBackupHost) {
    this.#options = options;
    this.#host = host;
  }

  show(): FromBackupDocument | null {
    if (this.#shown?.result != null) this.#key = null;
    return this.#shown;
  }

  /** @param canAsk somebody would answer a question. A request without it is the answer to go on. */
  begin(body: FromBackupBody, aim: Aim, canAsk: boolean): Result<FromBackupDocument, Refusal> {
    const key = keyOf(body);
    if (this.#question?.key === questionKeyOf(body) && (body.drill === true || !canAsk)) {
      this.#question.answer(body);
      [this.#key, this.#question] = [key, null];
      this.#tell("creating the cluster");
    }
    if (this.#shown !== null && this.#key === key) return ok(this.#shown);
    if (this.#key !== null && this.#shown?.result === null) {
      const hint =
        "Run the command with the same options to follow it, or restart guacamole here to abandon it.";
      return err(
        refusal(409, "operation-running", "A backup is being recovered here, with other options.", hint),
      );
    }
    const begun = { progress: "looking for the backup", failure: null, result: null };
    [this.#key, this.#shown] = [key, begun];
    const { log } = this.#options;
    this.#run(body, aim, key, canAsk).then(
      (result) => {
        log.info("recover.done", { backup: result.backup, reached: result.reached, missing: result.missing });
        this.#shown = { progress: "done", failure: null, result };
      },
      (error: unknown) => {
        const { message, hint, output } =
          error instanceof NotRecovered ? error : new NotRecovered(messageOf(error));
        log.warn("recover.failed", { message });
        [this.#key, this.#shown] = [
          null,
          { progress: "failed", failure: { message, hint, output }, result: null },
        ];
      },
    );
    return ok(begun);
  }

  #tell(progress: string): void {
    this.#shown = { progress, failure: null, result: null };
  }

  #ask(body: FromBackupBody, question: string): Promise<FromBackupBody> {
    const { promise, resolve } = Promise.withResolvers<FromBackupBody>();
    this.#question = { key: questionKeyOf(body), answer: resolve };
    this.#shown = { progress: "waiting for an answer", failure: null, question, result: null };
    return promise;
  }

  async #run(body: FromBackupBody, aim: Aim, key: string, canAsk: boolean): Promise<NewClusterDocument> {
    const { enrolment, isMember, plane } = this.#host;
    if (!isMember() || enrolment.isBegun) {
      const onProgress = (clause: string) => this.#tell(clause);
      const ask = canAsk ? (question: string) => this.#ask(body, question) : null;
      const enrolled = await enrolment.enrol({
        command: COMMAND,
        key,
        afterRestart: "the cluster exists then, the command continues all the same",
        makeMembership: async () => ok(await recoverLost(this.#options, { body, aim, onProgress, ask })),
      });
      if (!enrolled.ok) throw new NotRecovered(enrolled.error.message, enrolled.error.hint);
    }
    const started = plane();
    if (started === null)
      throw new NotRecovered("This member belongs to a cluster, and is starting.", "Try again in a moment.");
    return this.#adopt(started, body);
  }

  async #adopt(
    { supervisor, consensus, selfId }: RunningMember,
    body: FromBackupBody,
  ): Promise<NewClusterDocument> {
    const { config } = this.#options;
    const seen =
      supervisor === null
        ? null
        : await askSupervisor(supervisor, { kind: "describe-restore", isPatient: true });
    const { restore = null, look } = seen ?? {};
    const { reign } = consensus.state;
    // A copy that an interrupted run has left must never replace the data of a cluster that this host has joined since.
    const isInPlace = restore?.phase === "in-place" || restore?.phase === "adopted";
    const isAwaited =
      reign !== null && endsFor(reign, selfId) && (isInPlace || look?.dataDirectory.kind === "absent");
    if (supervisor === null || restore?.lone?.found === undefined || !(isAwaited || isInPlace))
      throw new NotRecovered(
        "This member belongs to a cluster already.",
        "'guacamole status' shows it. To restore the data of a running cluster, use 'guacamole restore begin'.",
      );
    if (body.drill === true && consensus.state.isDrill !== true)
      throw new NotRecovered(
        "An earlier run without --drill created this cluster, so it is not a drill.",
        "If the old cluster is still running, stop guacamole and PostgreSQL here at once, empty this host, and run the command again.",
      );
    if (isAwaited) {
      this.#tell("starting PostgreSQL with the recovered data");
      const adopted = await this.#host.asOwner("POST", "/v1/restore/adopt", { member: config.name });
      if (!adopted.ok) throw new NotRecovered(adopted.error.why, AGAIN);
    }
    await this.#untilWritable();
    const described = describeNewCluster(
      config,
      consensus.state,
      restore,
      { backup: restore.lone.backup, ...restore.lone.found },
      restoreCommandFor(consensus.state.spec, body),
    );
    // The operation is ended from the supervisor's record. Only that record goes: the host had no data before.
    const isAdopting = ({ kind, status }: Operation) => kind === "restore-adopt" && status === "running";
    while (consensus.state.operations.some(isAdopting)) await this.#options.clock.sleep(POLL_MS);
    if (restore.keptIn === null) await askSupervisor(supervisor, { kind: "forget-restore" });
    return described;
  }

  async #untilWritable(): Promise<void> {
    while (true) {
      const answer = await this.#host.asOwner("GET", "/v1/cluster");
      const cluster = answer.ok ? (answer.value as ClusterDocument) : null;
      if (cluster?.isWritable === true) return;
      const own = cluster?.members.find(({ name }) => name === this.#options.config.name);
      const why = answer.ok
        ? [cluster?.writableReason, own?.detail].filter((each) => each != null)
        : [answer.error.why];
      this.#tell(`not writable yet: ${why.join("; ")}`);
      await this.#options.clock.sleep(POLL_MS);
    }
  }
}
