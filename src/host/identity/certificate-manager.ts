/**
 * Keeps a member's certificates valid, without a restart (`roadmap/0012-certificates.md`). The loop renews
 * the member's certificate before it expires, reloads the API's custom certificate when its files change, and
 * trusts the CAs of the cluster state. It passes each change to the consumers: the peer transport, the API
 * and PostgreSQL.
 *
 * The CA's key is in the cluster state, so a member signs its certificate itself, and needs no leader for
 * that. A CA is reported as trusted only after every consumer has loaded it, because the leader advances a CA
 * rotation on these reports.
 */

import { LoopBase, type SideLoop } from "../../agent/side-loops.ts";
import type { Clock } from "../../base/clock.ts";
import type { ClusterId } from "../../base/ids.ts";
import type { Log } from "../../base/log.ts";
import { messageOf } from "../../base/message-of.ts";
import type { Result } from "../../base/result.ts";
import {
  type CaRotationStep,
  type CertificateAuthority,
  caRotationStepOf,
} from "../../cluster/identity/authority-change.ts";
import type { CertificatesStatus } from "../../cluster/identity/certificates-status.ts";
import type { ClusterState } from "../../cluster/state.ts";
import {
  type CertificateProblem,
  certificateProblems,
  whyRenew,
} from "../../decision/identity/decide-renewal.ts";
import {
  type AgreedAuthorities,
  authoritiesToTrust,
  mayKeepCertificateSignedBy,
  needsLatestStateToRenew,
} from "../../decision/identity/decide-trust.ts";
import {
  alternativeNamesOf,
  certificatesIn,
  fingerprint,
  isSignedBy,
  type MemberSubject,
  readCertificate,
  renewMemberCertificate,
} from "../../peer/certificates.ts";
import { type MemberTls, readMemberTls, writeMemberTls } from "../../store/member-files.ts";
import { RevocationListBuilder, type RevocationState } from "../roles/revocations.ts";
import type { CustomCertificate, CustomCertificateFiles } from "./custom-certificate.ts";

/** A part of the member that uses certificates. */
export interface CertificateConsumer {
  /** The consumer's name in the log and in warnings. */
  readonly name: string;
  /** Whether the consumer also presents the API's custom certificate. */
  readonly showsOwn: boolean;
  /**
   * True if the consumer refuses revoked role certificates, and so needs the revocation lists. If absent, the
   * consumer never sees role certificates.
   */
  readonly refusesRevoked?: true;
  /**
   * Makes the consumer use these certificates from now on. After an error they are offered again at the next
   * check.
   */
  take(tls: MemberTls, customCertificate: CustomCertificate | null): Promise<Result<void, string>>;
}

export interface CertificateManagerOptions {
  readonly dataDirectory: string;
  readonly subject: Omit<MemberSubject, "clusterId">;
  /** Returns the present cluster state. */
  readonly cluster: () => CertificateState;
  /** Returns whether this member knows the latest cluster state. */
  readonly isUpToDate: () => Promise<boolean>;
  /** The files of the API's custom certificate. Null if the API uses the member's certificate. */
  readonly own: CustomCertificateFiles | null;
  /**
   * Returns whether PostgreSQL has revocation lists of custom client CAs, in which case the cluster's CAs
   * need lists too. If absent, it has none.
   */
  readonly needsRevocationLists?: () => boolean;
  readonly takers: readonly CertificateConsumer[];
  /**
   * Returns the certificates that PostgreSQL has, or null if they are unknown. The option itself is null on a
   * member without PostgreSQL.
   */
  readonly postgresCertificates: (() => MemberTls | null) | null;
  /**
   * A number from 0 to 1, different for each member, that says how much earlier the member renews its
   * certificate.
   */
  readonly renewalJitter: number;
  readonly clock: Clock;
  readonly log: Log;
}

type CertificateState = RevocationState &
  Pick<ClusterState, "formerAuthorities" | "revocationCount"> & { readonly clusterId: ClusterId };

interface SigningChoice {
  readonly clusterState: CertificateState;
  readonly authority: CertificateAuthority;
  /** Whether the CA that has signed the member's present certificate is still acceptable. */
  readonly isOfAuthority: boolean;
}

/** The interval between checks, which is how soon a changed file is noticed. */
const CHECK_INTERVAL_MS = 5_000;
/** The interval during a CA rotation, when the other members wait for this one. */
const ROTATION_CHECK_INTERVAL_MS = 500;

export class CertificateManager extends LoopBase<CertificateManagerOptions> implements SideLoop {
  readonly name = "certificates";
  /** The consumers that have not loaded the latest certificates yet. */
  readonly #pendingConsumers = new Set<CertificateConsumer>();
  #tls = readMemberTls(this.options.dataDirectory);
  /** The certificates that all consumers have loaded. Null if that is not known yet. */
  #loadedTls: MemberTls | null = null;
  /**
   * The step of the CA rotation that this member knew before it recorded in `#loadedTls` that all consumers
   * have loaded the certificates. Null if there was no rotation.
   */
  #loadedRotationStep: CaRotationStep | null = null;
  readonly #revocations = new RevocationListBuilder();
  /**
   * How many revocations the lists on disk cover. `#loadedRevocationCount` is the same number for the lists
   * that PostgreSQL has.
   */
  #revocationCount = 0;
  #loadedRevocationCount = 0;
  #renewalProblem: string | null = null;
  #status: CertificatesStatus | null = null;
  /**
   * The certificate's names are checked only once, because they come from the configuration, which does not
   * change while the process runs.
   */
  #areNamesChecked = false;
  readonly #parseCertificate = memoized(readCertificate);
  readonly #signerOf = memoized(signerOf);
  readonly #describeLoaded = memoized(describeLoadedCertificates);

  /** The status as of the last check. Null before the first check. */
  get status(): CertificatesStatus | null {
    return this.#status;
  }

  /** A revocation and the start of a CA rotation cause a check at once, because a command waits for them. */
  wakeKey(): string {
    const { revocationCount, authorityChange } = this.options.cluster();
    return `${revocationCount} ${authorityChange?.operationId}`;
  }

  /** @returns the milliseconds until the next check. */
  async iterate(): Promise<number> {
    await this.check();
    return this.options.cluster().authorityChange == null ? CHECK_INTERVAL_MS : ROTATION_CHECK_INTERVAL_MS;
  }

  /**
   * Updates the trusted CAs, renews the certificate if that is due, and passes any change to the consumers.
   * Never rejects: whatever fails is tried again at the next check.
   */
  async check(): Promise<void> {
    const { authorityChange } = this.options.cluster();
    try {
      await this.#updateTrust();
      await this.#renewIfDue();
      this.#setRenewalProblem(null);
    } catch (error) {
      this.#setRenewalProblem(messageOf(error));
    }
    this.#checkCustomCertificate();
    for (const consumer of [...this.#pendingConsumers]) {
      const loaded = await consumer.take(this.#tls, this.options.own?.present ?? null).catch(toErrorResult);
      if (loaded.ok) this.#pendingConsumers.delete(consumer);
      else this.options.log.warn("certificate.not-taken", { by: consumer.name, why: loaded.error });
    }
    const { postgresCertificates: installed } = this.options;
    if (this.#pendingConsumers.size === 0 && (installed === null || isSameTls(installed(), this.#tls))) {
      this.#loadedTls = this.#tls;
      this.#loadedRotationStep = authorityChange == null ? null : caRotationStepOf(authorityChange);
      if (installed === null || installed()?.revocationsPem === this.#tls.revocationsPem)
        this.#loadedRevocationCount = this.#revocationCount;
    }
    this.#status = this.#describe();
  }

  /**
   * Updates the trusted CAs and the revocation lists. They are written to disk before they are used, so that
   * a new CA is also trusted after a restart. If there are revocation lists, a CA is never added without its
   * list.
   */
  async #updateTrust(): Promise<void> {
    const { cluster, clock, log } = this.options;
    const agreed = cluster();
    const trusted = authoritiesToTrust(authoritiesOf(agreed), certificatesIn(this.#tls.caPem));
    const caPem = trusted.join("");
    const before = this.#tls;
    const { pem: revocationsPem, isWhole: areListsComplete } = await this.#revocations.buildLists(
      agreed,
      trusted,
      before.revocationsPem,
      clock.wallMs(),
      this.options.needsRevocationLists?.(),
    );
    if (caPem !== before.caPem) {
      this.#replaceTls({ ...before, caPem, revocationsPem });
      log.info("certificate.authorities", { trusted: trusted.map(fingerprint).join(" ") });
    } else if (revocationsPem !== before.revocationsPem) {
      this.#replaceTls({ ...before, revocationsPem }, ({ refusesRevoked }) => refusesRevoked === true);
      log.info("certificate.revocations", { count: agreed.revocationCount ?? 0 });
    }
    if (areListsComplete) this.#revocationCount = agreed.revocationCount ?? 0;
  }

  #replaceTls(tls: MemberTls, isAffected: (consumer: CertificateConsumer) => boolean = () => true): void {
    writeMemberTls(this.options.dataDirectory, tls);
    this.#tls = tls;
    for (const consumer of this.options.takers)
      if (isAffected(consumer)) this.#pendingConsumers.add(consumer);
  }

  async #renewIfDue(): Promise<void> {
    const { clock, renewalJitter: earliness, log } = this.options;
    const { clusterState: agreed, authority, isOfAuthority } = await this.#chooseSigner();
    const { clusterId } = agreed;
    const subject = { ...this.options.subject, clusterId };
    const present = this.#parseCertificate(this.#tls.certificatePem);
    const authorityFacts = this.#parseCertificate(authority.certificatePem);
    const wanted = {
      names: this.#areNamesChecked ? present.names : alternativeNamesOf(subject),
      isOfAuthority,
      authorityStartsMs: authorityFacts.notBeforeMs,
      authorityEndsMs: authorityFacts.notAfterMs,
    };
    const reason = whyRenew(present, wanted, clock.wallMs(), earliness);
    if (reason !== null) {
      const certificatePem = await renewMemberCertificate(authority, this.#tls, subject, clock.wallMs());
      this.#replaceTls({ ...this.#tls, certificatePem });
      const until = new Date(this.#parseCertificate(certificatePem).notAfterMs).toISOString();
      log.info("certificate.renewed", { reason, until });
    }
    this.#areNamesChecked = true;
  }

  /**
   * Returns the CA that signs this member's next certificate, and whether the signer of its present
   * certificate is still acceptable. If a CA rotation has made the other CA the signer, but this member's
   * cluster state may be out of date, the member stays with the CA of its present certificate.
   */
  async #chooseSigner(): Promise<SigningChoice> {
    const { cluster, isUpToDate } = this.options;
    const signer = this.#signerOf(this.#tls);
    const knownState = cluster();
    const other = knownState.authorityChange?.other;
    if (
      other !== undefined &&
      needsLatestStateToRenew(authoritiesOf(knownState), signer) &&
      !(await isUpToDate())
    )
      return { clusterState: knownState, authority: other, isOfAuthority: true };
    const agreed = cluster();
    const isOfAuthority = mayKeepCertificateSignedBy(authoritiesOf(agreed), signer);
    return { clusterState: agreed, authority: agreed.authority, isOfAuthority };
  }

  #checkCustomCertificate(): void {
    const { own: customFiles, log } = this.options;
    const reload = customFiles?.reload() ?? { kind: "unchanged" };
    if (reload.kind === "changed") {
      for (const consumer of this.options.takers) if (consumer.showsOwn) this.#pendingConsumers.add(consumer);
      log.info("certificate.own-changed", { until: new Date(reload.certificate.endsAtMs).toISOString() });
    }
    if (reload.kind === "unusable") log.warn("certificate.own-unusable", { why: reload.why });
  }

  #setRenewalProblem(problem: string | null): void {
    if (problem !== null && problem !== this.#renewalProblem)
      this.options.log.warn("certificate.not-renewed", { why: problem });
    this.#renewalProblem = problem;
  }

  #describe(): CertificatesStatus {
    const { own: customFiles, cluster, clock } = this.options;
    const member = this.#parseCertificate(this.#tls.certificatePem);
    const authorityEndsMs = this.#parseCertificate(cluster().authority.certificatePem).notAfterMs;
    const ownEndsMs = customFiles?.present.endsAtMs ?? null;
    return {
      memberEndsAtMs: member.notAfterMs,
      apiEndsAtMs: ownEndsMs ?? member.notAfterMs,
      authorityEndsAtMs: authorityEndsMs,
      problems: [
        ...(this.#renewalProblem === null
          ? []
          : [`its certificate was not renewed: ${this.#renewalProblem}`]),
        ...(customFiles?.problem == null
          ? []
          : [
              `the API keeps the old certificate, but the next start of guacamole will fail: ${customFiles.problem}`,
            ]),
        ...[...this.#pendingConsumers].map(({ name }) => `${name} has not loaded the new certificate yet`),
        ...certificateProblems({ member, customEndsMs: ownEndsMs, authorityEndsMs }, clock.wallMs()).map(
          describeProblem,
        ),
      ],
      ...(this.#loadedTls === null ? {} : this.#describeLoaded(this.#loadedTls)),
      ...(this.#loadedRotationStep === null ? {} : { step: this.#loadedRotationStep }),
      ...(this.#loadedRevocationCount === 0 ? {} : { revocations: this.#loadedRevocationCount }),
    };
  }
}

/**
 * The size limit of each cache. No more certificates than this are in use at a time, and a dropped entry is
 * only parsed again.
 */
const CACHE_ENTRIES_MAX = 8;

/**
 * Caches the results of `read`, which is safe because a certificate never changes. Otherwise each check would
 * parse all certificates, which would be a fifth of an idle member's work.
 */
function memoized<K, V>(read: (key: K) => V): (key: K) => V {
  const cache = new Map<K, V>();
  return (key) => {
    const before = cache.get(key);
    if (before !== undefined) return before;
    const value = read(key);
    if (cache.size >= CACHE_ENTRIES_MAX) cache.clear();
    cache.set(key, value);
    return value;
  };
}

function describeLoadedCertificates(tls: MemberTls): Pick<CertificatesStatus, "trusted" | "issuer"> {
  const signer = signerOf(tls);
  const trusted = certificatesIn(tls.caPem).map(fingerprint);
  return { trusted, ...(signer === null ? {} : { issuer: fingerprint(signer) }) };
}

/** Returns the trusted CA on disk that has signed the member's certificate, or null if none of them has. */
function signerOf({ certificatePem, caPem }: MemberTls): string | null {
  return certificatesIn(caPem).find((authority) => isSignedBy(certificatePem, authority)) ?? null;
}

function authoritiesOf({
  authority,
  authorityChange,
  formerAuthorities = [],
}: CertificateState): AgreedAuthorities {
  const textOf = (pem: string): string => certificatesIn(pem)[0] ?? pem;
  return {
    signing: textOf(authority.certificatePem),
    other: authorityChange == null ? null : textOf(authorityChange.other.certificatePem),
    willOtherAuthoritySign: authorityChange?.step === "trust",
    former: formerAuthorities.map(textOf),
  };
}

function isSameTls(one: MemberTls | null, other: MemberTls): boolean {
  return one?.caPem === other.caPem && one.certificatePem === other.certificatePem;
}

function describeProblem({ kind, endsMs }: CertificateProblem): string {
  const until = new Date(endsMs).toISOString();
  switch (kind) {
    case "overdue":
      return `its certificate is valid until ${until} only, and was not renewed`;
    case "own-ends":
      return `the API's own certificate is valid until ${until} only: replace its files`;
    case "authority-ends":
      return `the cluster's certificate authority is valid until ${until} only: 'guacamole certificates rotate-authority --hold' begins to replace it`;
    case "authority-ended":
      return `the cluster's certificate authority expired at ${until}, so members cannot connect to each other: 'guacamole certificates rotate-authority --hold' and then 'guacamole certificates resume' replace it, but that needs a Raft leader. If there is none and the clock is right, stop guacamole on all hosts, run 'guacamole recover force-new-group --make-primary' on the member that 'guacamole recover compare FILES' names, start it, replace the CA there, and join the others again`;
  }
}

function toErrorResult(error: unknown): Result<void, string> {
  return { ok: false, error: messageOf(error) };
}
