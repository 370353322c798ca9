/**
 * Runs on the Raft leader of a cluster without data. It applies the spec file, and then initializes
 * PostgreSQL or makes the cluster a standby cluster.
 */
import { err, ok, type Result } from "../base/result.ts";
import { shortened } from "../base/shortened.ts";
import type { Consensus } from "../cluster/consensus.ts";
import type { ClusterState } from "../cluster/state.ts";
import { decideFirstStart, type FirstStartStep } from "./decide-first-start.ts";
import type { Heard } from "./decide-founding.ts";
import type { FollowedSite, FounderOptions, Hold, OwnRefusal, SitePlan } from "./founder-options.ts";
import type { Presence } from "./presence.ts";
import { askMember } from "./question-line.ts";
import { Seal } from "./sealed.ts";

/**
 * The backoff after a refusal. Each refused request adds an entry to the audit trail, and may have started a
 * PostgreSQL to test the settings. A changed spec file is tried immediately.
 */
const RETRY_MS = { first: 2_000, last: 60_000 } as const;
/**
 * The interval between requests for a link token. It is short because the other site creates no data until
 * this site has asked.
 */
const ASK_AGAIN_MS = 1_000;

/** A link token, and the address of the other site's member that issued it. */
interface Invitation {
  readonly address: string;
  readonly token: string;
}

/** The progress and the retry state for one version of the spec file. */
interface Attempt {
  readonly mark: string | null;
  hold: Hold | null;
  notBeforeMs: number;
  retryMs: number;
  invitation: Invitation | null;
  /** The id of the `initdb` operation that was started last. */
  operationId: string | null;
}

/**
 * The state of this class is only in memory, and is lost with the leader. That is safe because each step can
 * be repeated.
 */
export class FirstStart {
  readonly #options: FounderOptions;
  #applied: { readonly mark: string; readonly term: number } | null = null;
  #attempt: Attempt | null = null;
  /** The cluster id that each host of the site to follow has reported, by the host's address. */
  readonly #clusterIds = new Map<string, string | null>();

  constructor(options: FounderOptions) {
    this.#options = options;
  }

  /**
   * Takes the next step.
   * @returns the reason to wait, or null after a successful step or if the initialization has already
   * started.
   */
  async turn(
    { state, raft }: Consensus,
    plan: Result<SitePlan | null, string>,
    own: Presence,
    heard: readonly Heard[],
  ): Promise<Hold | null> {
    const { config, clock } = this.#options;
    if (state.initialization !== null) return null;
    // In a new Raft term the spec is applied again, because another leader may have applied another version
    // meanwhile.
    if (this.#applied?.term !== raft.term) this.#applied = null;
    const step = decideFirstStart({
      plan,
      own,
      heard,
      size: config.size,
      appliedMark: this.#applied?.mark ?? null,
    });
    if ("why" in step) return step;
    const mark = step.plan?.mark ?? null;
    if (this.#attempt?.mark !== mark)
      this.#attempt = { mark, hold: null, notBeforeMs: 0, retryMs: 0, invitation: null, operationId: null };
    const attempt = this.#attempt;
    if (clock.nowMs() < attempt.notBeforeMs) return attempt.hold;
    attempt.hold = await this.#take(step, attempt, state, raft.term);
    if (attempt.hold === null) return null;
    const isRefused = attempt.hold.kind === "ask";
    if (isRefused) attempt.retryMs = Math.min(RETRY_MS.last, Math.max(RETRY_MS.first, 2 * attempt.retryMs));
    attempt.notBeforeMs = clock.nowMs() + (isRefused ? attempt.retryMs : ASK_AGAIN_MS);
    return attempt.hold;
  }

  async #take(
    step: Exclude<FirstStartStep, Hold>,
    attempt: Attempt,
    state: ClusterState,
    term: number,
  ): Promise<Hold | null> {
    if (step.kind === "initialize") return this.#initialize(step.plan, attempt, state);
    if (step.kind === "apply") return this.#apply(step.plan, state, term);
    const { plan, follow } = step;
    const hold = await ("site" in follow
      ? this.#followSite(plan, follow, attempt, state)
      : this.#followServer(plan, follow));
    // A hold at this point is no refusal of the spec, because the site or server to follow may not exist yet.
    return hold && { ...hold, spec: "accepted" };
  }

  async #followServer(plan: SitePlan, follow: { readonly source: object }): Promise<Hold | null> {
    const begun = await this.#options.asOwner("POST", "/v1/site/source", follow);
    return begun.ok ? null : refused(plan, "follow", begun.error);
  }

  async #apply(plan: SitePlan, { generation }: ClusterState, term: number): Promise<Hold | null> {
    const { asOwner, log } = this.#options;
    const fromFiles = plan.fromFiles ? `&fromFiles=${encodeURIComponent(plan.fromFiles)}` : "";
    const path = `/v1/spec?declare=true${plan.hasPasswords ? "&passwords=true" : ""}${fromFiles}`;
    // The request is conditional on the spec's generation, so that a leader that was frozen at this point
    // cannot later revert the spec of a running cluster.
    const applied = await asOwner("PUT", path, plan.sections, "the spec file", generation);
    if (!applied.ok) return refused(plan, "sections", applied.error);
    const { notices } = applied.value;
    log.info("founding.spec-applied", { notices: Array.isArray(notices) ? notices.join(" ") : "" });
    this.#applied = { mark: plan.mark, term };
    return null;
  }

  async #initialize(plan: SitePlan | null, attempt: Attempt, state: ClusterState): Promise<Hold | null> {
    const failed = state.operations.find(
      ({ id, status }) => id === attempt.operationId && status === "failed",
    );
    attempt.operationId = null;
    if (failed !== undefined) {
      const seen = await this.#options.asOwner("GET", `/v1/operations/${failed.id}`);
      const why = `initdb has failed, and is tried again: ${(seen.ok && lastLineOf(seen.value)) || "see 'guacamole operation list'"}`;
      return refused(plan, "initialize", { status: 409, code: "initdb-failed", why });
    }
    const begun = await this.#options.asOwner("POST", "/v1/cluster/initialize", plan?.initialize ?? {});
    if (!begun.ok) return refused(plan, "initialize", begun.error);
    attempt.operationId = String(begun.value["id"]);
    return null;
  }

  async #followSite(
    plan: SitePlan,
    follow: FollowedSite,
    attempt: Attempt,
    state: ClusterState,
  ): Promise<Hold | null> {
    const invited =
      attempt.invitation === null ? await this.#askForToken(follow, state) : ok(attempt.invitation);
    if (!invited.ok) return invited.error;
    const begun = await this.#options.asOwner("POST", "/v1/site/follow", invited.value);
    // The token is reused after a failed test of the other site's servers, because each new token changes the
    // replication role's password on that site.
    attempt.invitation = !begun.ok && begun.error.code === "source-unfit" ? invited.value : null;
    return begun.ok ? null : refused(plan, "follow", begun.error);
  }

  /**
   * Asks the other site's hosts for a link token. They are asked one at a time, because each new token
   * invalidates the previous one.
   */
  async #askForToken(
    { site, hosts, secret }: FollowedSite,
    state: ClusterState,
  ): Promise<Result<Invitation, Hold>> {
    const seal = new Seal(secret, "link");
    const reasons: { readonly address: string; readonly why: string }[] = [];
    let [isLater, isRefused] = [false, false];
    for (const address of hosts) {
      const toId = this.#clusterIds.get(address) ?? null;
      const question = { kind: "link", from: state.name, fromId: state.clusterId, to: site, toId } as const;
      const asked = await askMember(seal, address, question, this.#options.siteRoute);
      const answer = asked.ok ? asked.value : null;
      if (answer?.kind === "link-token") return ok({ address, token: answer.token });
      if (answer?.kind === "link-later") this.#clusterIds.set(address, answer.clusterId);
      isLater ||= answer?.kind === "link-later";
      isRefused ||= answer?.kind === "refused";
      const why = !asked.ok
        ? asked.error
        : "why" in asked.value
          ? asked.value.why
          : "something else answered";
      // The other site's text goes into this site's logs and terminals, so it is shortened and its control
      // characters are replaced.
      reasons.push({ address, why: shortened(why).replaceAll(/\p{Cc}/gu, " ") });
    }
    const said = [...Map.groupBy(reasons, ({ why }) => why)].map(
      ([why, all]) => `${all.map(({ address }) => address).join(", ")}: ${why}`,
    );
    const kind = isRefused && !isLater ? "ask" : "wait";
    return err({
      kind,
      why: `this standby cluster waits for a link to the site ${site} (${said.join("; ")})`,
    });
  }
}

/** Converts a refusal by the member's own API to a hold. Only a status below 500 is a refusal of the spec. */
function refused(plan: SitePlan | null, part: Parameters<SitePlan["explain"]>[0], refusal: OwnRefusal): Hold {
  const why = (plan?.explain(part, refusal) ?? refusal.why).replace(/\.$/, "");
  return refusal.status >= 500 ? { kind: "ask", why } : { kind: "ask", why, spec: "refused" };
}

function lastLineOf({ log }: Readonly<Record<string, unknown>>): string | undefined {
  return (log as readonly { readonly message: string }[]).at(-1)?.message;
}
