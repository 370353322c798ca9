/**
 * On the Raft leader, keeps reporting to unlinked sites that this site has become the primary site, so that a
 * former primary site is demoted when it comes back. Unlinked sites that accept writes all the same are
 * listed in the member's status.
 */
import type { Result } from "../../base/result.ts";
import type { SiteAnswer, SiteFailure } from "../../cluster/site/exchange.ts";
import type { RemovedLink, RivalSite } from "../../cluster/site/link.ts";
import { messageToUnlinkedSite, removedLinksOf } from "../../cluster/site/unlinked.ts";
import { LoopBase, type SideLoop } from "../side-loops.ts";
import { isReadyLeader } from "../this-member.ts";
import type { IterationPause } from "../wakeable-loop.ts";
import type { LinkLoopOptions } from "./link-loop.ts";

/**
 * The interval and the deadline of the requests. A former primary site that comes back acknowledges commits
 * for about this long.
 */
const REPORT_INTERVAL_MS = 2_000;
/**
 * The interval for a site that refuses the requests. It is long because each refusal is recorded in that
 * site's audit trail.
 */
const REFUSED_INTERVAL_MS = 30_000;

export class UnlinkedSitesLoop extends LoopBase<LinkLoopOptions> implements SideLoop {
  readonly name = "unlinked-sites";
  /** A stop does not wait for requests in flight, which finish by their deadlines. */
  readonly iterationOnStop = "leave";
  readonly reports = () => ({ rivalSites: this.status });
  /**
   * The evidence that an unlinked site accepts writes, by the link's id. An entry stays while the site does
   * not answer.
   */
  readonly #writingUnlinkedSites = new Map<
    string,
    { readonly sign: RivalSite["sign"]; readonly atMs: number }
  >();

  /** The unlinked sites that accept writes. Null if there are none, or this member is not the Raft leader. */
  get status(): readonly RivalSite[] | null {
    const rivals = this.#removedLinks.flatMap(({ link: { id: linkId } }) => {
      const sign = this.#writingUnlinkedSites.get(linkId)?.sign;
      return sign === undefined ? [] : [{ linkId, sign }];
    });
    return rivals.length === 0 ? null : rivals;
  }

  get #removedLinks(): readonly RemovedLink[] {
    return isReadyLeader(this.options) ? removedLinksOf(this.options.consensus.state) : [];
  }

  async iterate(): Promise<IterationPause> {
    const removedLinks = this.#removedLinks;
    if (removedLinks.length === 0) {
      this.#writingUnlinkedSites.clear();
      return { until: () => this.#removedLinks.length > 0 };
    }
    await Promise.all(removedLinks.map((each) => this.#sendReport(each)));
    return REPORT_INTERVAL_MS;
  }

  async #sendReport(unlinked: RemovedLink): Promise<void> {
    const { exchange, clock } = this.options;
    const { link } = unlinked;
    const lastEvidence = this.#writingUnlinkedSites.get(link.id);
    if (lastEvidence?.sign === "unlinked" && clock.nowMs() - lastEvidence.atMs < REFUSED_INTERVAL_MS) return;
    const sign = classifySite(
      await Promise.all(
        link.other.apiAddresses.map((address) =>
          exchange(link, address, messageToUnlinkedSite(unlinked), REPORT_INTERVAL_MS),
        ),
      ),
    );
    if (sign === "follows") this.#writingUnlinkedSites.delete(link.id);
    else if (sign !== "silent") this.#writingUnlinkedSites.set(link.id, { sign, atMs: clock.nowMs() });
  }
}

/**
 * Classifies an unlinked site by the answers of its members. A site answers only after it has acted on the
 * report, so a site that still has an epoch of its own was not demoted. Without a leader a site cannot act on
 * the report, and its primary keeps running.
 */
function classifySite(
  answers: readonly Result<SiteAnswer, SiteFailure>[],
): RivalSite["sign"] | "follows" | "silent" {
  const messages = answers.flatMap((each) => (each.ok ? each.value : (each.error.olderAnswer ?? [])));
  const leaderMessages = messages.filter(({ isLeader }) => isLeader);
  if (messages.length > 0)
    return (leaderMessages.length > 0 ? leaderMessages : messages).some(
      ({ mirrorHash }) => mirrorHash !== null,
    )
      ? "writes"
      : "follows";
  return answers.some((each) => !each.ok && each.error.isRefusal) ? "unlinked" : "silent";
}
