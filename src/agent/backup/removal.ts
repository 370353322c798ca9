/**
 * One removal of expired backups and WAL. The removal is committed to the Raft log before any file is
 * deleted. The entry that finishes it records what is gone, according to a fresh listing of the storage.
 * Backups are deleted before WAL, so that no backup is ever listed without its WAL.
 */

import { segmentPositionDigitsOf } from "../../base/wal-names.ts";
import { REMOVE_EXPIRED } from "../../cluster/backup/calls.ts";
import type { RemovalStep, RemovalStepResult, RetentionProblem } from "../../cluster/backup/expiry.ts";
import type { Change } from "../../cluster/command.ts";
import { propose } from "../this-member.ts";
import { type MemberStore, type StorageSurvey, type SurveyOptions, surveyStorage } from "./survey-storage.ts";

const PROPOSE_TIMEOUT_MS = 10_000;

export function expiredBackupNames({ backups }: StorageSurvey): readonly string[] {
  return backups.flatMap(({ name, stays }) => (stays === null ? [name] : []));
}

/** Checks whether the survey found something to delete, and no obstacle to deleting it. */
export function hasRemovalWork(survey: StorageSurvey): boolean {
  const { obstacle, storesWithOldWal, stores } = survey;
  const hasLeftovers = stores.some((each) => each.hasLeftovers);
  return (
    obstacle === null &&
    (expiredBackupNames(survey).length > 0 || storesWithOldWal.length > 0 || hasLeftovers)
  );
}

export class Removal {
  readonly failures: RetentionProblem[] = [];
  readonly #options: SurveyOptions;
  #isPostponed = false;

  constructor(options: SurveyOptions) {
    this.#options = options;
  }

  /**
   * Ends the grace period that follows a shortened retention. This is for a removal that an operator has
   * requested.
   * @throws {Error} if the change is not committed.
   */
  async endGracePeriod(): Promise<void> {
    if (this.#options.consensus.state.retentionShortenedAtMs === undefined) return;
    if (!(await this.#commit({ kind: "end-retention-grace" }))) throw new Error("the Raft commit failed");
  }

  /**
   * Runs the removal that the survey calls for. The removal may remain open in the cluster state, for a later
   * iteration to finish.
   */
  async run(planned: StorageSurvey): Promise<void> {
    const { generation, reign } = planned.state;
    const [expiryId, names] = [this.#options.newId(), expiredBackupNames(planned)];
    if (reign === null) return;
    const targets = {
      backups: names,
      walBefore: planned.storesWithOldWal.length > 0 ? (planned.cut?.before ?? null) : null,
    };
    if (!(await this.#commit({ kind: "begin-expiry", expiryId, ...targets, generation, epoch: reign.epoch })))
      return;
    // From this commit on, no restore or clone picks these backups. A restore or clone that started before
    // the commit shows in this second survey.
    let survey = await surveyStorage(this.#options);
    const namesToRemove = expiredBackupNames(survey).filter((name) => names.includes(name));
    const listsBackupToRemove = ({ backups }: MemberStore) =>
      backups.some(({ name }) => namesToRemove.includes(name));
    const stores =
      survey.obstacle === null
        ? survey.stores.filter((each) => listsBackupToRemove(each) || each.hasLeftovers)
        : [];
    for (const store of stores)
      await this.#runStep(store, { kind: "remove-backups", names: namesToRemove }, expiryId);
    if (stores.length > 0) survey = await surveyStorage(this.#options);
    const storeWithRemainder = survey.stores.find(listsBackupToRemove);
    if (storeWithRemainder !== undefined)
      this.#failIfUnexplained(storeWithRemainder, "a backup is still listed after its removal");
    const { cut } = survey;
    let walBefore: string | null = null;
    if (cut !== null && expiredBackupNames(survey).length === 0)
      for (const store of survey.storesWithOldWal) {
        const result = await this.#runStep(store, { kind: "remove-wal", cut }, expiryId);
        if (result?.hasOldWal === false) walBefore = cut.before;
        else this.#failIfUnexplained(store, `WAL older than ${cut.before} still exists after its removal`);
      }
    // If a step was postponed or is still running, a later iteration records the end of the removal.
    if (!this.#isPostponed) await this.finish(survey, walBefore);
  }

  /**
   * Finishes the removal that is open in the cluster state, whichever leader started it. Nothing happens
   * until all hosts have listed what remains, and none is still deleting.
   * @param removedWalBefore the file before which this process has seen the WAL removed.
   */
  async finish(
    { areAllHostsIdle, backups, cut, storesWithOldWal, archiveLookupProblems }: StorageSurvey,
    removedWalBefore: string | null = null,
  ): Promise<void> {
    const { expiry } = this.#options.consensus.state;
    if (expiry?.backups == null || !areAllHostsIdle) return;
    const removed = expiry.backups.filter((name) => !backups.some((each) => each.name === name));
    const hasNoOldWal = cut !== null && storesWithOldWal.length + archiveLookupProblems.length === 0;
    const plannedWalBefore = expiry.walBefore ?? null;
    const isPlannedWalGone =
      hasNoOldWal &&
      plannedWalBefore !== null &&
      segmentPositionDigitsOf(plannedWalBefore) <= segmentPositionDigitsOf(cut.before);
    const walBefore = removedWalBefore ?? (isPlannedWalGone ? plannedWalBefore : null);
    await this.#commit({ kind: "end-expiry", expiryId: expiry.id, removed, walBefore });
  }

  async #runStep(store: MemberStore, step: RemovalStep, expiryId: string): Promise<RemovalStepResult | null> {
    const answer = await this.#options.ask(store.id, REMOVE_EXPIRED, { step, expiryId });
    if (!answer.ok) this.#recordFailure(store, answer.error);
    this.#isPostponed ||= answer.ok && answer.value.isPutOff === true;
    return answer.ok ? answer.value : null;
  }

  /**
   * Records a failure for a step that had no effect, unless an earlier failure or a postponed step already
   * explains that.
   */
  #failIfUnexplained(store: MemberStore, why: string): void {
    if (this.failures.length === 0 && !this.#isPostponed) this.#recordFailure(store, why);
  }

  #recordFailure({ member }: MemberStore, why: string): void {
    this.failures.push({
      why: `the removal failed on ${member} (${why})`,
      remedy: `On ${member}, let PostgreSQL's system user delete files in the backup storage. Then run 'guacamole backup expire'.`,
    });
  }

  /**
   * Proposes a change.
   * @returns false if the cluster state has changed meanwhile, or this member has lost the leadership. The
   * next iteration then surveys the storage again.
   */
  async #commit(change: Change): Promise<boolean> {
    const result = await propose(this.#options, change, PROPOSE_TIMEOUT_MS, "leader");
    return result.kind === "applied" && result.outcome.ok;
  }
}
