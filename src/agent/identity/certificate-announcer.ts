/**
 * Works out what the cluster state must record about this host's custom certificate, so that the poolers can
 * verify it. It also decides when PostgreSQL may start to present a new certificate, so that the poolers can
 * trust the certificate first.
 */

import { isSameJson } from "../../base/json-hash.ts";
import type { Shown } from "../../cluster/identity/own-files.ts";
import type { OwnTlsInUse } from "../../cluster/identity/own-tls.ts";
import type { ShownTrust } from "../../cluster/member.ts";
import { ACCESS_FEATURE_LEVEL, hasPoolers } from "../../cluster/pooler/pooler-access.ts";
import { MEMBERS_OWN, serverCasOf, trustIdOf } from "../../cluster/pooler/server-trust.ts";
import { memberById } from "../../cluster/state.ts";
import { placeOf } from "../../decision/desired-settings.ts";
import { announceCertificate, type CertificateStep } from "../../decision/pooler/announce-certificate.ts";
import type { OwnMember } from "../own-member.ts";

/** Finds what a pooler needs to verify a certificate chain. `shownTrustOf` implements it. */
export type TrustOf = (
  here: { readonly chainPem: string; readonly clientsPem: string; readonly host: string },
  wallMs: number,
) => ShownTrust;

export interface OwnFilesNow {
  /**
   * The custom certificate that was read from the files. It is `none` if `guacamole.toml` names no
   * certificate, and null if this process has not read a usable one.
   */
  readonly shown: Shown | "none" | null;
  readonly clientsPem: string;
  readonly inUse: OwnTlsInUse | null | undefined;
}

/**
 * How long a result of `TrustOf` is cached. The root may be added to the operating system's CAs later, so
 * they are read again after this time.
 */
const KNOWN_MS = 600_000;

export class CertificateAnnouncer {
  /**
   * The value to propose for this member's `shows` in the cluster state. Null if nothing is to be recorded.
   */
  record: ShownTrust | null = null;
  readonly #self: OwnMember;
  readonly #trustOf: TrustOf;
  #step: CertificateStep | null = null;
  #known: { readonly here: object; readonly trust: ShownTrust; readonly atMs: number } | null = null;

  constructor(self: OwnMember, trustOf: TrustOf) {
    this.#self = self;
    this.#trustOf = trustOf;
  }

  /**
   * Whether PostgreSQL must keep its present certificate, because the poolers do not trust the new one yet.
   */
  get isHeld(): boolean {
    return this.#step?.isHeld === true;
  }

  get isUnderWay(): boolean {
    return this.#step !== null;
  }

  /**
   * Decides the next step for the present files, and updates `record`.
   * @throws if the operating system's CAs cannot be read.
   */
  look({ shown, clientsPem, inUse }: OwnFilesNow): void {
    const { consensus, selfId, clock } = this.#self;
    const { state } = consensus;
    const self = memberById(state, selfId);
    const phase = this.#step;
    const hasServers = state.reign !== null || state.following != null;
    const isWanted = state.featureLevel >= ACCESS_FEATURE_LEVEL && hasPoolers(state) && hasServers;
    [this.#step, this.record] = [null, isWanted ? (self?.shows ?? null) : null];
    if (!isWanted || self === undefined || shown === null || inUse === undefined) return;
    const { host } = placeOf(self.postgresAddress);
    const needed =
      shown === "none" ? MEMBERS_OWN : this.#trust({ chainPem: shown.certificatePem, clientsPem, host });
    const recorded = self.asksPassword === true ? this.record : MEMBERS_OWN;
    const isShown =
      shown === "none"
        ? inUse?.shown === null
        : inUse?.shown?.endsAtMs === shown.endsAtMs && isSameJson(inUse.shown.path, shown.path);
    const isSpread = isShown || this.#isSpread();
    const step = announceCertificate({ recorded, isSpread, needed, isShown, phase }, clock.nowMs());
    [this.#step, this.record] = [step.reason === "settled" ? null : step, step.record];
  }

  /** Checks whether every pooler that may be running has loaded the server CAs of the cluster state. */
  #isSpread(): boolean {
    const { consensus, clock } = this.#self;
    const { state, observations } = consensus;
    const wanted = trustIdOf(serverCasOf(state, clock.wallMs()));
    return state.members.every(({ id, hasPooler }) => {
      const pooler = observations.get(id)?.status.pooler;
      return hasPooler !== true || pooler?.state === "down" || pooler?.trustId === wanted;
    });
  }

  #trust(here: Parameters<TrustOf>[0]): ShownTrust {
    const { clock } = this.#self;
    const known = this.#known;
    if (known !== null && isSameJson(known.here, here) && clock.nowMs() - known.atMs < KNOWN_MS)
      return known.trust;
    this.#known = { here, trust: this.#trustOf(here, clock.wallMs()), atMs: clock.nowMs() };
    return this.#known.trust;
  }
}
