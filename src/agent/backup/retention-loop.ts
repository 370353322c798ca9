/**
 * Runs on the leader, and removes the backups and WAL that have expired under the retention policy, for all
 * hosts. The loop sleeps on the other members, and while there is neither a retention policy nor an open
 * removal.
 */

import { messageOf } from "../../base/message-of.ts";
import type { Retention } from "../../cluster/backup/backups-spec.ts";
import type { ExpiryReport, Hindrance, RetentionTrouble } from "../../cluster/backup/expiry.ts";
import { restoreCommandOf } from "../../cluster/parameters/parameters.ts";
import { leads } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";
import { hasWork, Removal } from "./removal.ts";
import { type Survey, type SurveyOptions, surveyStorage } from "./survey-storage.ts";

const SOON_MS = 1_000;
/**
 * The longest interval between iterations. It is long because each iteration lists the backups on every host,
 * and a storage provider may charge for that.
 */
const LATE_MS = 900_000;
/**
 * How long a removal may be blocked before that becomes a warning. Restores and checks of a large database
 * take hours.
 */
const HELD_MS_TOLD = 6 * 3_600_000;
/** How long a request waits for its removal. After that time the removal continues in the background. */
const ANSWER_MS = 20_000;

export class RetentionLoop extends LoopBase<SurveyOptions> implements SideLoop {
  readonly name = "retention";
  readonly retryMs = LATE_MS;
  /** When the member stops, a running removal is left to the supervisors and to the next leader. */
  readonly atStop = "leave";
  readonly reports = () => ({ retention: this.status });
  #isStopped = false;
  #round: Promise<Pause> | null = null;
  #failures: readonly Hindrance[] = [];
  /** The problems of hosts on which the WAL archive was not found. */
  #doubts: readonly Hindrance[] = [];
  /**
   * For each backup or WAL file whose removal is blocked, the time on the monotonic clock since which it has
   * been blocked.
   */
  #heldSince = new Map<string, number>();
  /**
   * The last result of `wakesOn`, and when it changed on the monotonic clock. The backoff is measured from
   * that time.
   */
  #news = { text: "", atMs: 0 };
  #status: readonly RetentionTrouble[] = [];

  /** The retention's current problems. Null if there are no problems, or another member is the leader. */
  get status(): readonly RetentionTrouble[] | null {
    return this.#status.length > 0 && this.#isActive() ? this.#status : null;
  }

  close(): void {
    this.#isStopped = true;
  }

  /**
   * Reports which backups and WAL are retained and which expire. Unless `isDryRun` is set, a removal runs
   * first.
   * @param tried a retention policy that replaces the spec's policy in the report.
   * @throws {Error} if this member is not the leader, or there is no retention policy.
   */
  async report(isDryRun: boolean, tried?: Retention): Promise<ExpiryReport> {
    const { consensus, clock } = this.options;
    if (!this.#isActive(tried)) throw new Error("not the Raft leader, or no retention policy is set");
    if (!isDryRun) {
      await new Removal(this.options).endGrace();
      const answered = new AbortController();
      // A round that is already running may have surveyed the storage before the caller's change, so a new
      // round follows it.
      const fresh = Promise.resolve(this.#round).then(() => this.#once());
      await Promise.race([fresh, clock.sleep(ANSWER_MS, answered.signal)]);
      answered.abort();
      this.driver.wake();
    }
    const wasRunning = consensus.state.expiry?.backups != null;
    const survey = await surveyStorage({ ...this.options, isAwaited: true }, tried);
    const { backups, cut, holds, obstacle, withOldWal, doubts, isComplete } = survey;
    const isRunning = wasRunning || consensus.state.expiry?.backups != null;
    const all = [...holds, ...(obstacle === null ? [] : [obstacle]), ...unsetWalDirectory(survey)];
    return {
      backups,
      walFrom: survey.stores.some(({ removesWal }) => removesWal) ? (cut?.before ?? null) : null,
      hasOldWal: withOldWal.length > 0,
      holds: [...new Map(all.map(({ why, remedy }) => [why, { why, remedy }])).values()].filter(
        ({ why }) => !doubts.some((each) => each.why === why),
      ),
      failures: [...(isRunning ? [] : this.#failures), ...doubts],
      isComplete,
      isRunning,
    };
  }

  #isActive(tried?: Retention): boolean {
    const { state } = this.options.consensus;
    const hasTask = (tried ?? state.spec.backups?.retention) !== undefined || state.expiry?.backups != null;
    return hasTask && leads(this.options) && !this.#isStopped;
  }

  /**
   * The result changes with the spec, with the primary's timeline, with a confirmation, and whenever an
   * operation starts or finishes.
   */
  wakesOn(): string {
    if (!this.#isActive()) return "";
    const { generation, reign, operations, unconfirmed } = this.options.consensus.state;
    const running = operations.filter(({ status }) => status === "running").map(({ id }) => id);
    return `${generation} ${reign?.lineage?.timeline} ${operations.at(-1)?.id} ${running} ${unconfirmed?.length}`;
  }

  async turn(): Promise<Pause> {
    if (this.#isActive()) return this.#once();
    [this.#status, this.#failures, this.#doubts] = [[], [], []];
    this.#heldSince.clear();
    return { until: () => this.#isActive() };
  }

  #once(): Promise<Pause> {
    this.#round ??= this.#look()
      .catch((error: unknown) => {
        this.options.log.error("retention.failed", { error: messageOf(error) });
        this.#status = [{ code: "expiry-failed", why: messageOf(error), remedy: "See the leader's log." }];
        return LATE_MS;
      })
      .finally(() => {
        this.#round = null;
      });
    return this.#round;
  }

  async #look(): Promise<Pause> {
    const { consensus, clock, log } = this.options;
    const text = this.wakesOn();
    if (text !== this.#news.text) this.#news = { text, atMs: clock.nowMs() };
    const survey = await surveyStorage(this.options);
    const removal = new Removal(this.options);
    const isOpen = survey.state.expiry?.backups != null;
    if (isOpen) await removal.end(survey);
    else if (hasWork(survey)) await removal.run(survey);
    if (!isOpen && survey.obstacle === null) this.#failures = removal.failures;
    for (const { why } of removal.failures) log.warn("retention.not-removed", { why });
    this.#note(survey);
    const nowMs = clock.nowMs();
    const isUnsettled =
      hasWork(survey) || survey.obstacle !== null || survey.holds.length + survey.doubts.length > 0;
    // Most obstacles disappear within seconds. The longer an obstacle lasts, the less often it is checked.
    const retryMs = isUnsettled ? (nowMs - this.#news.atMs) / 4 : LATE_MS;
    const dueMs = (survey.dueAtMs ?? Number.POSITIVE_INFINITY) - clock.wallMs();
    // A backup that leaves the recovery window also restarts the backoff.
    if (dueMs <= Math.min(retryMs, LATE_MS)) this.#news = { text, atMs: nowMs + Math.max(0, dueMs) };
    // Survey again soon if this iteration has just finished an open removal, or has left its own removal
    // open.
    if (isOpen ? survey.isStill : consensus.state.expiry?.backups != null) return SOON_MS;
    return Math.max(SOON_MS, Math.min(retryMs, dueMs, LATE_MS));
  }

  #note(survey: Survey): void {
    const nowMs = this.options.clock.nowMs();
    this.#heldSince = new Map(survey.holds.map(({ kept }) => [kept, this.#heldSince.get(kept) ?? nowMs]));
    const held = survey.holds.filter(
      ({ kept }) => nowMs - (this.#heldSince.get(kept) ?? nowMs) >= HELD_MS_TOLD,
    );
    const told = (code: RetentionTrouble["code"], [first]: readonly Hindrance[]) =>
      first === undefined ? [] : [{ code, why: first.why, remedy: first.remedy }];
    // While an obstacle prevents checking the archive, the previous findings remain valid.
    if (survey.obstacle === null || survey.doubts.length > 0) this.#doubts = survey.doubts;
    this.#status = [
      ...told("expiry-failed", [...this.#failures, ...this.#doubts]),
      ...told("expiry-held", held),
      ...told("wal-dir-unset", unsetWalDirectory(survey)),
    ];
  }
}

function unsetWalDirectory({ state, stores, isComplete }: Survey): readonly Hindrance[] {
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
