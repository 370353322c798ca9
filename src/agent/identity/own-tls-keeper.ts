/**
 * Brings the owner's certificate and CAs to this host's PostgreSQL, and keeps the members' password, which they need from then on.
 *
 * The cluster state says which servers ask for the password. Each of them and all who connect to it follow that one fact, and the
 * supervisor uses the owner's files only together with it.
 */

import { isSameJson } from "../../base/json-hash.ts";
import { messageOf } from "../../base/message-of.ts";
import { err, type Result } from "../../base/result.ts";
import { isUnderstoodByAll } from "../../cluster/feature-level.ts";
import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import type { CertificatesStatus } from "../../cluster/identity/certificates-status.ts";
import type { Clients, Shown } from "../../cluster/identity/own-files.ts";
import {
  isPasswordAsked,
  NO_OWN_TLS,
  type OwnTls,
  type OwnTlsInUse,
} from "../../cluster/identity/own-tls.ts";
import { hasPoolers } from "../../cluster/pooler/pooler-access.ts";
import { sharedSecretOf, whyNoPassword } from "../../cluster/site/member-login.ts";
import { memberById } from "../../cluster/state.ts";
import { isVerifierOf, memberPasswordOf, memberVerifierOf } from "../../postgres/member-password.ts";
import { proposeFound } from "../members/note-for-record.ts";
import { type OwnMember, reigns } from "../own-member.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import { CertificateAnnouncer, type TrustOf } from "./certificate-announcer.ts";
import { listProblems, ownTlsProblems } from "./own-tls-problems.ts";
import { whyClientsWait, whyShownWaits } from "./own-tls-validity.ts";

export interface OwnTlsKeeperOptions extends OwnMember {
  /** Null: this host's file names nothing. Each function reads its files, and is null where none are named. */
  readonly files: {
    readonly shown: (() => Result<Shown, string>) | null;
    readonly clients: (() => Result<Clients, string>) | null;
    readonly trustOf: TrustOf;
  } | null;
  readonly supervisor: {
    /** If there is no supervisor now, the next one gets it. */
    offerOwnTls(own: OwnTls): Promise<Result<void, string>>;
    /** Null: PostgreSQL takes them, as far as can be tried. Rejects if no supervisor answers. */
    whyRefused(own: OwnTls): Promise<string | null>;
    /** Null: none has answered yet. Undefined: it is of an older release. */
    readonly ownTls: OwnTlsInUse | null | undefined;
  };
  /** Gives the members' role this verifier, unless it has it. Rejects if it cannot. */
  readonly keepPassword: (verifier: string) => Promise<void>;
  /** What that role has in this host's data. Null: no valid password. Rejects if it cannot be asked. */
  readonly storedVerifier: () => Promise<string | null>;
  /** @returns whether the other site had sessions here. Rejects if it cannot. */
  readonly endLinkSessions: () => Promise<boolean>;
}

/** How soon a changed file is noticed. */
const LOOK_EVERY_MS = 5_000;
/** Standbys may be waiting for the password. */
const SOON_MS = 100;
/** While the role has a wrong one, no standby can connect. */
const PASSWORD_EVERY_MS = 1_000;
/** Where only the other site may need it. */
const SHARED_EVERY_MS = 30_000;
const IDLE_MS = 3_600_000;
const OUTDATED = "PostgreSQL's certificates or the members' password are not up to date";
const HELD =
  "PostgreSQL does not use the certificate files of guacamole.toml yet. With those files, members authenticate to each other with a replication password";

export class OwnTlsKeeper extends LoopBase<OwnTlsKeeperOptions> implements SideLoop {
  readonly name = "postgres-tls";
  readonly failureEvent = "certificate.not-taken";
  readonly retryMs = PASSWORD_EVERY_MS;
  /** The last usable contents. Null: there were none in this process. */
  #shown: Shown | null = null;
  #clients: Clients | null = null;
  readonly #announcer =
    this.options.files && new CertificateAnnouncer(this.options, this.options.files.trustOf);
  #readAtMs = Number.NEGATIVE_INFINITY;
  #unusable: readonly string[] = [];
  readonly #trials = new Map<string, { readonly text: string; readonly refusal: string | null }>();
  #known: { readonly password: string; readonly verifier: string } | null = null;
  /** Why this host does not begin to ask for the password, as a clause. Null: nothing keeps it. */
  #whyHeld: string | null = null;
  /** The role's last password came from a link. */
  #wasShared = false;

  /** What the members' role must have. Null: nobody asks for a password, here or on a linked site. */
  get verifier(): string | null {
    return this.#isKept ? (this.#known?.verifier ?? null) : null;
  }

  /** The status of the member's other certificates, with that of these. */
  addTo(status: CertificatesStatus | null): CertificatesStatus | null {
    if (status === null || (!this.#isNeeded && this.options.files === null)) return status;
    const { files, consensus, supervisor, clock } = this.options;
    const inUse = supervisor.ownTls;
    const wallMs = clock.wallMs();
    const { failure } = this.driver;
    const problems = [
      ...status.problems,
      ...this.#unusable,
      ...(this.#whyHeld === null ? [] : [`${HELD}, and ${this.#whyHeld}`]),
      ...(failure === null ? [] : [`${OUTDATED}: ${failure.problem}`]),
      ...(this.#clients === null ? [] : listProblems(this.#clients, wallMs)),
      ...ownTlsProblems({ state: consensus.state, isConfigured: files !== null, inUse }, wallMs),
    ];
    return { ...status, problems, ...(inUse == null ? {} : { postgres: inUse }) };
  }

  /** Before the member's loop starts PostgreSQL, so that its first client sees the owner's certificate. */
  async prepare(): Promise<void> {
    // The first turn tries again.
    const { state } = this.options.consensus;
    if (this.options.files !== null && !isPasswordAsked(state)) this.#whyHeld = whyNoPassword(state);
    await this.#offer().catch((error: unknown) =>
      this.options.log.warn(this.failureEvent, { problem: messageOf(error) }),
    );
  }

  wakesOn(): string {
    const { consensus, selfId } = this.options;
    const { state } = consensus;
    const { featureLevel, clusterId, removed, authority, reign } = state;
    const self = memberById(state, selfId);
    const asking = [self?.id, self?.asksPassword, isPasswordAsked(state), hasPoolers(state)];
    return [
      featureLevel,
      clusterId,
      removed?.at(-1)?.id,
      reign?.epoch,
      ...asking,
      sharedSecretOf(state),
      state.following?.source?.user,
      state.following?.source?.password,
      authority.certificatePem,
    ].join();
  }

  get #change() {
    const { selfId, files } = this.options;
    const shows = this.#announcer?.record ?? null;
    return {
      kind: "ask-password",
      memberId: selfId,
      isAsked: files !== null && this.#whyHeld === null,
      ...(shows && { shows }),
    } as const;
  }

  /** Members of older releases know no password. */
  get #isPossible(): boolean {
    const { consensus, selfId } = this.options;
    return (
      isUnderstoodByAll(consensus.state, this.#change) && memberById(consensus.state, selfId) !== undefined
    );
  }

  get #isNeeded(): boolean {
    const { files, consensus } = this.options;
    return isPasswordAsked(consensus.state) || (files !== null && this.#isPossible);
  }

  /** The other site cannot set it while it follows, and may get certificates at any time. */
  get #isKept(): boolean {
    const { state } = this.options.consensus;
    return (this.#isNeeded && this.#whyHeld === null) || sharedSecretOf(state) !== null;
  }

  async turn(): Promise<number> {
    this.#whyHeld = await this.#whyNotToBegin();
    await this.#offer();
    // First: the standbys connect again as soon as it is agreed.
    const isKept = await this.#keepPassword();
    if (!(await this.#agree()) || !isKept) return SOON_MS;
    if (this.#announcer?.isUnderWay === true || (this.#isNeeded && reigns(this.options)))
      return PASSWORD_EVERY_MS;
    if (this.#isNeeded || this.options.files !== null) return LOOK_EVERY_MS;
    return this.#isKept && reigns(this.options) ? SHARED_EVERY_MS : IDLE_MS;
  }

  /**
   * The first server that asks for a password which the data lacks would lock its standbys out. One that asks already goes on: another
   * certificate would lock its clients out.
   */
  async #whyNotToBegin(): Promise<string | null> {
    const { files, consensus, status, storedVerifier } = this.options;
    const { state } = consensus;
    if (files === null || !this.#isPossible || isPasswordAsked(state)) return null;
    const why = whyNoPassword(state);
    if (why !== null || state.following == null) return why;
    if (status()?.postgres.kind !== "standby")
      return "that password can be checked only when PostgreSQL on this host runs as a standby";
    if (await isVerifierOf(memberPasswordOf(state), await storedVerifier())) return null;
    return state.following.source === null
      ? "that password has not been replicated from the other site yet"
      : `the replicated data has no SCRAM verifier for the password with which this cluster logs in to its source. Run on the source: SET password_encryption = 'scram-sha-256'; ALTER ROLE ${REPLICATION_ROLE} PASSWORD '…' VALID UNTIL 'infinity'`;
  }

  /** Every supervisor has the password at all times, so that it is there when a server begins to ask for it. */
  async #offer(): Promise<void> {
    const { files, consensus, supervisor } = this.options;
    await this.#read();
    if (!this.#isPossible) return;
    const password = memberPasswordOf(consensus.state);
    if (this.#isKept && password !== this.#known?.password)
      this.#known = { password, verifier: await memberVerifierOf(password) };
    const [shown, clients] = [this.#shown, this.#clients];
    this.#announcer?.look({
      shown: files?.shown == null ? "none" : shown,
      clientsPem: clients?.caPem ?? "",
      inUse: supervisor.ownTls,
    });
    // Where the files were unusable from the start of this process, the supervisor keeps what it had.
    const own: OwnTls = {
      // As a passfile has it. A source's password is anybody's text.
      memberPassword: password.replace(/[\\:]/g, "\\$&"),
      ...((shown === null && files?.shown != null) || this.#announcer?.isHeld === true ? {} : { shown }),
      ...(clients === null && files?.clients != null ? {} : { clients }),
    };
    const taken = await supervisor.offerOwnTls(own);
    if (!taken.ok) throw new Error(taken.error);
  }

  async #read(): Promise<void> {
    const { files, clock, log } = this.options;
    if (files === null || clock.nowMs() < this.#readAtMs + LOOK_EVERY_MS - SOON_MS) return;
    const shown = files.shown === null ? null : await this.#tried("shown", files.shown(), whyShownWaits);
    const clients =
      files.clients === null ? null : await this.#tried("clients", files.clients(), whyClientsWait);
    this.#readAtMs = clock.nowMs();
    if (shown?.ok === true) {
      if (shown.value.certificatePem !== this.#shown?.certificatePem)
        log.info("certificate.own-changed", {
          of: "PostgreSQL",
          until: new Date(shown.value.endsAtMs).toISOString(),
        });
      this.#shown = shown.value;
    }
    if (clients?.ok === true) this.#clients = clients.value;
    const unusable = [
      ...(shown?.ok === false ? [`PostgreSQL keeps its current certificate: ${shown.error}`] : []),
      ...(clients?.ok === false ? [`PostgreSQL keeps its current client CAs: ${clients.error}`] : []),
    ];
    for (const why of unusable)
      if (!this.#unusable.includes(why)) log.warn("certificate.own-unusable", { why });
    this.#unusable = unusable;
  }

  /** PostgreSQL tries each new content once. Its dates are judged at each look. */
  async #tried<T>(
    part: "shown" | "clients",
    read: Result<T, string>,
    whyWaits: (next: T, inUse: OwnTlsInUse, wallMs: number) => string | null,
  ): Promise<Result<T, string>> {
    if (!read.ok) return read;
    const own = { [part]: read.value };
    const text = JSON.stringify(own);
    const known = this.#trials.get(part);
    const refusal = known?.text === text ? known.refusal : await this.options.supervisor.whyRefused(own);
    this.#trials.set(part, { text, refusal });
    if (refusal !== null) return err(`it would not start with the new files: ${refusal}`);
    // After the trial: with its answer the supervisor has said what is in use.
    const { supervisor, clock } = this.options;
    const why = whyWaits(read.value, supervisor.ownTls ?? NO_OWN_TLS, clock.wallMs());
    return why === null ? read : err(why);
  }

  /** At each look: a restore brings an older password back, and so may a person. @returns false while this member is about to be primary. */
  async #keepPassword(): Promise<boolean> {
    const { status, consensus, keepPassword, endLinkSessions } = this.options;
    const { verifier } = this;
    const isShared = sharedSecretOf(consensus.state) !== null;
    this.#wasShared ||= isShared;
    if (verifier === null || !reigns(this.options)) return true;
    if (status()?.postgres.kind !== "primary") return false;
    // A site that was unlinked must not get the next verifier with the last of its WAL.
    if (this.#wasShared && consensus.state.link == null && (await endLinkSessions())) return false;
    await keepPassword(verifier);
    this.#wasShared = isShared;
    return true;
  }

  /** @returns whether the cluster state says what this host needs, or cannot say it. */
  async #agree(): Promise<boolean> {
    const { consensus, selfId, supervisor } = this.options;
    const change = this.#change;
    const { asksPassword = false, shows } = memberById(consensus.state, selfId) ?? {};
    const isAgreed = asksPassword === change.isAsked && isSameJson(shows, change.shows);
    if (isAgreed || !this.#isPossible) return true;
    if (supervisor.ownTls != null) await proposeFound(this.options, change);
    return false;
  }
}
