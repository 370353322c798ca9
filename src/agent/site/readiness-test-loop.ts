/**
 * Runs the readiness tests: the Raft leader of a standby cluster has its hosts test what they would need as
 * the primary site. On any other member the loop sets no timer.
 */

import { hashJson } from "../../base/json-hash.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { withDeadlineOr } from "../../base/within.ts";
import type { CallHost } from "../../cluster/host-calls.ts";
import { type SiteFailure, type SiteRequest, siteMessageOf } from "../../cluster/site/exchange.ts";
import type { Link } from "../../cluster/site/link.ts";
import {
  FRESH_TEST_MS_MAX,
  type HandoverRequirements,
  type ReadinessTestAnswer,
  type ReadinessTestRequest,
} from "../../cluster/site/readiness.ts";
import { readinessChecksOf, type StorageFindings } from "../../cluster/site/readiness-checks.ts";
import {
  type ReadinessCheck,
  type ReadinessTestResult,
  STORAGE_TEST_INTERVAL_MS,
  type StorageTestFiles,
  type StorageTestResult,
} from "../../cluster/site/readiness-results.ts";
import { SITE_TIMEOUT_MS } from "../../cluster/site/site-limits.ts";
import { reachableHostsOf, testSiteStorage } from "../../job-launch/probe-site.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import { isReadyLeader, snapshotOf, type ThisMember } from "../this-member.ts";
import type { IterationPause } from "../wakeable-loop.ts";

export interface ReadinessTestLoopOptions extends ThisMember {
  readonly ask: CallHost;
  readonly exchange: (
    link: Link,
    address: string,
    request: SiteRequest & ReadinessTestRequest,
    deadlineMs: number,
  ) => Promise<Result<ReadinessTestAnswer, SiteFailure>>;
}

/**
 * The interval between two comparisons with the primary site's requirements. These comparisons do not access
 * storage.
 */
const COMPARE_INTERVAL_MS = 15_000;
/**
 * The interval between storage tests while the storage fails, a host could not be asked, or the archives are
 * not shown to be separate.
 */
const STORAGE_RETRY_MS = 30_000;
const NO_ANSWER_REASON = "the primary site does not answer";
const REQUIREMENTS_MS_MAX = 5_000;
const ARCHIVE_SEARCH_MS_MAX = 30_000;
/**
 * Requests for a new test within this time share one test. A site switchover asks all members at once, and
 * each of them asks the leader.
 */
const SHARED_TEST_WINDOW_MS = 250;

export class ReadinessTestLoop extends LoopBase<ReadinessTestLoopOptions> implements SideLoop {
  readonly name = "site-trials";
  /** A stop does not wait for the iteration, which may be waiting for storage that hangs. */
  readonly iterationOnStop = "leave";
  readonly reports = () => {
    const { trial } = this;
    const hosts = trial === null ? [] : [...(this.#lastStorageTest?.found.hosts ?? [])];
    const ids = hosts.flatMap(([id, result]) =>
      result.ok && result.value.archive?.state === "lacking" ? [id] : [],
    );
    return { trial, cannotArchive: ids.length === 0 ? null : ids };
  };
  #requirements: HandoverRequirements | null = null;
  #lastStorageTest: { readonly found: StorageFindings; readonly key: string; readonly atMs: number } | null =
    null;
  #lastChecks: { readonly checks: readonly ReadinessCheck[]; readonly atMs: number } | null = null;
  /** The address of the other site's member that answered last. */
  #lastAnsweringAddress: string | null = null;
  /** The queue that keeps tests from overlapping, because they write the same files. */
  #queue: Promise<unknown> = Promise.resolve();
  #freshTest: { readonly done: Promise<void>; readonly askedAtMs: number } | null = null;

  get #isActive(): boolean {
    return isReadyLeader(this.options) && this.options.consensus.state.following != null;
  }

  /** The result of the last test. Null if there is none yet, or this member runs no tests. */
  get trial(): ReadinessTestResult | null {
    if (this.#lastChecks === null || !this.#isActive) return null;
    return {
      checks: this.#lastChecks.checks,
      ageMs: Math.round(this.options.clock.nowMs() - this.#lastChecks.atMs),
    };
  }

  /**
   * Whether the primary site has answered recently. This relies on `LinkLoop`, which slows down if its
   * requests are refused.
   */
  get #isPrimarySiteResponsive(): boolean {
    return (this.options.status()?.link?.heardAgoMs ?? SITE_TIMEOUT_MS) < SITE_TIMEOUT_MS;
  }

  wakeKey(): string {
    if (!this.#isActive) return "";
    const { state, observations } = this.options.consensus;
    const hosts = [...observations.values()].map(({ isConnected, status }) => [
      isConnected,
      status.postgres.kind === "standby" && status.instance,
      status.limits,
      status.stanza?.state,
      status.pooler?.state,
      status.databases,
      status.certificates?.problems,
    ]);
    return JSON.stringify([state.generation, this.#isPrimarySiteResponsive, hosts]);
  }

  async iterate(): Promise<IterationPause> {
    if (!this.#isActive) {
      [this.#requirements, this.#lastStorageTest, this.#lastChecks] = [null, null, null];
      return { until: () => this.#isActive };
    }
    // No test runs during a promotion. The hosts are busy with it, and a server that restarts would fail the
    // test.
    if (this.options.consensus.state.following?.ending !== null) return COMPARE_INTERVAL_MS;
    const answer = this.#isPrimarySiteResponsive
      ? await this.#askPrimarySite({ wantsNeeds: true }, REQUIREMENTS_MS_MAX)
      : err(NO_ANSWER_REASON);
    const needs = answer.ok ? answer.value.needs : undefined;
    this.#requirements = needs ?? this.#requirements;
    const whyNotAsked = answer.ok ? "the primary site did not report its configuration" : answer.error;
    await this.#enqueue(() => this.#runTest(false, needs === undefined ? whyNotAsked : null));
    return COMPARE_INTERVAL_MS;
  }

  /**
   * Runs a new test for a site switchover. If the storage is too slow, it returns the last result with an
   * added check that says so. Returns null if this member runs no tests.
   */
  async testNow(needs: HandoverRequirements): Promise<ReadinessTestResult | null> {
    if (!this.#isActive) return null;
    const { clock, consensus } = this.options;
    this.#requirements = needs;
    if (this.#freshTest === null || clock.nowMs() - this.#freshTest.askedAtMs > SHARED_TEST_WINDOW_MS) {
      const done = this.#enqueue(() => this.#runTest(true, null)).finally(() => {
        if (this.#freshTest?.done === done) this.#freshTest = null;
      });
      this.#freshTest = { done, askedAtMs: clock.nowMs() };
    }
    if ((await withDeadlineOr(this.#freshTest.done, FRESH_TEST_MS_MAX, clock, () => "late")) !== "late")
      return this.trial;
    const { checks = [], ageMs = 0 } = this.trial ?? {};
    const text = `The storage of ${consensus.state.name} did not finish a new readiness test within ${FRESH_TEST_MS_MAX / 1_000} s.`;
    return { checks: [...checks, { subject: "storage", state: "untried", text }], ageMs };
  }

  #enqueue(work: () => Promise<void>): Promise<void> {
    const done = this.#queue.then(work, work);
    this.#queue = done;
    return done;
  }

  /**
   * Tests the storage if that is due, and recomputes all checks.
   * @param whyNotAsked why the primary site is not asked to search its archive, or null if it is asked.
   */
  async #runTest(isForced: boolean, whyNotAsked: string | null): Promise<void> {
    const { ask, clock, consensus } = this.options;
    const key = this.#storageFingerprint();
    let storage = this.#lastStorageTest;
    if (
      isForced ||
      storage?.key !== key ||
      clock.nowMs() - storage.atMs >= storageTestIntervalAfter(storage.found, whyNotAsked === null)
    ) {
      const atMs = clock.nowMs();
      const search = async (files: StorageTestFiles) =>
        whyNotAsked === null ? this.#searchOtherArchive(files) : err(whyNotAsked);
      const snapshot = snapshotOf(this.options);
      const found = await testSiteStorage(
        this.options,
        snapshot,
        consensus.state.link == null ? null : search,
      );
      // A shared archive stays reported while the primary site does not answer, because a missing answer does
      // not make the archives separate.
      const previousSearch = storage?.found.theirs;
      const isStillShared =
        found.theirs?.ok === false && previousSearch?.ok === true && previousSearch.value.hasFile === true;
      storage = {
        found: isStillShared && storage?.key === key ? { ...found, theirs: previousSearch } : found,
        key,
        atMs,
      };
      this.#lastStorageTest = storage;
    }
    const [snapshot, needs] = [snapshotOf(this.options), this.#requirements];
    const hosts = await reachableHostsOf(ask, snapshot, (needs?.libraries.length ?? 0) > 0);
    const view = { state: snapshot.state, hosts, storage: storage.found, needs, wallMs: clock.wallMs() };
    this.#lastChecks = { checks: readinessChecksOf(view), atMs: storage.atMs };
  }

  /** Returns a hash that changes with anything that may change the location of either site's WAL archive. */
  #storageFingerprint(): string {
    const { state, observations } = this.options.consensus;
    const hosts = state.members.map(({ id }) => {
      const observation = observations.get(id);
      return observation?.isConnected === true
        ? [
            observation.status.bootId,
            observation.status.stanza?.state ?? null,
            observation.status.postgres.kind === "standby" && (observation.status.instance ?? null),
          ]
        : null;
    });
    return hashJson([
      state.spec.postgres ?? null,
      hosts,
      this.#requirements?.generation ?? null,
      this.#requirements?.hasArchive ?? null,
    ]);
  }

  async #searchOtherArchive(files: StorageTestFiles): Promise<Result<StorageTestResult, string>> {
    const answer = await this.#askPrimarySite({ seeks: files }, ARCHIVE_SEARCH_MS_MAX);
    if (!answer.ok) return answer;
    const { sought, whyNotSought = "the primary site has not checked that" } = answer.value;
    return sought === undefined ? err(whyNotSought) : ok(sought);
  }

  /**
   * Asks the primary site's members one after the other, until one answers. Asking them in parallel would not
   * help, because each would ask the same primary.
   */
  async #askPrimarySite(
    question: ReadinessTestRequest,
    deadlineMs: number,
  ): Promise<Result<ReadinessTestAnswer, string>> {
    const { consensus, exchange } = this.options;
    const [{ link }, message] = [consensus.state, siteMessageOf(consensus)];
    if (link?.other == null || message === null) return err("no site is linked");
    const addresses = link.other.apiAddresses.toSorted(
      (one, other) =>
        Number(other === this.#lastAnsweringAddress) - Number(one === this.#lastAnsweringAddress),
    );
    for (const address of addresses) {
      const answer = await exchange(link, address, { ...message, ...question }, deadlineMs);
      if (answer.ok) {
        this.#lastAnsweringAddress = address;
        return answer;
      }
    }
    return err(NO_ANSWER_REASON);
  }
}

function storageTestIntervalAfter(
  { hosts, theirs }: StorageFindings,
  isPrimarySiteResponsive: boolean,
): number {
  const hasFailure = [...hosts.values()].some(
    (each) => !each.ok || each.value.archive?.state === "lacking" || each.value.backups?.state === "lacking",
  );
  const isSeparationUnproven =
    isPrimarySiteResponsive && theirs !== null && (!theirs.ok || theirs.value.hasFile === true);
  return hasFailure || isSeparationUnproven ? STORAGE_RETRY_MS : STORAGE_TEST_INTERVAL_MS;
}
