/**
 * Runs on the Raft leader of a cluster without data. It applies the spec file, and then initializes
 * PostgreSQL or makes the cluster a standby cluster.
 */
import { err, ok, type Result } from "../base/result.ts";
import { shortenMessage } from "../base/shortened.ts";
import type { Consensus } from "../cluster/consensus.ts";
import type { ClusterState } from "../cluster/state.ts";
import type {
  BootstrapHold,
  BootstrapperOptions,
  FollowedSite,
  LocalApiRefusal,
  ResolvedSiteSpec,
} from "./bootstrapper-options.ts";
import type { HostAnswer } from "./decide-bootstrap.ts";
import { decideFirstStart, type FirstStartStep } from "./decide-first-start.ts";
import type { HostSelfReport } from "./presence.ts";
import { SharedSecretCipher } from "./sealed.ts";
import { sendBootstrapRequest } from "./sealed-questions.ts";

/**
 * The backoff after a refusal. Each refused request adds an entry to the audit trail, and may have started a
 * PostgreSQL to test the settings. A changed spec file is tried immediately.
 */
const RETRY_MS = { first: 2_000, last: 60_000 } as const;
/**
 * The interval between requests for a link token. It is short because the other site creates no data until
 * this site has asked.
 */
const LINK_RETRY_MS = 1_000;

/** A link token, and the address of the other site's member that issued it. */
interface LinkInvitation {
  readonly address: string;
  readonly token: string;
}

/** The progress and the retry state for one version of the spec file. */
interface Attempt {
  readonly mark: string | null;
  hold: BootstrapHold | null;
  notBeforeMs: number;
  retryMs: number;
  invitation: LinkInvitation | null;
  /** The id of the `initdb` operation that was started last. */
  operationId: string | null;
}

/**
 * The state of this class is only in memory, and is lost with the leader. That is safe because each step can
 * be repeated.
 */
export class ClusterInitializer {
  readonly #options: BootstrapperOptions;
  #appliedPlan: { readonly mark: string; readonly term: number } | null = null;
  #attempt: Attempt | null = null;
  /** The cluster id that each host of the site to follow has reported, by the host's address. */
  readonly #clusterIds = new Map<string, string | null>();

  constructor(options: BootstrapperOptions) {
    this.#options = options;
  }

  /**
   * Takes the next step.
   * @returns the reason to wait, or null after a successful step or if the initialization has already
   * started.
   */
  async advance(
    { state, raft }: Consensus,
    plan: Result<ResolvedSiteSpec | null, string>,
    selfPresence: HostSelfReport,
    hostAnswers: readonly HostAnswer[],
  ): Promise<BootstrapHold | null> {
    const { config, clock } = this.#options;
    if (state.initialization !== null) return null;
    // In a new Raft term the spec is applied again, because another leader may have applied another version
    // meanwhile.
    if (this.#appliedPlan?.term !== raft.term) this.#appliedPlan = null;
    const step = decideFirstStart({
      plan,
      own: selfPresence,
      hostAnswers,
      size: config.size,
      appliedPlanHash: this.#appliedPlan?.mark ?? null,
    });
    if ("why" in step) return step;
    const planHash = step.plan?.mark ?? null;
    if (this.#attempt?.mark !== planHash)
      this.#attempt = {
        mark: planHash,
        hold: null,
        notBeforeMs: 0,
        retryMs: 0,
        invitation: null,
        operationId: null,
      };
    const attempt = this.#attempt;
    if (clock.nowMs() < attempt.notBeforeMs) return attempt.hold;
    attempt.hold = await this.#executeStep(step, attempt, state, raft.term);
    if (attempt.hold === null) return null;
    const isRefused = attempt.hold.kind === "ask";
    if (isRefused) attempt.retryMs = Math.min(RETRY_MS.last, Math.max(RETRY_MS.first, 2 * attempt.retryMs));
    attempt.notBeforeMs = clock.nowMs() + (isRefused ? attempt.retryMs : LINK_RETRY_MS);
    return attempt.hold;
  }

  async #executeStep(
    step: Exclude<FirstStartStep, BootstrapHold>,
    attempt: Attempt,
    state: ClusterState,
    term: number,
  ): Promise<BootstrapHold | null> {
    if (step.kind === "initialize") return this.#initialize(step.plan, attempt, state);
    if (step.kind === "apply") return this.#applySpec(step.plan, state, term);
    const { plan, follow } = step;
    const hold = await ("site" in follow
      ? this.#followSite(plan, follow, attempt, state)
      : this.#followServer(plan, follow));
    // A hold at this point is no refusal of the spec, because the site or server to follow may not exist yet.
    return hold && { ...hold, spec: "accepted" };
  }

  async #followServer(
    plan: ResolvedSiteSpec,
    follow: { readonly source: object },
  ): Promise<BootstrapHold | null> {
    const response = await this.#options.asOwner("POST", "/v1/site/source", follow);
    return response.ok ? null : holdForRefusal(plan, "follow", response.error);
  }

  async #applySpec(
    plan: ResolvedSiteSpec,
    { generation }: ClusterState,
    term: number,
  ): Promise<BootstrapHold | null> {
    const { asOwner, log } = this.#options;
    const fromFiles = plan.fromFiles ? `&fromFiles=${encodeURIComponent(plan.fromFiles)}` : "";
    const path = `/v1/spec?declare=true${plan.hasPasswords ? "&passwords=true" : ""}${fromFiles}`;
    // The request is conditional on the spec's generation, so that a leader that was frozen at this point
    // cannot later revert the spec of a running cluster.
    const applied = await asOwner("PUT", path, plan.sections, "the spec file", generation);
    if (!applied.ok) return holdForRefusal(plan, "sections", applied.error);
    const { notices } = applied.value;
    log.info("founding.spec-applied", { notices: Array.isArray(notices) ? notices.join(" ") : "" });
    this.#appliedPlan = { mark: plan.mark, term };
    return null;
  }

  async #initialize(
    plan: ResolvedSiteSpec | null,
    attempt: Attempt,
    state: ClusterState,
  ): Promise<BootstrapHold | null> {
    const failed = state.operations.find(
      ({ id, status }) => id === attempt.operationId && status === "failed",
    );
    attempt.operationId = null;
    if (failed !== undefined) {
      const operationResult = await this.#options.asOwner("GET", `/v1/operations/${failed.id}`);
      const why = `initdb has failed, and is tried again: ${(operationResult.ok && lastLogMessageOf(operationResult.value)) || "see 'guacamole operation list'"}`;
      return holdForRefusal(plan, "initialize", { status: 409, code: "initdb-failed", why });
    }
    const response = await this.#options.asOwner("POST", "/v1/cluster/initialize", plan?.initialize ?? {});
    if (!response.ok) return holdForRefusal(plan, "initialize", response.error);
    attempt.operationId = String(response.value["id"]);
    return null;
  }

  async #followSite(
    plan: ResolvedSiteSpec,
    follow: FollowedSite,
    attempt: Attempt,
    state: ClusterState,
  ): Promise<BootstrapHold | null> {
    const invitationResult =
      attempt.invitation === null ? await this.#requestLinkToken(follow, state) : ok(attempt.invitation);
    if (!invitationResult.ok) return invitationResult.error;
    const response = await this.#options.asOwner("POST", "/v1/site/follow", invitationResult.value);
    // The token is reused after a failed test of the other site's servers, because each new token changes the
    // replication role's password on that site.
    attempt.invitation =
      !response.ok && response.error.code === "source-unfit" ? invitationResult.value : null;
    return response.ok ? null : holdForRefusal(plan, "follow", response.error);
  }

  /**
   * Asks the other site's hosts for a link token. They are asked one at a time, because each new token
   * invalidates the previous one.
   */
  async #requestLinkToken(
    { site, hosts, secret }: FollowedSite,
    state: ClusterState,
  ): Promise<Result<LinkInvitation, BootstrapHold>> {
    const seal = new SharedSecretCipher(secret, "link");
    const reasons: { readonly address: string; readonly why: string }[] = [];
    let [wasDeferred, isRefused] = [false, false];
    for (const address of hosts) {
      const toId = this.#clusterIds.get(address) ?? null;
      const question = { kind: "link", from: state.name, fromId: state.clusterId, to: site, toId } as const;
      const result = await sendBootstrapRequest(seal, address, question, this.#options.siteRoute);
      const answer = result.ok ? result.value : null;
      if (answer?.kind === "link-token") return ok({ address, token: answer.token });
      if (answer?.kind === "link-later") this.#clusterIds.set(address, answer.clusterId);
      wasDeferred ||= answer?.kind === "link-later";
      isRefused ||= answer?.kind === "refused";
      const why = !result.ok
        ? result.error
        : "why" in result.value
          ? result.value.why
          : "something else answered";
      // The other site's text goes into this site's logs and terminals, so it is shortened and its control
      // characters are replaced.
      reasons.push({ address, why: shortenMessage(why).replaceAll(/\p{Cc}/gu, " ") });
    }
    const reasonTexts = [...Map.groupBy(reasons, ({ why }) => why)].map(
      ([why, all]) => `${all.map(({ address }) => address).join(", ")}: ${why}`,
    );
    const kind = isRefused && !wasDeferred ? "ask" : "wait";
    return err({
      kind,
      why: `this standby cluster waits for a link to the site ${site} (${reasonTexts.join("; ")})`,
    });
  }
}

/**
 * Converts a refusal by the member's own API into a reason why the bootstrap cannot continue. Only a status
 * below 500 is a refusal of the spec.
 */
function holdForRefusal(
  plan: ResolvedSiteSpec | null,
  part: Parameters<ResolvedSiteSpec["explainRefusal"]>[0],
  refusal: LocalApiRefusal,
): BootstrapHold {
  const why = (plan?.explainRefusal(part, refusal) ?? refusal.why).replace(/\.$/, "");
  return refusal.status >= 500 ? { kind: "ask", why } : { kind: "ask", why, spec: "refused" };
}

function lastLogMessageOf({ log }: Readonly<Record<string, unknown>>): string | undefined {
  return (log as readonly { readonly message: string }[]).at(-1)?.message;
}
