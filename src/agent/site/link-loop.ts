/**
 * The leader's side of the exchange with the other site: it says what this site has committed, commits what the other has, and copies the
 * writing site's roles and rules. Without a link it sets no timer.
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

/** Asks the member of the other site at this address, and gives up after the deadline. */
export type Exchange = (
  link: Link,
  address: string,
  request: SiteRequest,
  deadlineMs: number,
) => Promise<Result<SiteAnswer, SiteFailure>>;

export interface LinkLoopOptions extends OwnMember {
  readonly exchange: Exchange;
}

const CALM_MS = 1_000;
/** While the other site lacks this one's report. The pause grows with a tenth of the wait, up to `CALM_MS`. */
const URGENT_MS = 5;
/** With news to tell, all members are asked if the usual one has not answered by then. */
const ALONE_MS = 50;
/** While every member refuses the link: each refusal goes into its audit trail. */
const REFUSED_MS = 30_000;
const EXCHANGE_MS = 2_000;
const MIRROR_MS = 60_000;
const PROPOSAL_MS = 5_000;

/** What a leader knows of the other site. */
interface Contact {
  readonly linkId: string;
  readonly sinceMs: number;
  /** By address: since when a request is under way. */
  readonly asking: Map<string, number>;
  readonly failures: Map<string, SiteFailure>;
  /** The other site's leader, while it answers. */
  favourite: string | null;
  last: { readonly word: SiteWord; readonly atMs: number } | null;
  /** Since when the other site is not known to have this one's report. */
  untoldSinceMs: number | null;
  isMirroring: boolean;
  whyNotMirrored: string | null;
  /** The status's problem that the log has last. */
  logged: string | null;
}

export class LinkLoop extends LoopBase<LinkLoopOptions> implements SideLoop {
  readonly name = "site-link";
  /** Requests that are under way end by their deadlines, and their answers are dropped. */
  readonly atStop = "leave";
  readonly reports = () => ({ link: this.status });
  /** Null: this member does not lead, or no site is linked. */
  #contact: Contact | null = null;
  #isStopped = false;

  /** The text changes when this member begins to lead. A loop that rests would wait for half a second first. */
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

  /** Null: this member does not lead, or no site is linked. */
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
    // Positions of two majors say nothing about each other.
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

  /** Null: there is none, or this member does not lead. */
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
      // A new leader may have a handover to go on with, so a member of a linked site does not rest.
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

  /** The token is the password of the link's role until a site has used it, so an unused link goes when its token expires. */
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
      // A member that is cut off from its leader answers too, with old news.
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

  /** @returns why it is not known to be committed. Null: it is. The next exchange brings the same news again. */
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
