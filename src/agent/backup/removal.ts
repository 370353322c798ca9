/**
 * One removal of expired backups and WAL. The removal is committed to the Raft log before any file is
 * deleted. The entry that finishes it records what is gone, according to a fresh listing of the storage.
 * Backups are deleted before WAL, so that no backup is ever listed without its WAL.
 */

import { positionInName } from "../../base/wal-names.ts";
import { REMOVE_OLD } from "../../cluster/backup/calls.ts";
import type { Hindrance, RemovalStep, StepResult } from "../../cluster/backup/expiry.ts";
import type { Change } from "../../cluster/command.ts";
import { propose } from "../own-member.ts";
import { type Store, type Survey, type SurveyOptions, surveyStorage } from "./survey-storage.ts";

const PROPOSE_MS = 10_000;

export function namesThatGo({ backups }: Survey): readonly string[] {
  return backups.flatMap(({ name, stays }) => (stays === null ? [name] : []));
}

/** Checks whether the survey found something to delete, and no obstacle to deleting it. */
export function hasWork(survey: Survey): boolean {
  const { obstacle, withOldWal, stores } = survey;
  const hasLeftovers = stores.some((each) => each.hasLeftovers);
  return obstacle === null && (namesThatGo(survey).length > 0 || withOldWal.length > 0 || hasLeftovers);
}

export class Removal {
  readonly failures: Hindrance[] = [];
  readonly #options: SurveyOptions;
  #isPutOff = false;

  constructor(options: SurveyOptions) {
    this.#options = options;
  }

  /**
   * Ends the grace period that follows a shortened retention. This is for a removal that an operator has
   * requested.
   * @throws {Error} if the change is not committed.
   */
  async endGrace(): Promise<void> {
    if (this.#options.consensus.state.retentionShortenedAtMs === undefined) return;
    if (!(await this.#commit({ kind: "end-retention-grace" }))) throw new Error("the Raft commit failed");
  }

  /**
   * Runs the removal that the survey calls for. The removal may remain open in the cluster state, for a later
   * iteration to finish.
   */
  async run(planned: Survey): Promise<void> {
    const { generation, reign } = planned.state;
    const [expiryId, names] = [this.#options.newId(), namesThatGo(planned)];
    if (reign === null) return;
    const what = {
      backups: names,
      walBefore: planned.withOldWal.length > 0 ? (planned.cut?.before ?? null) : null,
    };
    if (!(await this.#commit({ kind: "begin-expiry", expiryId, ...what, generation, epoch: reign.epoch })))
      return;
    // From this commit on, no restore or clone picks these backups. A restore or clone that started before
    // the commit shows in this second survey.
    let survey = await surveyStorage(this.#options);
    const going = namesThatGo(survey).filter((name) => names.includes(name));
    const isListed = ({ backups }: Store) => backups.some(({ name }) => going.includes(name));
    const stores =
      survey.obstacle === null ? survey.stores.filter((each) => isListed(each) || each.hasLeftovers) : [];
    for (const store of stores) await this.#take(store, { kind: "remove-backups", names: going }, expiryId);
    if (stores.length > 0) survey = await surveyStorage(this.#options);
    const left = survey.stores.find(isListed);
    if (left !== undefined) this.#failQuietly(left, "a backup is still listed after its removal");
    const { cut } = survey;
    let walBefore: string | null = null;
    if (cut !== null && namesThatGo(survey).length === 0)
      for (const store of survey.withOldWal) {
        const result = await this.#take(store, { kind: "remove-wal", cut }, expiryId);
        if (result?.hasOldWal === false) walBefore = cut.before;
        else this.#failQuietly(store, `WAL older than ${cut.before} still exists after its removal`);
      }
    // If a step was postponed or is still running, a later iteration records the end of the removal.
    if (!this.#isPutOff) await this.end(survey, walBefore);
  }

  /**
   * Finishes the removal that is open in the cluster state, whichever leader started it. Nothing happens
   * until all hosts have listed what remains, and none is still deleting.
   * @param seenGone the file before which this process has seen the WAL removed.
   */
  async end(
    { isStill, backups, cut, withOldWal, doubts }: Survey,
    seenGone: string | null = null,
  ): Promise<void> {
    const { expiry } = this.#options.consensus.state;
    if (expiry?.backups == null || !isStill) return;
    const removed = expiry.backups.filter((name) => !backups.some((each) => each.name === name));
    const isClean = cut !== null && withOldWal.length + doubts.length === 0;
    const planned = expiry.walBefore ?? null;
    const isGone = isClean && planned !== null && positionInName(planned) <= positionInName(cut.before);
    const walBefore = seenGone ?? (isGone ? planned : null);
    await this.#commit({ kind: "end-expiry", expiryId: expiry.id, removed, walBefore });
  }

  async #take(store: Store, step: RemovalStep, expiryId: string): Promise<StepResult | null> {
    const taken = await this.#options.ask(store.id, REMOVE_OLD, { step, expiryId });
    if (!taken.ok) this.#fail(store, taken.error);
    this.#isPutOff ||= taken.ok && taken.value.isPutOff === true;
    return taken.ok ? taken.value : null;
  }

  /**
   * Records a failure for a step that had no effect, unless an earlier failure or a postponed step already
   * explains that.
   */
  #failQuietly(store: Store, why: string): void {
    if (this.failures.length === 0 && !this.#isPutOff) this.#fail(store, why);
  }

  #fail({ member }: Store, why: string): void {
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
    const result = await propose(this.#options, change, PROPOSE_MS, "leader");
    return result.kind === "applied" && result.outcome.ok;
  }
}
