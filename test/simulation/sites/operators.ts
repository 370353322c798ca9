/** What people do to two sites, as the API turns it into changes. */
import type { TimelineId } from "../../../src/base/ids.ts";
import type { Lsn } from "../../../src/base/lsn.ts";
import { compareWal, epochOfTimeline } from "../../../src/cluster/safety/timelines.ts";
import { siteReportOf } from "../../../src/cluster/site/source-epoch.ts";
import { historyWithFingerprints } from "../../../src/cluster/site/standby-cluster.ts";
import { isAlive } from "../control-plane/host.ts";
import { asSource } from "./model-link.ts";
import type { Site } from "./site.ts";

const LINK = { id: "link", secret: "secret" };
const LOSS = "whatever the other site has more";

/** `site link` on the first site, and `site follow` on the second, each as soon as it can be done. */
export function link(first: Site, second: Site): void {
  const { writer, state } = first;
  const theirs = siteReportOf(state);
  if (writer === null || !writer.postgres.hasRoles || state.reign?.lineage == null) return;
  if (theirs === null) first.agree({ kind: "add-link", linkId: LINK.id, secret: LINK.secret });
  else if (state.link?.other == null)
    first.agree({ kind: "update-link", linkId: LINK.id, other: second.asOther });
  else {
    const source = asSource(writer);
    second.agree({
      kind: "follow",
      operationId: second.world.newOperationId(),
      headId: second.world.chance.pick(second.hosts).id,
      systemIdentifier: source.systemIdentifier,
      address: source.address,
      history: historyWithFingerprints(source, []),
      from: { link: { ...LINK, other: first.asOther, theirs } },
    });
  }
}

/** `site handover`, without the checks beforehand: anything may happen right after them. */
export function handOver(site: Site): boolean {
  const { primary, state, world } = site;
  if (primary === null || state.reign === null) return false;
  const { epoch } = state.reign;
  const mark = primary.postgres.timelineMark;
  return site.agree({ kind: "begin-handover", operationId: world.newOperationId(), epoch, mark });
}

/** `site promote`, with the loss accepted. */
export function promote(site: Site): boolean {
  const { following, link } = site.state;
  const operationId = site.world.newOperationId();
  if (link?.own.offer != null)
    return site.agree({ kind: "reclaim", operationId, term: link.own.offer.term, loss: LOSS });
  const [position] = site.hosts
    .filter((host) => isAlive(host) && host.postgres.kind === "standby" && host.postgres.isOpen)
    .map(({ postgres, supervisor }) => {
      const timeline = postgres.timeline as TimelineId;
      return {
        epoch: epochOfTimeline(supervisor.promises, timeline),
        timeline,
        lsn: postgres.flushed as Lsn,
      };
    })
    .toSorted((one, other) => compareWal(other, one));
  if (following == null || position === undefined) return false;
  return site.agree({ kind: "begin-promotion", operationId, epoch: following.epoch, position, loss: LOSS });
}
