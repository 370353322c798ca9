/**
 * Runs the readiness tests: the Raft leader of a standby cluster has its hosts test what they would need as
 * the primary site. On any other member the loop sets no timer.
 */

import { hashJson } from "../../base/json-hash.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { withinOr } from "../../base/within.ts";
import type { Ask } from "../../cluster/host-calls.ts";
import { type SiteFailure, type SiteRequest, wordOf } from "../../cluster/site/exchange.ts";
import type { Link } from "../../cluster/site/link.ts";
import {
  FRESH_TRIAL_MS,
  type HandoverNeeds,
  type TrialAnswer,
  type TrialQuestion,
} from "../../cluster/site/readiness.ts";
import { SITE_SILENT_MS } from "../../cluster/site/site-limits.ts";
import {
  type Check,
  type SiteTrial,
  STORAGE_TRIAL_MS,
  type StorageTrial,
  type TrialFiles,
} from "../../cluster/site/trials.ts";
import { checksOf, type StorageFindings } from "../../cluster/site/writer-checks.ts";
import { hostsOf, tryStorageOfSite } from "../../job-launch/try-site.ts";
import { leads, type OwnMember, snapshotOf } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";

export interface TrialLoopOptions extends OwnMember {
  readonly ask: Ask;
  readonly exchange: (
    link: Link,
    address: string,
    request: SiteRequest & TrialQuestion,
    deadlineMs: number,
  ) => Promise<Result<TrialAnswer, SiteFailure>>;
}

/**
 * The interval between two comparisons with the primary site's requirements. These comparisons do not access
 * storage.
 */
const COMPARE_MS = 15_000;
/**
 * The interval between storage tests while the storage fails, a host could not be asked, or the archives are
 * not shown to be separate.
 */
const RETRY_MS = 30_000;
const SILENT = "the primary site does not answer";
const NEEDS_MS = 5_000;
const SEEK_MS = 30_000;
/**
 * Requests for a new test within this time share one test. A site switchover asks all members at once, and
 * each of them asks the leader.
 */
const TOGETHER_MS = 250;

export class TrialLoop extends LoopBase<TrialLoopOptions> implements SideLoop {
  readonly name = "site-trials";
  /** A stop does not wait for the iteration, which may be waiting for storage that hangs. */
  readonly atStop = "leave";
  readonly reports = () => {
    const { trial } = this;
    const hosts = trial === null ? [] : [...(this.#storage?.found.hosts ?? [])];
    const ids = hosts.flatMap(([id, tried]) =>
      tried.ok && tried.value.archive?.state === "lacking" ? [id] : [],
    );
    return { trial, cannotArchive: ids.length === 0 ? null : ids };
  };
  #needs: HandoverNeeds | null = null;
  #storage: { readonly found: StorageFindings; readonly key: string; readonly atMs: number } | null = null;
  #last: { readonly checks: readonly Check[]; readonly atMs: number } | null = null;
  /** The address of the other site's member that answered last. */
  #address: string | null = null;
  /** The queue that keeps tests from overlapping, because they write the same files. */
  #queue: Promise<unknown> = Promise.resolve();
  #fresh: { readonly done: Promise<void>; readonly askedAtMs: number } | null = null;

  get #isOn(): boolean {
    return leads(this.options) && this.options.consensus.state.following != null;
  }

  /** The result of the last test. Null if there is none yet, or this member runs no tests. */
  get trial(): SiteTrial | null {
    if (this.#last === null || !this.#isOn) return null;
    return { checks: this.#last.checks, ageMs: Math.round(this.options.clock.nowMs() - this.#last.atMs) };
  }

  /**
   * Whether the primary site has answered recently. This relies on `LinkLoop`, which slows down if its
   * requests are refused.
   */
  get #isWriterHeard(): boolean {
    return (this.options.status()?.link?.heardAgoMs ?? SITE_SILENT_MS) < SITE_SILENT_MS;
  }

  wakesOn(): string {
    if (!this.#isOn) return "";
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
    return JSON.stringify([state.generation, this.#isWriterHeard, hosts]);
  }

  async turn(): Promise<Pause> {
    if (!this.#isOn) {
      [this.#needs, this.#storage, this.#last] = [null, null, null];
      return { until: () => this.#isOn };
    }
    // No test runs during a promotion. The hosts are busy with it, and a server that restarts would fail the
    // test.
    if (this.options.consensus.state.following?.ending !== null) return COMPARE_MS;
    const heard = this.#isWriterHeard ? await this.#askWriter({ wantsNeeds: true }, NEEDS_MS) : err(SILENT);
    const needs = heard.ok ? heard.value.needs : undefined;
    this.#needs = needs ?? this.#needs;
    const unheard = heard.ok ? "the primary site did not report its configuration" : heard.error;
    await this.#inTurn(() => this.#try(false, needs === undefined ? unheard : null));
    return COMPARE_MS;
  }

  /**
   * Runs a new test for a site switchover. If the storage is too slow, it returns the last result with an
   * added check that says so. Returns null if this member runs no tests.
   */
  async tryAfresh(needs: HandoverNeeds): Promise<SiteTrial | null> {
    if (!this.#isOn) return null;
    const { clock, consensus } = this.options;
    this.#needs = needs;
    if (this.#fresh === null || clock.nowMs() - this.#fresh.askedAtMs > TOGETHER_MS) {
      const done = this.#inTurn(() => this.#try(true, null)).finally(() => {
        if (this.#fresh?.done === done) this.#fresh = null;
      });
      this.#fresh = { done, askedAtMs: clock.nowMs() };
    }
    if ((await withinOr(this.#fresh.done, FRESH_TRIAL_MS, clock, () => "late")) !== "late") return this.trial;
    const { checks = [], ageMs = 0 } = this.trial ?? {};
    const text = `The storage of ${consensus.state.name} did not finish a new readiness test within ${FRESH_TRIAL_MS / 1_000} s.`;
    return { checks: [...checks, { subject: "storage", state: "untried", text }], ageMs };
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    const done = this.#queue.then(work, work);
    this.#queue = done;
    return done;
  }

  /**
   * Tests the storage if that is due, and recomputes all checks.
   * @param unheard why the primary site is not asked to search its archive, or null if it is asked.
   */
  async #try(isAfresh: boolean, unheard: string | null): Promise<void> {
    const { ask, clock, consensus } = this.options;
    const key = this.#storageKey();
    let storage = this.#storage;
    if (
      isAfresh ||
      storage?.key !== key ||
      clock.nowMs() - storage.atMs >= pauseAfter(storage.found, unheard === null)
    ) {
      const atMs = clock.nowMs();
      const seek = async (files: TrialFiles) => (unheard === null ? this.#seek(files) : err(unheard));
      const snapshot = snapshotOf(this.options);
      const found = await tryStorageOfSite(
        this.options,
        snapshot,
        consensus.state.link == null ? null : seek,
      );
      // A shared archive stays reported while the primary site does not answer, because a missing answer does
      // not make the archives separate.
      const before = storage?.found.theirs;
      const isStillShared =
        found.theirs?.ok === false && before?.ok === true && before.value.hasFile === true;
      storage = {
        found: isStillShared && storage?.key === key ? { ...found, theirs: before } : found,
        key,
        atMs,
      };
      this.#storage = storage;
    }
    const [snapshot, needs] = [snapshotOf(this.options), this.#needs];
    const hosts = await hostsOf(ask, snapshot, (needs?.libraries.length ?? 0) > 0);
    const view = { state: snapshot.state, hosts, storage: storage.found, needs, wallMs: clock.wallMs() };
    this.#last = { checks: checksOf(view), atMs: storage.atMs };
  }

  /** Returns a key that changes with anything that may move either site's archive. */
  #storageKey(): string {
    const { state, observations } = this.options.consensus;
    const hosts = state.members.map(({ id }) => {
      const seen = observations.get(id);
      return seen?.isConnected === true
        ? [
            seen.status.bootId,
            seen.status.stanza?.state ?? null,
            seen.status.postgres.kind === "standby" && (seen.status.instance ?? null),
          ]
        : null;
    });
    return hashJson([
      state.spec.postgres ?? null,
      hosts,
      this.#needs?.generation ?? null,
      this.#needs?.hasArchive ?? null,
    ]);
  }

  async #seek(files: TrialFiles): Promise<Result<StorageTrial, string>> {
    const answer = await this.#askWriter({ seeks: files }, SEEK_MS);
    if (!answer.ok) return answer;
    const { sought, whyNotSought = "the primary site's release cannot check that" } = answer.value;
    return sought === undefined ? err(whyNotSought) : ok(sought);
  }

  /**
   * Asks the primary site's members one after the other, until one answers. Asking them in parallel would not
   * help, because each would ask the same primary.
   */
  async #askWriter(question: TrialQuestion, deadlineMs: number): Promise<Result<TrialAnswer, string>> {
    const { consensus, exchange } = this.options;
    const [{ link }, word] = [consensus.state, wordOf(consensus)];
    if (link?.other == null || word === null) return err("no site is linked");
    const addresses = link.other.apiAddresses.toSorted(
      (one, other) => Number(other === this.#address) - Number(one === this.#address),
    );
    for (const address of addresses) {
      const answer = await exchange(link, address, { ...word, ...question }, deadlineMs);
      if (answer.ok) {
        this.#address = address;
        return answer;
      }
    }
    return err(SILENT);
  }
}

function pauseAfter({ hosts, theirs }: StorageFindings, isWriterHeard: boolean): number {
  const fails = [...hosts.values()].some(
    (each) => !each.ok || each.value.archive?.state === "lacking" || each.value.backups?.state === "lacking",
  );
  const isOpen = isWriterHeard && theirs !== null && (!theirs.ok || theirs.value.hasFile === true);
  return fails || isOpen ? RETRY_MS : STORAGE_TRIAL_MS;
}
