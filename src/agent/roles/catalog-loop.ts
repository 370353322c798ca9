/**
 * Keeps roles and databases as they are declared (`roadmap/0007-declared-roles.md`). Only the primary's
 * member does this, and replication brings the changes to the standbys. The loop is separate from the
 * member's main loop, so that a locked catalog delays nothing else.
 *
 * Each check reads a cheap fingerprint of the shared catalogs. If something has changed or is due, the loop
 * reads the catalogs, plans the statements, runs them, and checks again. Only a check that changes nothing
 * publishes the state of the declarations.
 *
 * A difference in a declaration that was already in effect is drift: somebody has changed the object by hand.
 * Drift is reverted, or with the policy `report` only reported.
 */

import type { Epoch } from "../../base/ids.ts";
import type { DeclaredStatus } from "../../cluster/observation.ts";
import type { ReplicationReport } from "../../cluster/replication/logical-replication.ts";
import { heldSubscriptions, type SubscriptionPlace } from "../../cluster/replication/paused-subscriptions.ts";
import type {
  PublicationChanges,
  PublicationEffects,
  Refusals,
} from "../../cluster/replication/replica-identity.ts";
import type { SubscriptionTrouble } from "../../cluster/replication/subscriptions.ts";
import type {
  CatalogFailure,
  CorrectedDrift,
  DeclaredProblem,
  DeclaredReport,
  ObservedCatalog,
} from "../../cluster/roles/catalog.ts";
import {
  type DeclaredSpec,
  databaseSpecOf,
  insideQuestions,
  roleSpecOf,
} from "../../cluster/roles/declared.ts";
import { type DeclaredDrop, DROP_TARGETS_LEVEL, type DropTargets } from "../../cluster/roles/drop-targets.ts";
import { endedOverlaps } from "../../cluster/roles/login-pair.ts";
import { effectsOf, refusalsIn } from "../../decision/replication/judge-publications.ts";
import { withoutRemovedSlots } from "../../decision/replication/plan-declared-slots.ts";
import type { CatalogPlan, CatalogStep } from "../../decision/roles/catalog-step.ts";
import { newTargets, withDropsGuarded } from "../../decision/roles/guard-drops.ts";
import { planCatalog } from "../../decision/roles/plan-catalog.ts";
import { noteForRecord, proposeFound, record } from "../members/note-for-record.ts";
import { type OwnMember, reigns, servesWrites } from "../own-member.ts";
import type { CatalogPort } from "../ports.ts";
import type { SubscriptionWatch } from "../replication/subscription-watch.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";

export interface CatalogLoopOptions extends OwnMember {
  readonly catalog: CatalogPort;
  readonly watch: Pick<SubscriptionWatch, "troubles" | "isAnyUnwell" | "noteLeft">;
}

/** The interval between checks, which is how soon a manual change is noticed. */
const LOOK_MS = 5_000;
/** How often the contents of databases are read. The shared catalogs do not show changes of them. */
const INSIDE_MS = 60_000;
/**
 * How often the contents of databases are read while a declaration is pending, or a subscription or slot has
 * a problem. The publisher may be back, or a conflicting table may have been emptied.
 */
const TROUBLED_MS = 5_000;
const TROUBLES_MAX = 10;
const REFUSALS_MAX = 5;
/**
 * The interval while restored data waits for its promotion. It is short, because the restored subscriptions
 * may run until this loop sees the promotion and pauses them.
 */
const PROMOTION_MS = 20;
const PASSING_RETRY_MS = 2_000;
/**
 * The first wait before an impossible step is tried again. Somebody may have removed the cause in a way that
 * the fingerprint does not show. The wait doubles with each failure.
 */
const IMPOSSIBLE_RETRY_MS = 20_000;
const IMPOSSIBLE_RETRY_MS_MAX = 320_000;
const CORRECTED_MAX = 20;
/** The maximum number of names in one log line or event. */
const NAMES_LOGGED = 10;

/**
 * What a check saw that had nothing left to do. `atMs` is its time by the monotonic clock, and `now` by
 * PostgreSQL's clock.
 */
interface Settled {
  readonly revision: number;
  readonly fingerprint: string;
  readonly atMs: number;
  readonly now: string;
  /** The roles whose old password had expired, as `endedOverlaps` returns them. */
  readonly ended: string;
}

interface Failed extends CatalogFailure {
  readonly pauseMs: number;
  readonly retryAtMs: number;
}

/** The failure of a step that PostgreSQL accepts, but that is due again afterwards. */
const IN_VAIN: CatalogFailure = {
  isPassing: false,
  message:
    "PostgreSQL accepted the change, but does not show it in its catalogs. It may store the value in another form, another role may have granted the privilege, or somebody keeps reverting the change.",
};

const NOTHING: DeclaredReport = { revision: null, problems: [], corrected: [] };

export class CatalogLoop extends LoopBase<CatalogLoopOptions> implements SideLoop {
  readonly name = "declared-roles";
  readonly needsPostgres = true;
  readonly atStop = "interrupt";
  readonly retryMs = PASSING_RETRY_MS;
  readonly reports = () => ({ declared: this.status });
  /**
   * The last check that had nothing left to do. While its fingerprint and revision stay the same, the shared
   * catalogs need not be read again.
   */
  #settled: Settled | null = null;
  /**
   * The revision up to which the declarations were in effect once. If one of them differs now, somebody has
   * changed the object by hand.
   */
  #inForce = 0;
  #failed = new Map<string, Failed>();
  /** The keys of the steps that the last check applied. */
  #done: ReadonlySet<string> = new Set();
  /**
   * How often each step was applied since the last check that had nothing left to do. The count detects two
   * steps that undo each other.
   */
  readonly #times = new Map<string, number>();
  /**
   * The subscriptions that a restore has paused, according to the replication origins that mark them in the
   * data. Null if they have not been read yet.
   */
  #paused: { readonly epoch: Epoch | undefined; readonly marked: readonly SubscriptionPlace[] } | null = null;
  /**
   * The OIDs that the declared drops refer to, while the feature level is too low to record them in the
   * cluster state. Null if there was no check since this member became primary.
   */
  #ownTargets: DropTargets | null = null;
  #report = NOTHING;
  #refusals: readonly Refusals[] = [];

  /** The result of the last check. It is empty unless this member's PostgreSQL is the primary. */
  get report(): DeclaredReport {
    return this.#report;
  }

  /**
   * Null if this member is not the primary, or if nothing is declared and no subscription is paused or has a
   * problem.
   */
  get status(): DeclaredStatus | null {
    const { revision, problems } = this.#report;
    const marked = this.#paused?.marked ?? [];
    const isDeclared = this.options.consensus.state.spec.declared !== undefined;
    const troubles = [...this.#unmetSubscriptions(), ...this.options.watch.troubles].slice(0, TROUBLES_MAX);
    if (!servesWrites(this.options) || (!isDeclared && marked.length + troubles.length === 0)) return null;
    const count = (state: DeclaredProblem["state"]) => problems.filter((each) => each.state === state).length;
    return {
      revision,
      impossible: count("impossible"),
      drift: count("drift"),
      pending: count("pending"),
      ...(marked.length === 0 ? {} : { pausedSubscriptions: marked }),
      ...(troubles.length === 0 ? {} : { subscriptionTroubles: troubles }),
      ...(this.#refusals.length === 0 ? {} : { refusals: this.#refusals.slice(0, REFUSALS_MAX) }),
    };
  }

  #unmetSubscriptions(): readonly SubscriptionTrouble[] {
    return this.#report.problems.flatMap(({ name: database, what = "", state, reason: detail }) => {
      const [, name] = /^subscription (.*)$/.exec(what) ?? [];
      const named = detail.includes(what) ? detail : `The ${what}: ${detail}`;
      return name === undefined || state !== "impossible"
        ? []
        : [{ database, name, kind: "unmet" as const, detail: named }];
    });
  }

  /**
   * Returns the present state of logical replication on this primary. Rejects if PostgreSQL does not answer.
   */
  replication(): Promise<ReplicationReport> {
    const { consensus, catalog } = this.options;
    return catalog.replication(consensus.state.spec.declared?.databases ?? {});
  }

  /**
   * Predicts the effects of these changes of publications, which are given by database. Rejects if PostgreSQL
   * does not answer.
   */
  async foresee(
    changes: Readonly<Record<string, PublicationChanges>>,
  ): Promise<readonly PublicationEffects[]> {
    const effects: PublicationEffects[] = [];
    for (const [database, each] of Object.entries(changes)) {
      const facts = await this.options.catalog.publicationFacts(database, each);
      if (facts !== null) effects.push(effectsOf(database, each, facts));
    }
    return effects;
  }

  wakesOn(): string {
    const { spec, reign } = this.options.consensus.state;
    return `${spec.declared?.revision} ${reign?.epoch} ${reign?.fence === null}`;
  }

  close(): Promise<void> {
    return this.options.catalog.close();
  }

  async turn(): Promise<Pause> {
    const { consensus } = this.options;
    if (!servesWrites(this.options)) {
      this.#paused = null;
      this.#ownTargets = null;
      const isRestoredHere = () => {
        const { reign, restorePause } = consensus.state;
        return reigns(this.options) && reign?.epoch === restorePause?.epoch;
      };
      await this.#rest();
      return isRestoredHere()
        ? PROMOTION_MS
        : { until: () => servesWrites(this.options) || isRestoredHere() };
    }
    await this.#keepPaused();
    const { declared } = consensus.state.spec;
    if (declared === undefined) {
      this.#ownTargets = {};
      await this.#rest();
    }
    const pauseMs = declared === undefined ? LOOK_MS : await this.#look(declared);
    const isIdle = declared === undefined && this.#paused?.marked.length === 0;
    return isIdle ? { until: () => !servesWrites(this.options) } : pauseMs;
  }

  /**
   * Pauses the subscriptions after a restore, and reads which are still paused. Only a restore pauses
   * subscriptions this way, and it starts a new epoch. So once none is paused, PostgreSQL is not queried
   * again in that epoch.
   */
  async #keepPaused(): Promise<void> {
    const { consensus, catalog } = this.options;
    const { reign, restorePause } = consensus.state;
    const epoch = reign?.epoch;
    if (this.#paused?.epoch === epoch && this.#paused?.marked.length === 0) return;
    this.#paused = { epoch, marked: await catalog.keepPaused(restorePause ?? null) };
  }

  /**
   * Compares the declarations with the catalogs, and applies the steps that are due.
   * @returns the milliseconds until the next check.
   */
  async #look(declared: DeclaredSpec): Promise<number> {
    const { catalog, clock, consensus } = this.options;
    const held = heldSubscriptions(consensus.state.restorePause, this.#paused?.marked ?? []);
    const { fingerprint, now } = await catalog.glance();
    const ended = endedOverlaps(declared, now);
    const settled = this.#settled;
    const isSame =
      settled !== null &&
      fingerprint === settled.fingerprint &&
      declared.revision === settled.revision &&
      ended === settled.ended;
    const inside = insideQuestions(declared);
    const nowMs = clock.nowMs();
    const isTroubled =
      this.options.watch.isAnyUnwell ||
      this.#report.problems.some(
        ({ what = "", state }) => state === "pending" || /^(?:subscription|logical slot) /.test(what),
      );
    const isInsideDue =
      inside.size > 0 && nowMs - (this.#settled?.atMs ?? nowMs) >= (isTroubled ? TROUBLED_MS : INSIDE_MS);
    if (settled !== null && fingerprint !== settled.fingerprint) this.#hurry();
    if (isSame && !isInsideDue && nowMs < this.#retryAtMs()) return LOOK_MS;
    const observed = await catalog.read(inside);
    const targets = await this.#dropTargets(declared, observed);
    const { slotsBeforeLoss, featureLevel } = consensus.state;
    const wanted = planCatalog(declared, observed, held, slotsBeforeLoss, featureLevel);
    const plan = withDropsGuarded(wanted, declared, observed, targets);
    const { due, drifted } = this.#sort(plan, declared);
    // After a change the observed catalogs are out of date, so the check is repeated at once. Only a check
    // that changes nothing publishes its result.
    if (await this.#carryOut(due, declared)) return 0;
    this.#publish(plan, drifted, declared);
    this.#refusals = [...inside.keys()].flatMap((name) => this.#refusalsIn(name, observed));
    this.#settled = { revision: declared.revision, fingerprint, atMs: nowMs, now, ended };
    this.#inForce = declared.revision;
    this.#times.clear();
    await this.#note(declared);
    const roles = Object.fromEntries(plan.replaced.map((name) => [name, null]));
    const forgotten =
      plan.replaced.length > 0 ? { roles } : withoutRemovedSlots(declared, this.#report.problems);
    const { generation, spec } = consensus.state;
    if (forgotten !== null && spec.declared?.revision === declared.revision)
      await proposeFound(this.options, { kind: "declare", generation, changes: forgotten });
    return Math.max(PASSING_RETRY_MS, Math.min(LOOK_MS, this.#retryAtMs() - clock.nowMs()));
  }

  /**
   * Returns the published tables of a database on which PostgreSQL refuses updates or deletes because of
   * their replica identity. While the database cannot be read, the previous finding remains valid.
   */
  #refusalsIn(name: string, { databases }: ObservedCatalog): readonly Refusals[] {
    const inside = databases.get(name)?.inside;
    if (inside === null) return this.#refusals.filter(({ database }) => database === name);
    const found = inside?.logical === undefined ? [] : [refusalsIn(name, inside.logical.identities)];
    return found.filter(({ count }) => count > 0);
  }

  /**
   * Records in the cluster state which OID each new drop refers to, and returns the targets of all drops.
   * Rejects without a Raft majority, so that the check is repeated.
   */
  async #dropTargets(declared: DeclaredSpec, observed: ObservedCatalog): Promise<DropTargets> {
    const { consensus } = this.options;
    const { featureLevel, dropTargets = {}, declaredInForce = 0 } = consensus.state;
    if (featureLevel < DROP_TARGETS_LEVEL) {
      // Only this member's memory has the targets. A drop that was declared before its first check may have
      // been applied already, so it gets no target.
      const isFirst = this.#ownTargets === null;
      const found = newTargets(declared, observed, this.#ownTargets ?? {}, () => isFirst);
      this.#ownTargets = { ...this.#ownTargets, ...found };
      return this.#ownTargets;
    }
    const isStale = ({ sort, name, inside }: DeclaredDrop) =>
      sort !== "role" &&
      declared.drift === "report" &&
      (databaseSpecOf(declared, inside ?? name)?.since ?? 0) <= declaredInForce;
    const targets = newTargets(declared, observed, dropTargets, isStale);
    if (Object.keys(targets).length === 0) return dropTargets;
    if (!(await record(this.options, { kind: "note-drops", targets })))
      throw new Error("the objects to be dropped could not be recorded in the cluster state");
    return { ...targets, ...consensus.state.dropTargets };
  }

  /**
   * Shortens the waits of the impossible steps. Somebody has changed the catalogs, which may have removed the
   * obstacle.
   */
  #hurry(): void {
    for (const [key, failed] of this.#failed) {
      if (failed.isPassing || failed.pauseMs <= IMPOSSIBLE_RETRY_MS) continue;
      const triedAtMs = failed.retryAtMs - failed.pauseMs;
      const pauseMs = IMPOSSIBLE_RETRY_MS;
      this.#failed.set(key, { ...failed, pauseMs, retryAtMs: triedAtMs + pauseMs });
    }
  }

  #retryAtMs(): number {
    return Math.min(
      Number.POSITIVE_INFINITY,
      ...[...this.#failed.values()].map(({ retryAtMs }) => retryAtMs),
    );
  }

  /** Returns the steps to run now, and the steps that are held back because drift is only to be reported. */
  #sort(
    { steps }: CatalogPlan,
    declared: DeclaredSpec,
  ): { readonly due: readonly CatalogStep[]; readonly drifted: readonly CatalogStep[] } {
    const { clock, consensus } = this.options;
    const keys = new Set(steps.map((step) => keyOf(step, declared)));
    for (const key of this.#failed.keys()) if (!keys.has(key)) this.#failed.delete(key);
    const isReported = declared.drift === "report";
    const told = consensus.state.declaredInForce ?? 0;
    const isHeldBack = (step: CatalogStep) =>
      sinceOf(step, declared) <= told && !this.#isNewlyDue(step) && !this.#failed.has(keyOf(step, declared));
    const drifted = isReported ? steps.filter(isHeldBack) : [];
    const isHeld = new Set(drifted);
    const nowMs = clock.nowMs();
    const due = steps.filter((step) => {
      const failed = this.#failed.get(keyOf(step, declared));
      return !isHeld.has(step) && (failed === undefined || failed.retryAtMs <= nowMs);
    });
    return { due, drifted };
  }

  /**
   * Checks whether the step became due through the passing of time or a change on a publisher, since the last
   * check that had nothing left to do. Such a step is no drift.
   */
  #isNewlyDue({ dueAt, isUpkeep }: CatalogStep): boolean {
    // The `epochFloor` of a recovery is its wall-clock time. An expiry before the recovery is not treated as
    // new, because the data may have had later password rotations than the recovered state knows. The same
    // holds for a state that was mirrored from another site.
    const { epochFloor = 0, declaredUnsureAtMs = 0 } = this.options.consensus.state;
    const recoveredAt = new Date(Math.max(epochFloor, declaredUnsureAtMs)).toISOString();
    return isUpkeep === true || (dueAt !== undefined && dueAt > (this.#settled?.now ?? recoveredAt));
  }

  /** Runs the steps, and remembers which ones failed. @returns whether anything was changed. */
  async #carryOut(due: readonly CatalogStep[], declared: DeclaredSpec): Promise<boolean> {
    if (due.length === 0) {
      this.#done = new Set();
      return false;
    }
    const { catalog, clock, log } = this.options;
    const isVain = (key: string) => this.#done.has(key) || (this.#times.get(key) ?? 0) >= 2;
    const vain = due.filter((step) => isVain(keyOf(step, declared)));
    const tried = due.filter((step) => !vain.includes(step));
    const results = await catalog.run(
      tried.map(({ statement }) => statement),
      this.options.watch.noteLeft,
    );
    const hasChangedExtensions = tried.some((step, index) => isExtension(step) && results[index] === null);
    const done: CatalogStep[] = [];
    for (const [index, step] of [...tried, ...vain].entries()) {
      // A step that is still due after it was applied is treated as failed. Otherwise it would be repeated
      // for ever.
      const failure = index < tried.length ? (results[index] ?? null) : IN_VAIN;
      const key = keyOf(step, declared);
      if (failure === null) {
        this.#failed.delete(key);
        this.#times.set(key, (this.#times.get(key) ?? 0) + 1);
        done.push(step);
        continue;
      }
      // The extension may require another extension that was created after it. The next check follows at
      // once, and tries again.
      if (isExtension(step) && !failure.isPassing && hasChangedExtensions) continue;
      const before = this.#failed.get(key);
      const pauseMs = pauseAfter(failure, before);
      const isNews = before?.message !== failure.message;
      this.#failed.set(key, { ...failure, pauseMs, retryAtMs: clock.nowMs() + pauseMs });
      if (isNews) log.warn("declared.failed", { ...step.item, what: step.what, why: failure.message });
    }
    this.#done = new Set(done.map((step) => keyOf(step, declared)));
    this.#tell(done, declared);
    this.#tellDropped(done, declared);
    return done.length > 0;
  }

  /** Logs the applied steps, and adds those that reverted a manual change to the report. */
  #tell(done: readonly CatalogStep[], declared: DeclaredSpec): void {
    const { clock, log } = this.options;
    if (done.length === 0) return;
    const troubled = new Set(this.#report.problems.map(({ kind, name }) => `${kind} ${name}`));
    const drift = done.filter(
      (step) =>
        sinceOf(step, declared) <= this.#inForce &&
        !this.#isNewlyDue(step) &&
        !troubled.has(`${step.item.kind} ${step.item.name}`),
    );
    const corrected: readonly CorrectedDrift[] = drift.map(({ item, what }) => ({
      ...item,
      what,
      atMs: clock.wallMs(),
    }));
    for (const { kind, name, what } of corrected.slice(0, NAMES_LOGGED))
      log.warn("declared.drift-corrected", { kind, name, what });
    this.#report = {
      ...this.#report,
      corrected: [...this.#report.corrected, ...corrected].slice(-CORRECTED_MAX),
    };
    const names = [...new Set(done.map(({ item }) => item.name))];
    log.info("declared.applied", { statements: done.length, names: names.slice(0, NAMES_LOGGED) });
  }

  /**
   * Records an event for the dropped roles. Whoever creates a role that the spec declares as absent must be
   * able to find out why it disappeared.
   */
  #tellDropped(done: readonly CatalogStep[], declared: DeclaredSpec): void {
    const all = done.flatMap(({ item, statement }) =>
      statement.kind === "drop-role" && roleSpecOf(declared, item.name)?.isOnce !== true
        ? [statement.role]
        : [],
    );
    const dropped = { names: all.slice(0, NAMES_LOGGED).join(", "), unnamed: all.slice(NAMES_LOGGED).length };
    if (all.length > 0) void noteForRecord(this.options, { kind: "note-drops", targets: {}, dropped });
  }

  #publish(
    { steps, impossible }: CatalogPlan,
    drifted: readonly CatalogStep[],
    declared: DeclaredSpec,
  ): void {
    const held = drifted.map(({ item, what }) => ({
      ...item,
      what,
      state: "drift" as const,
      reason: `Differs from the spec: ${what}.`,
    }));
    const failed = steps.flatMap((step): readonly DeclaredProblem[] => {
      const failure = this.#failed.get(keyOf(step, declared));
      if (failure === undefined) return [];
      const state = failure.isPassing ? "pending" : "impossible";
      return [{ ...step.item, what: step.what, state, reason: failure.message }];
    });
    this.#report = {
      ...this.#report,
      revision: declared.revision,
      problems: [...impossible, ...failed, ...held],
    };
  }

  /**
   * With the drift policy `report`, records in the cluster state that this revision was in effect, once
   * nothing is pending. Any later difference is drift, also for the next primary.
   */
  async #note({ drift, revision }: DeclaredSpec): Promise<void> {
    const { consensus } = this.options;
    const isDue = drift === "report" && (consensus.state.declaredInForce ?? 0) < revision;
    if (isDue && this.#report.problems.every(({ state }) => state !== "pending"))
      await proposeFound(this.options, { kind: "note-declared", revision });
  }

  /**
   * Forgets all findings and closes the sessions, because this member is not the primary or nothing is
   * declared.
   */
  async #rest(): Promise<void> {
    if (this.#report !== NOTHING) await this.options.catalog.close();
    this.#settled = null;
    this.#inForce = 0;
    this.#done = new Set();
    this.#times.clear();
    this.#failed.clear();
    this.#refusals = [];
    this.#report = NOTHING;
  }
}

function pauseAfter({ isPassing }: CatalogFailure, before: Failed | undefined): number {
  if (isPassing) return PASSING_RETRY_MS;
  if (before === undefined || before.isPassing) return IMPOSSIBLE_RETRY_MS;
  return Math.min(before.pauseMs * 2, IMPOSSIBLE_RETRY_MS_MAX);
}

function isExtension({ statement }: CatalogStep): boolean {
  return "extension" in statement;
}

function sinceOf({ item }: CatalogStep, declared: DeclaredSpec): number {
  const role = item.kind === "role" ? roleSpecOf(declared, item.name) : databaseSpecOf(declared, item.name);
  return role?.since ?? 0;
}

/**
 * Returns the key under which a step's attempts are remembered. It contains the declaration's generation, so
 * a declaration that is sent again is tried again at once.
 */
function keyOf(step: CatalogStep, declared: DeclaredSpec): string {
  return `${sinceOf(step, declared)} ${JSON.stringify(step.statement)}`;
}
