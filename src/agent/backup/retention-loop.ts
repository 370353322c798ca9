/** The leader removes what the retention lets go, for all hosts. Without a retention, and on the other members, it takes no turn. */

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
/** Each turn lists the backups on every host, and a storage may charge for that. */
const LATE_MS = 900_000;
/** Restores and checks of a large database take hours. */
const HELD_MS_TOLD = 6 * 3_600_000;
/** A request waits so long for its removal, which then goes on. */
const ANSWER_MS = 20_000;

export class RetentionLoop extends LoopBase<SurveyOptions> implements SideLoop {
  readonly name = "retention";
  readonly retryMs = LATE_MS;
  /** A removal that runs is left to the supervisors, and to the next leader. */
  readonly atStop = "leave";
  readonly reports = () => ({ retention: this.status });
  #isStopped = false;
  #round: Promise<Pause> | null = null;
  #failures: readonly Hindrance[] = [];
  #doubts: readonly Hindrance[] = [];
  /** By the monotonic clock: since when each backup or WAL file is held, and when there was news last. */
  #heldSince = new Map<string, number>();
  #news = { text: "", atMs: 0 };
  #status: readonly RetentionTrouble[] = [];

  /** Null: nothing is wrong, or another member leads. */
  get status(): readonly RetentionTrouble[] | null {
    return this.#status.length > 0 && this.#isActive() ? this.#status : null;
  }

  close(): void {
    this.#isStopped = true;
  }

  /** What stays and what goes, after a removal unless `isDryRun`. `tried` stands in for the spec's retention in the report. @throws {Error} if this member does not lead. */
  async report(isDryRun: boolean, tried?: Retention): Promise<ExpiryReport> {
    const { consensus, clock } = this.options;
    if (!this.#isActive(tried)) throw new Error("not the Raft leader, or no retention policy is set");
    if (!isDryRun) {
      await new Removal(this.options).endGrace();
      const answered = new AbortController();
      // A round that runs already may have looked before what the caller has done.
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

  /** Changes with the settings, with the primary, with a confirmation, and at the end of each operation. */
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
    // Most obstacles end within seconds, and those that do not are looked at more and more seldom.
    const retryMs = isUnsettled ? (nowMs - this.#news.atMs) / 4 : LATE_MS;
    const dueMs = (survey.dueAtMs ?? Number.POSITIVE_INFINITY) - clock.wallMs();
    // The window's move is news, too.
    if (dueMs <= Math.min(retryMs, LATE_MS)) this.#news = { text, atMs: nowMs + Math.max(0, dueMs) };
    // What an open removal has left, or has just been ended, is looked at soon.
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
    // While an obstacle keeps it from looking at the archive, what was found last stands.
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
