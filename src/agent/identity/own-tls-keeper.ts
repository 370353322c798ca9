/**
 * Installs the custom certificate and client CAs of `guacamole.toml` in this host's PostgreSQL, and maintains
 * the members' replication password (`roadmap/0012-certificates.md`). A server with custom TLS asks members
 * for that password, because the custom CA could sign a member's name.
 *
 * The cluster state records which servers ask for the password (`asksPassword`). Each of these servers, and
 * everybody who connects to it, follows that one fact. The supervisor uses the custom files only while its
 * server asks for the password.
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
  /**
   * The readers of the custom files, or null if `guacamole.toml` names none. `shown` reads the server's
   * certificate, and `clients` the client CAs. Each is null if its files are not configured.
   */
  readonly files: {
    readonly shown: (() => Result<Shown, string>) | null;
    readonly clients: (() => Result<Clients, string>) | null;
    readonly trustOf: TrustOf;
  } | null;
  readonly supervisor: {
    /**
     * Sends the custom TLS contents and the password to the supervisor. If no supervisor is connected now,
     * the next one gets them.
     */
    offerOwnTls(own: OwnTls): Promise<Result<void, string>>;
    /**
     * Returns why PostgreSQL would not start with these contents, or null if the test found no problem.
     * Rejects if no supervisor answers.
     */
    whyRefused(own: OwnTls): Promise<string | null>;
    /**
     * The custom TLS that PostgreSQL uses. Null if no supervisor has answered yet, and undefined if the
     * supervisor runs an older release.
     */
    readonly ownTls: OwnTlsInUse | null | undefined;
  };
  /**
   * Sets the password of the members' replication role to this verifier, unless the role has it already.
   * Rejects on failure.
   */
  readonly keepPassword: (verifier: string) => Promise<void>;
  /**
   * Returns the verifier of the replication role in this host's data, or null if the role has no valid
   * password. Rejects if PostgreSQL does not answer.
   */
  readonly storedVerifier: () => Promise<string | null>;
  /** Terminates the sessions of the other site. Rejects on failure. @returns whether there were any. */
  readonly endLinkSessions: () => Promise<boolean>;
}

/** The usual interval, which is how soon a changed file is noticed. */
const LOOK_EVERY_MS = 5_000;
/**
 * The interval while the password or the cluster state is not up to date, because standbys may be waiting for
 * them.
 */
const SOON_MS = 100;
/**
 * The interval at which the primary's member checks the password. While the replication role has a wrong one,
 * no standby can connect.
 */
const PASSWORD_EVERY_MS = 1_000;
/** The interval at which the primary's member checks the password if only the other site may need it. */
const SHARED_EVERY_MS = 30_000;
const IDLE_MS = 3_600_000;
const OUTDATED = "PostgreSQL's certificates or the members' password are not up to date";
const HELD =
  "PostgreSQL does not use the certificate files of guacamole.toml yet. With those files, members authenticate to each other with a replication password";

export class OwnTlsKeeper extends LoopBase<OwnTlsKeeperOptions> implements SideLoop {
  readonly name = "postgres-tls";
  readonly failureEvent = "certificate.not-taken";
  readonly retryMs = PASSWORD_EVERY_MS;
  /**
   * The last usable contents of the custom certificate's files, and below of the client CAs' files. Null if
   * this process has read none.
   */
  #shown: Shown | null = null;
  #clients: Clients | null = null;
  readonly #announcer =
    this.options.files && new CertificateAnnouncer(this.options, this.options.files.trustOf);
  #readAtMs = Number.NEGATIVE_INFINITY;
  #unusable: readonly string[] = [];
  /**
   * For the certificate and for the client CAs, the contents that PostgreSQL has tested last, and its error
   * if it refused them.
   */
  readonly #trials = new Map<string, { readonly text: string; readonly refusal: string | null }>();
  #known: { readonly password: string; readonly verifier: string } | null = null;
  /** Why this host does not start to ask for the password, as a clause. Null if nothing prevents it. */
  #whyHeld: string | null = null;
  /** Whether the replication role's last password was derived from the secret of a link between two sites. */
  #wasShared = false;

  /**
   * The verifier that the replication role must have. Null if no server needs the password, in this cluster
   * or on a linked site.
   */
  get verifier(): string | null {
    return this.#isKept ? (this.#known?.verifier ?? null) : null;
  }

  /**
   * Adds the custom TLS of PostgreSQL, and its problems, to the status of the member's other certificates.
   */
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

  /**
   * Sends the custom files to the supervisor before the member's loop starts PostgreSQL, so that even the
   * first client sees the custom certificate.
   */
  async prepare(): Promise<void> {
    // A failure is only logged, because the first iteration tries again.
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

  /**
   * Whether this host is a member, and all members understand the `ask-password` change. Members of older
   * releases know no password.
   */
  get #isPossible(): boolean {
    const { consensus, selfId } = this.options;
    return (
      isUnderstoodByAll(consensus.state, this.#change) && memberById(consensus.state, selfId) !== undefined
    );
  }

  /** Whether a server of this cluster asks for the password, or this host is configured to do so. */
  get #isNeeded(): boolean {
    const { files, consensus } = this.options;
    return isPasswordAsked(consensus.state) || (files !== null && this.#isPossible);
  }

  /**
   * Whether the replication role must have the password. It always must with a linked site, which cannot set
   * the password while it is the standby cluster, and may get custom certificates at any time.
   */
  get #isKept(): boolean {
    const { state } = this.options.consensus;
    return (this.#isNeeded && this.#whyHeld === null) || sharedSecretOf(state) !== null;
  }

  async turn(): Promise<number> {
    this.#whyHeld = await this.#whyNotToBegin();
    await this.#offer();
    // The password is set first, because the standbys reconnect as soon as the cluster state says that this
    // server asks for it.
    const isKept = await this.#keepPassword();
    if (!(await this.#agree()) || !isKept) return SOON_MS;
    if (this.#announcer?.isUnderWay === true || (this.#isNeeded && reigns(this.options)))
      return PASSWORD_EVERY_MS;
    if (this.#isNeeded || this.options.files !== null) return LOOK_EVERY_MS;
    return this.#isKept && reigns(this.options) ? SHARED_EVERY_MS : IDLE_MS;
  }

  /**
   * Returns why this host must not start to ask for the password, or null. The first server that asks for a
   * password that the data lacks would lock out its standbys. Once a server asks, nothing is held back,
   * because a change of its certificate would lock out its clients.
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

  /**
   * Sends the custom files and the password to the supervisor. Every supervisor has the password at all
   * times, so that it is ready when a server starts to ask for it.
   */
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
    // A part whose files have been unusable since this process started is left out, so that the supervisor
    // retains what it had.
    const own: OwnTls = {
      // The password is escaped for a passfile, because the password of a standby cluster's source can
      // contain any character.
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

  /**
   * Returns the contents if they can be used now, and otherwise the reason. PostgreSQL tests new contents
   * once, but their validity dates are checked at every call.
   */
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
    // The dates are checked after the test, because the supervisor's answer to the test also reports what is
    // in use.
    const { supervisor, clock } = this.options;
    const why = whyWaits(read.value, supervisor.ownTls ?? NO_OWN_TLS, clock.wallMs());
    return why === null ? read : err(why);
  }

  /**
   * On the primary, sets the replication role's password. This is repeated at each check, because a restore
   * or a person may bring back an older password.
   * @returns false if it must be tried again soon: this member is about to be primary, or an unlinked site
   * still had sessions.
   */
  async #keepPassword(): Promise<boolean> {
    const { status, consensus, keepPassword, endLinkSessions } = this.options;
    const { verifier } = this;
    const isShared = sharedSecretOf(consensus.state) !== null;
    this.#wasShared ||= isShared;
    if (verifier === null || !reigns(this.options)) return true;
    if (status()?.postgres.kind !== "primary") return false;
    // The sessions of a site that was unlinked are terminated first, so that the site does not receive the
    // new verifier with its last WAL.
    if (this.#wasShared && consensus.state.link == null && (await endLinkSessions())) return false;
    await keepPassword(verifier);
    this.#wasShared = isShared;
    return true;
  }

  /**
   * Proposes this host's `asksPassword` and `shows` if the cluster state differs.
   * @returns true if the state matches already, or cannot hold these fields yet.
   */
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
