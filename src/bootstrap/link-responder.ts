/**
 * The primary site's side of a link to a standby cluster that is set up by the spec file. It answers only
 * requests for a link token, and only from the sites that this host's copy of the spec file names.
 */
import type { Result } from "../base/result.ts";
import type { BootstrapperOptions, ResolvedSiteSpec, SiteSecret } from "./bootstrapper-options.ts";
import { decideLink } from "./decide-link.ts";
import { linkSecretHashOf } from "./link-secret-hash.ts";
import type { Answer, BootstrapRequest } from "./presence.ts";
import { SharedSecretCipher } from "./sealed.ts";
import { answerBootstrapRequest } from "./sealed-questions.ts";

const TOKEN_TTL_SECONDS = 600;

/** Answers requests for a link token. It has no loop of its own. */
export class LinkResponder {
  readonly #options: BootstrapperOptions;
  readonly #readWaitReason: () => string;
  readonly #emptySites = new Set<string>();
  #lastLoggedReason: string | null = null;

  /** @param waitsFor returns why this host belongs to no cluster yet. */
  constructor(options: BootstrapperOptions, waitsFor: () => string) {
    this.#options = options;
    this.#readWaitReason = waitsFor;
  }

  /**
   * The sites that are known to have no data, because they have asked for a link with this cluster's current
   * id. A site asks only while all its members are empty.
   */
  get emptySites(): readonly string[] {
    return [...this.#emptySites];
  }

  /**
   * Answers an encrypted request from another site. Returns null if the spec file has no site with the
   * sender's secret.
   */
  async answer(
    sealedQuestion: string,
    plan: Result<ResolvedSiteSpec | null, string>,
  ): Promise<string | null> {
    if (!plan.ok) this.#logIfChanged("founding.file-not-read", plan.error);
    for (const follower of (plan.ok && plan.value?.followers) || []) {
      const seal = new SharedSecretCipher(follower.secret, "link");
      const answer = await answerBootstrapRequest(seal, sealedQuestion, (question) =>
        this.#answerDecrypted(follower, question),
      );
      if (answer !== null) return answer;
    }
    return null;
  }

  async #answerDecrypted(follower: SiteSecret, question: BootstrapRequest): Promise<Answer> {
    if (question.kind !== "link" || question.from !== follower.site)
      return this.#refuse(`its spec file has this secret only for a link with the site ${follower.site}`);
    const member = this.#options.member();
    if (member === null || member === "entering")
      return {
        kind: "link-later",
        why: `it belongs to no cluster yet: ${this.#readWaitReason()}`,
        clusterId: null,
      };
    const { state } = member.consensus;
    const sharedHash = linkSecretHashOf(follower);
    const step = decideLink(state, question, sharedHash);
    if (step.kind === "refused") return this.#refuse(step.why);
    if (step.kind === "later") {
      if (question.toId === state.clusterId) this.#emptySites.add(follower.site);
      const why = "it has no primary yet: see 'guacamole status' there";
      return { kind: "link-later", why, clusterId: state.clusterId };
    }
    const response = await this.#options.asOwner("POST", "/v1/site/link", {
      ttlSeconds: TOKEN_TTL_SECONDS,
      sharedHash,
    });
    return response.ok
      ? { kind: "link-token", token: String(response.value["token"]) }
      : this.#refuse(response.error.why);
  }

  #refuse(why: string): Answer {
    this.#logIfChanged("founding.link-refused", why);
    return { kind: "refused", why };
  }

  /** Logs a reason only when it changes, because the other site repeats its request until it gets a token. */
  #logIfChanged(event: string, why: string): void {
    if (this.#lastLoggedReason !== why) this.#options.log.warn(event, { why });
    this.#lastLoggedReason = why;
  }
}
