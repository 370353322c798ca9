/** Tries every law on the cluster of one route. docs/development.md says how to add a route or a law. */
import { afterAll } from "bun:test";
import { defined } from "../../../src/base/assert.ts";
import { type ClusterStory, describeStory } from "../cluster-story.ts";
import { isEnclosed } from "../runner/enclosure.ts";
import { whyNoHaproxy } from "../status/haproxy.ts";
import { APP } from "./application.ts";
import { DefaultCluster } from "./default-cluster.ts";
import type { Route } from "./deployment.ts";
import { closedDatabaseLaws } from "./laws/closed-database.ts";
import { isolatedPrimaryLaws } from "./laws/isolated-primary.ts";
import { isolatedStandbyLaws } from "./laws/isolated-standby.ts";
import type { Laws } from "./laws/law.ts";
import { pooledSessionLaws } from "./laws/pooled-session.ts";
import { printedStringLaws } from "./laws/printed-string.ts";
import { remoteSuperuserLaws } from "./laws/remote-superuser.ts";
import { requiredTlsLaws } from "./laws/required-tls.ts";
import { revokedJoinTokenLaws } from "./laws/strange-hosts.ts";
import { undoLaws } from "./laws/undo.ts";

/** The undo comes late, because it has to turn archiving on. */
const LAWS: readonly Laws[] = [
  printedStringLaws,
  pooledSessionLaws,
  closedDatabaseLaws,
  requiredTlsLaws,
  isolatedStandbyLaws,
  isolatedPrimaryLaws,
  revokedJoinTokenLaws,
  remoteSuperuserLaws,
  undoLaws,
];

function whyNoLaws(): string | null {
  if (process.getuid?.() !== 0) return "only root cuts hosts off";
  if (!isEnclosed()) return "HAProxy's ports need the runner's own network";
  return Bun.which("nft") === null ? "nftables is not installed" : whyNoHaproxy;
}

/** @param ownLaws about what only this route has. */
export function describeDefaults<Story extends ClusterStory>(
  route: Route<Story>,
  ...ownLaws: readonly Laws[]
): void {
  describeStory(
    `a cluster without options, ${route.title}:`,
    route.make,
    (part) => {
      let cluster: DefaultCluster | null = null;
      afterAll(() => cluster?.application.remove());

      part("is set up, with a role and its database", async (story) => {
        cluster = new DefaultCluster(story, await route.setUp(story));
        await cluster.untilSettled();
        await cluster.operate(`guacamole role set ${APP.user} --login &&
          echo ${APP.password} | guacamole role password ${APP.user} --stdin &&
          guacamole database set ${APP.database} --owner ${APP.user}`);
      });

      for (const laws of [...LAWS, ...ownLaws])
        laws((sentence, check) => part(sentence, () => check(defined(cluster, "the cluster is set up"))));
    },
    whyNoLaws() ?? route.refusal,
  );
}
