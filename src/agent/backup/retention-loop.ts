/**
 * Runs on the leader, and removes the backups and WAL that have expired under the retention policy, for all
 * hosts. The loop sleeps on the other members, and while there is neither a retention policy nor an open
 * removal.
 */

import { messageOf } from "../../base/message-of.ts";
import type { Retention } from "../../cluster/backup/backups-spec.ts";
import type { ExpiryReport, RetentionProblem, RetentionWarning } from "../../cluster/backup/expiry.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import { isReadyLeader } from "../this-member.ts";
import type { IterationPause } from "../wakeable-loop.ts";
import { hasRemovalWork, Removal } from "./removal.ts";
import { type StorageSurvey, type SurveyOptions, surveyStorage } from "./survey-storage.ts";

const INTERVAL_MS_MIN = 1_000;
/**
 * The longest interval between iterations. It is long because each iteration lists the backups on every host,
 * and a storage provider may charge for that.
 */
const INTERVAL_MS_MAX = 900_000;
/**
 * How long a removal may be blocked before that becomes a warning. Restores and checks of a large database
 * take hours.
 */
const BLOCKED_WARNING_AFTER_MS = 6 * 3_600_000;
/** How long a request waits for its removal. After that time the removal continues in the background. */
const REQUEST_WAIT_MS_MAX = 20_000;

export class RetentionLoop extends LoopBase<SurveyOptions> implements SideLoop {
  readonly name = "retention";
  readonly retryMs = INTERVAL_MS_MAX;
  /** When the member stops, a running removal is left to the supervisors and to the next leader. */
  readonly iterationOnStop = "leave";
  readonly reports = () => ({ retention: this.status });
  #isStopped = false;
  #runningRound: Promise<IterationPause> | null = null;
  #failures: readonly RetentionProblem[] = [];
  /** The problems of hosts on which the WAL archive was not found. */
  #archiveLookupProblems: readonly RetentionProblem[] = [];
  /**
   * For each backup or WAL file whose removal is blocked, the time on the monotonic clock since which it has
   * been blocked.
   */
  #blockedSinceMs = new Map<string, number>();
  /**
   * The last result of `wakeKey`, a text whose change wakes this loop, and when it changed on the monotonic
   * clock. The backoff is measured from that time.
   */
  #lastWakeKey = { text: "", atMs: 0 };
  #status: readonly RetentionWarning[] = [];

  /** The retention's current problems. Null if there are no problems, or another member is the leader. */
  get status(): readonly RetentionWarning[] | null {
    return this.#status.length > 0 && this.#isActive() ? this.#status : null;
  }

  close(): void {
    this.#isStopped = true;
  }

  /**
   * Reports which backups and WAL are retained and which expire. Unless `isDryRun` is set, a removal runs
   * first.
   * @param proposedRetention a retention policy that replaces the spec's policy in the report.
   * @throws {Error} if this member is not the leader, or there is no retention policy.
   */
  async report(isDryRun: boolean, proposedRetention?: Retention): Promise<ExpiryReport> {
    const { consensus, clock } = this.options;
    if (!this.#isActive(proposedRetention))
      throw new Error("not the Raft leader, or no retention policy is set");
    if (!isDryRun) {
      await new Removal(this.options).endGracePeriod();
      const waitController = new AbortController();
      // A round that is already running may have surveyed the storage before the caller's change, so a new
      // round follows it.
      const newRound = Promise.resolve(this.#runningRound).then(() => this.#runOrJoinRound());
      await Promise.race([newRound, clock.sleep(REQUEST_WAIT_MS_MAX, waitController.signal)]);
      waitController.abort();
      this.driver.wake();
    }
    const wasRunning = consensus.state.expiry?.backups != null;
    const survey = await surveyStorage({ ...this.options, isAwaited: true }, proposedRetention);
    const { backups, cut, holds, obstacle, storesWithOldWal, archiveLookupProblems, isComplete } = survey;
    const isRunning = wasRunning || consensus.state.expiry?.backups != null;
    const hindrances = [
      ...holds,
      ...(obstacle === null ? [] : [obstacle]),
      ...describeUnsetWalDirectory(survey),
    ];
    return {
      backups,
      walFrom: survey.stores.some(({ removesWal }) => removesWal) ? (cut?.before ?? null) : null,
      hasOldWal: storesWithOldWal.length > 0,
      holds: [...new Map(hindrances.map(({ why, remedy }) => [why, { why, remedy }])).values()].filter(
        ({ why }) => !archiveLookupProblems.some((each) => each.why === why),
      ),
      failures: [...(isRunning ? [] : this.#failures), ...archiveLookupProblems],
      isComplete,
      isRunning,
    };
  }

  #isActive(proposedRetention?: Retention): boolean {
    const { state } = this.options.consensus;
    const hasTask =
      (proposedRetention ?? state.spec.backups?.retention) !== undefined || state.expiry?.backups != null;
    return hasTask && isReadyLeader(this.options) && !this.#isStopped;
  }

  /**
   * Returns a text whose change wakes this loop. It changes with the spec, with the primary's timeline, with
   * the number of warnings that await an operator's confirmation, and whenever an operation starts or
   * finishes.
   */
  wakeKey(): string {
    if (!this.#isActive()) return "";
    const { generation, reign, operations, unconfirmed } = this.options.consensus.state;
    const running = operations.filter(({ status }) => status === "running").map(({ id }) => id);
    return `${generation} ${reign?.lineage?.timeline} ${operations.at(-1)?.id} ${running} ${unconfirmed?.length}`;
  }

  async iterate(): Promise<IterationPause> {
    if (this.#isActive()) return this.#runOrJoinRound();
    [this.#status, this.#failures, this.#archiveLookupProblems] = [[], [], []];
    this.#blockedSinceMs.clear();
    return { until: () => this.#isActive() };
  }

  #runOrJoinRound(): Promise<IterationPause> {
    this.#runningRound ??= this.#surveyAndRemove()
      .catch((error: unknown) => {
        this.options.log.error("retention.failed", { error: messageOf(error) });
        this.#status = [{ code: "expiry-failed", why: messageOf(error), remedy: "See the leader's log." }];
        return INTERVAL_MS_MAX;
      })
      .finally(() => {
        this.#runningRound = null;
      });
    return this.#runningRound;
  }

  async #surveyAndRemove(): Promise<IterationPause> {
    const { consensus, clock, log } = this.options;
    const wakeKey = this.wakeKey();
    if (wakeKey !== this.#lastWakeKey.text) this.#lastWakeKey = { text: wakeKey, atMs: clock.nowMs() };
    const survey = await surveyStorage(this.options);
    const removal = new Removal(this.options);
    const isRemovalOpen = survey.state.expiry?.backups != null;
    if (isRemovalOpen) await removal.finish(survey);
    else if (hasRemovalWork(survey)) await removal.run(survey);
    if (!isRemovalOpen && survey.obstacle === null) this.#failures = removal.failures;
    for (const { why } of removal.failures) log.warn("retention.not-removed", { why });
    this.#updateStatus(survey);
    const nowMs = clock.nowMs();
    const needsRetry =
      hasRemovalWork(survey) ||
      survey.obstacle !== null ||
      survey.holds.length + survey.archiveLookupProblems.length > 0;
    // Most obstacles disappear within seconds. The longer an obstacle lasts, the less often it is checked.
    const retryMs = needsRetry ? (nowMs - this.#lastWakeKey.atMs) / 4 : INTERVAL_MS_MAX;
    const dueMs = (survey.dueAtMs ?? Number.POSITIVE_INFINITY) - clock.wallMs();
    // A backup that leaves the recovery window also restarts the backoff.
    if (dueMs <= Math.min(retryMs, INTERVAL_MS_MAX))
      this.#lastWakeKey = { text: wakeKey, atMs: nowMs + Math.max(0, dueMs) };
    // Survey again soon if this iteration has just finished an open removal, or has left its own removal
    // open.
    if (isRemovalOpen ? survey.areAllHostsIdle : consensus.state.expiry?.backups != null)
      return INTERVAL_MS_MIN;
    return Math.max(INTERVAL_MS_MIN, Math.min(retryMs, dueMs, INTERVAL_MS_MAX));
  }

  #updateStatus(survey: StorageSurvey): void {
    const nowMs = this.options.clock.nowMs();
    this.#blockedSinceMs = new Map(
      survey.holds.map(({ kept }) => [kept, this.#blockedSinceMs.get(kept) ?? nowMs]),
    );
    const longBlocked = survey.holds.filter(
      ({ kept }) => nowMs - (this.#blockedSinceMs.get(kept) ?? nowMs) >= BLOCKED_WARNING_AFTER_MS,
    );
    const firstProblemOf = (code: RetentionWarning["code"], [first]: readonly RetentionProblem[]) =>
      first === undefined ? [] : [{ code, why: first.why, remedy: first.remedy }];
    // While an obstacle prevents checking the archive, the previous findings remain valid.
    if (survey.obstacle === null || survey.archiveLookupProblems.length > 0)
      this.#archiveLookupProblems = survey.archiveLookupProblems;
    this.#status = [
      ...firstProblemOf("expiry-failed", [...this.#failures, ...this.#archiveLookupProblems]),
      ...firstProblemOf("expiry-held", longBlocked),
      ...firstProblemOf("wal-dir-unset", describeUnsetWalDirectory(survey)),
    ];
  }
}

function describeUnsetWalDirectory({
  state,
  stores,
  isComplete,
}: StorageSurvey): readonly RetentionProblem[] {
  const isUnset = isComplete && stores.length > 0 && !stores.some(({ removesWal }) => removesWal);
  if (!isUnset || restoreCommandOf(state.spec) === "") return [];
  return [
    {
      why: "no host has the directory of the WAL archive configured",
      remedy:
        "Archive with 'guacamole backup set --archive-dir'. Or set wal-dir under [backup] of guacamole.toml on each host, and restart guacamole there.",
    },
  ];
}
