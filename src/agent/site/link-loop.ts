/**
 * Runs the Raft leader's side of the exchange with the linked site. It reports what this site has committed,
 * and commits what the other site reports. In a standby cluster it also copies the primary site's declared
 * roles and `pg_hba.conf` rules. Without a link the loop sets no timer.
 */

import { messageOf } from "../../base/message-of.ts";
import { err, type Result } from "../../base/result.ts";
import type { Change } from "../../cluster/command.ts";
import {
  authorOf,
  hasHeard,
  newsIn,
  type SiteAnswer,
  type SiteFailure,
  type SiteRequest,
  type SiteWord,
  walOf,
  wordOf,
} from "../../cluster/site/exchange.ts";
import { reportOf } from "../../cluster/site/followed-reign.ts";
import type { Link, LinkStatus } from "../../cluster/site/link.ts";
import { mirrorHashOf, nextMirrorStep } from "../../cluster/site/mirror.ts";
import { SITE_SILENT_MS } from "../../cluster/site/site-limits.ts";
import { newFromFiles } from "../../cluster/spec/secrets.ts";
import { leads, type OwnMember, propose } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import type { Pause } from "../wakeable-loop.ts";

/** Sends a request to the other site's member at this address, and gives up after the deadline. */
export type Exchange = (
  link: Link,
  address: string,
  request: SiteRequest,
  deadlineMs: number,
) => Promise<Result<SiteAnswer, SiteFailure>>;

export interface LinkLoopOptions extends OwnMember {
  readonly exchange: Exchange;
}

/** The interval of the exchange while the other site has acknowledged this site's report. */
const CALM_MS = 1_000;
/**
 * The shortest interval, used while the other site has not acknowledged this site's report. The interval is a
 * tenth of the time waited so far, up to `CALM_MS`.
 */
const URGENT_MS = 5;
/**
 * If the other site's leader has not answered within this time, the next iteration asks all of its members.
 */
const ALONE_MS = 50;
/**
 * The interval while every member of the other site refuses the link. It is long because each refusal is
 * recorded in that site's audit trail.
 */
const REFUSED_MS = 30_000;
const EXCHANGE_MS = 2_000;
const MIRROR_MS = 60_000;
const PROPOSAL_MS = 5_000;

/** What this leader knows of its exchange with the other site. */
interface Contact {
  readonly linkId: string;
  readonly sinceMs: number;
  /** The start time of each request in flight, by address. */
  readonly asking: Map<string, number>;
  readonly failures: Map<string, SiteFailure>;
  /** The address of the other site's leader, as long as it answers. Null otherwise. */
  favourite: string | null;
  last: { readonly word: SiteWord; readonly atMs: number } | null;
  /** Since when the other site has not acknowledged this site's report. Null if it has. */
  untoldSinceMs: number | null;
  isMirroring: boolean;
  whyNotMirrored: string | null;
  /** The link's problem that was logged last. Null if there is none. */
  logged: string | null;
}

export class LinkLoop extends LoopBase<LinkLoopOptions> implements SideLoop {
  readonly name = "site-link";
  /**
   * A stop does not wait for requests in flight. They finish by their deadlines, and their answers are
   * dropped.
   */
  readonly atStop = "leave";
  readonly reports = () => ({ link: this.status });
  /** Null if this member is not the Raft leader, or no site is linked. */
  #contact: Contact | null = null;
  #isStopped = false;

  /**
   * The returned text also changes when this member becomes the leader. That starts an iteration at once,
   * whereas an idle loop would first wait for half a second.
   */
  wakesOn(): string {
    const link = this.#link;
    if (link === null) return "";
    const { state } = this.options.consensus;
    return JSON.stringify([link.id, link.other?.clusterId, reportOf(state), state.generation]);
  }

  close(): void {
    this.#isStopped = true;
    this.#contact = null;
  }

  /** The link's status. Null if this member is not the Raft leader, or no site is linked. */
  get status(): LinkStatus | null {
    const stream = this.#stream;
    if (stream === null) return null;
    const { limits, trial } = this.#contact?.last?.word ?? {};
    return {
      ...stream,
      ...(limits && { limits }),
      ...(trial && { trial: { ...trial, ageMs: trial.ageMs + (stream.heardAgoMs ?? 0) } }),
    };
  }

  get #stream(): LinkStatus | null {
    const contact = this.#contact;
    if (contact === null) return null;
    const nowMs = this.options.clock.nowMs();
    const { last, sinceMs, failures, whyNotMirrored } = contact;
    const heardAgoMs = last === null ? null : Math.round(nowMs - last.atMs);
    if (nowMs - (last?.atMs ?? sinceMs) >= SITE_SILENT_MS) {
      const whys = [...failures].map(([address, { why }]) => `${address}: ${why}`).sort();
      return {
        heardAgoMs,
        lagBytes: null,
        problem: whys.join("; ") || "no member of the other site answers",
      };
    }
    if (last === null) return { heardAgoMs, lagBytes: null, problem: null };
    const [own, theirs] = [walOf(this.options.consensus), last.word.wal];
    const { systemIdentifier } = this.options.consensus.state;
    if (last.word.isUpgrading === true)
      return { heardAgoMs, lagBytes: null, problem: null, isUpgrading: true };
    // WAL positions of two different major versions cannot be compared.
    if (theirs !== null && (theirs.systemIdentifier ?? systemIdentifier) !== systemIdentifier) {
      const keptUpTo = { timeline: theirs.timeline, lsn: theirs.lsn };
      return { heardAgoMs, lagBytes: null, problem: whyNotMirrored, keptUpTo };
    }
    const [writer, follower] = own?.role === "writes" ? [own, theirs] : [theirs, own];
    if (writer?.role !== "writes") return { heardAgoMs, lagBytes: null, problem: whyNotMirrored };
    const { copies } = last.word;
    const isComparable = follower?.role === "streams" && follower.timeline === writer.timeline;
    return {
      heardAgoMs,
      ...(copies === undefined ? {} : { copies: copies.slots.map(({ name }) => name) }),
      lagBytes: isComparable ? Math.max(0, writer.lsn - follower.lsn) : null,
      problem: follower?.role === "streams" ? whyNotMirrored : "the standby cluster is not streaming",
    };
  }

  /** The link. Null if there is none, or this member is not the Raft leader. */
  get #link(): Link | null {
    return leads(this.options) && !this.#isStopped ? (this.options.consensus.state.link ?? null) : null;
  }

  async turn(): Promise<Pause> {
    const { consensus, clock } = this.options;
    const link = this.#link;
    const word = link === null ? null : wordOf(consensus);
    if (link?.other == null || word === null) {
      this.#contact = null;
      if (link !== null) return this.#awaitUse(link);
      // A new leader may have to continue a site switchover without delay, so on a member of a linked site
      // the loop never goes idle.
      return consensus.state.link == null ? { until: () => consensus.state.link != null } : REFUSED_MS;
    }
    const nowMs = clock.nowMs();
    const contact = this.#contact?.linkId === link.id ? this.#contact : newContact(link.id, nowMs);
    this.#contact = contact;
    const { apiAddresses } = link.other;
    for (const address of contact.failures.keys())
      if (!apiAddresses.includes(address)) contact.failures.delete(address);
    const isTold = contact.last !== null && hasHeard(contact.last.word.heard, word.report);
    contact.untoldSinceMs = isTold ? null : (contact.untoldSinceMs ?? nowMs);
    const { favourite, asking } = contact;
    const isUsual =
      favourite !== null &&
      apiAddresses.includes(favourite) &&
      nowMs - (asking.get(favourite) ?? nowMs) < ALONE_MS;
    for (const address of isUsual ? [favourite] : apiAddresses)
      if (!asking.has(address))
        void this.driver.guard(this.#ask(contact, link, address, word)).then(() => asking.delete(address));
    this.#logChange(contact);
    if (
      apiAddresses.every((address) => contact.failures.get(address)?.isRefusal === true) &&
      nowMs - contact.sinceMs > REFUSED_MS
    )
      return REFUSED_MS;
    if (contact.untoldSinceMs === null) return CALM_MS;
    return Math.min(CALM_MS, Math.max(URGENT_MS, (nowMs - contact.untoldSinceMs) / 10));
  }

  /**
   * Waits for a site to use the link, and removes the unused link when its token expires. Until a site has
   * used it, the token is the password of the link's role.
   */
  async #awaitUse({ id: linkId, expiresAtMs }: Link): Promise<Pause> {
    const leftMs = (expiresAtMs ?? Number.POSITIVE_INFINITY) - this.options.clock.wallMs();
    if (leftMs <= 0) await this.#commit("leader", { kind: "remove-link", linkId, isUnused: true });
    return Math.min(REFUSED_MS, Math.max(CALM_MS, leftMs));
  }

  async #ask(contact: Contact, link: Link, address: string, word: SiteWord): Promise<void> {
    const { clock } = this.options;
    contact.asking.set(address, clock.nowMs());
    const answer = await this.#exchange(link, address, word, EXCHANGE_MS);
    if (contact !== this.#contact) return;
    const isLeader = answer.ok && answer.value.isLeader;
    if (isLeader) contact.favourite = address;
    else if (contact.favourite === address) {
      contact.favourite = null;
      this.driver.wake();
    }
    if (answer.ok) {
      contact.failures.delete(address);
      // A member that is cut off from its leader answers too, but with outdated information. So the leader's
      // answer is preferred.
      if (isLeader || contact.favourite === null) contact.last = { word: answer.value, atMs: clock.nowMs() };
      const { featureLevel } = this.options.consensus.state;
      for (const change of newsIn(this.#link ?? link, answer.value, featureLevel))
        await this.#commit(authorOf(link), change);
      if (!isLeader || contact.isMirroring) return;
      contact.isMirroring = true;
      void this.driver.guard(this.#mirror(contact, address, answer.value.mirrorHash)).then(() => {
        contact.isMirroring = false;
      });
    } else contact.failures.set(address, answer.error);
  }

  /**
   * Fetches the primary site's `Mirror` if its hash differs from this site's, and commits the differences
   * step by step.
   */
  async #mirror(contact: Contact, address: string, hash: string | null): Promise<void> {
    const { consensus } = this.options;
    const link = this.#link;
    const word = wordOf(consensus);
    if (link === null || word === null) return;
    if (
      hash === null ||
      consensus.state.following?.ending !== null ||
      hash === mirrorHashOf(consensus.state)
    ) {
      contact.whyNotMirrored = null;
      return;
    }
    const answer = await this.#exchange(link, address, { ...word, wantsMirror: true }, MIRROR_MS);
    const mirror = answer.ok ? answer.value.mirror : undefined;
    let why = answer.ok ? null : answer.error.why;
    while (mirror !== undefined && why === null && contact === this.#contact) {
      const { state } = consensus;
      const step = nextMirrorStep(state, mirror);
      if (step === null) break;
      why = await this.#commit(authorOf(link), {
        kind: "mirror-site",
        ...newFromFiles(state, mirror.fromFiles),
        linkId: link.id,
        generation: state.generation,
        step,
      });
    }
    contact.whyNotMirrored =
      why === null ? null : `roles and pg_hba.conf rules are not being copied from the primary site: ${why}`;
  }

  #exchange(...asked: Parameters<Exchange>): ReturnType<Exchange> {
    return this.options
      .exchange(...asked)
      .catch((error: unknown) => err({ why: messageOf(error), isRefusal: false }));
  }

  /**
   * Proposes a change.
   * @returns null if it is committed, or else why that is not known. A failure needs no retry here, because
   * the next exchange brings the same change again.
   */
  async #commit(by: string, change: Change): Promise<string | null> {
    try {
      const result = await propose(this.options, change, PROPOSAL_MS, by);
      if (result.kind !== "applied") return result.reason;
      return result.outcome.ok ? null : result.outcome.code;
    } catch (error) {
      this.options.log.warn("member.not-recorded", { what: change.kind, why: messageOf(error) });
      return messageOf(error);
    }
  }

  #logChange(contact: Contact): void {
    const { log } = this.options;
    const problem = this.status?.problem ?? null;
    if (problem === contact.logged) return;
    if (problem === null) log.info("link.well", {});
    else log.warn("link.troubled", { problem });
    contact.logged = problem;
  }
}

function newContact(linkId: string, sinceMs: number): Contact {
  return {
    linkId,
    sinceMs,
    asking: new Map(),
    failures: new Map(),
    favourite: null,
    last: null,
    untoldSinceMs: null,
    isMirroring: false,
    whyNotMirrored: null,
    logged: null,
  };
}
