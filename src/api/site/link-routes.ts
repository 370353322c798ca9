/** Defines the routes that create, use and remove the link between a primary site and a standby cluster. */
import { memberById } from "../../cluster/state.ts";
import { certificateFingerprint } from "../http/credential.ts";
import { action, command, operation } from "../http/endpoint.ts";
import { toInstant } from "../http/instant.ts";
import { conflict } from "../http/problem.ts";
import { readSnapshot } from "../http/read-snapshot.ts";
import { formatLinkToken } from "./link-credential.ts";
import {
  FollowSiteRequestSchema,
  LinkRequestSchema,
  LinkTokenSchema,
  UnlinkedSchema,
} from "./link-documents.ts";
import { followSite, spentSecretsOfSpecFile } from "./link-follow.ts";

export const linkRoutes = [
  action("POST /v1/site/link", {
    scope: "admin",
    group: "site",
    summary: "Create a token that links a standby cluster to this one",
    description:
      "The token works once, and replaces an unused one. Whoever has it can copy all data. A cluster can have one link, and a standby cluster cannot create one.",
    body: LinkRequestSchema,
    answers: { 201: LinkTokenSchema },
    takesKey: false,
    async run({ ports, body }, commit) {
      const { state, selfId } = readSnapshot(ports);
      if (state.following != null)
        throw conflict(
          "following",
          "This cluster is a standby cluster itself, so no other site can replicate from it: links cannot be chained.",
          "Link the new site to the primary site, or promote this one first.",
        );
      if (state.link?.other != null)
        throw conflict(
          "site-linked",
          `This cluster is linked to the site ${state.link.other.name}, and a cluster can have only one link.`,
          "'guacamole site unlink' removes it.",
        );
      const [id, secret] = [ports.newId(), ports.newSecret()];
      const expiresAtMs = ports.clock.wallMs() + (body.ttlSeconds ?? 3600) * 1000;
      const sharedHashField = body.sharedHash === undefined ? {} : { sharedHash: body.sharedHash };
      await commit({ kind: "add-link", linkId: id, secret, expiresAtMs, ...sharedHashField });
      const caFingerprint = certificateFingerprint(state.authority.certificatePem);
      return {
        token: formatLinkToken({ id, secret, caFingerprint }),
        address: memberById(state, selfId)?.apiAddress ?? "ADDRESS",
        expiresAt: toInstant(expiresAtMs),
      };
    },
  }),
  command("DELETE /v1/site/link", {
    scope: "admin",
    group: "site",
    summary: "Remove the link to the standby cluster",
    description:
      "Send it to the primary cluster. The standby cluster receives no more WAL, keeps its data, and loses all rights here. If it is a former primary site and comes back with its old primary, it is still told to stop. If it is promoted, both accept writes (split brain), and this site warns until `unlinked-site` is confirmed.",
    answers: { 200: UnlinkedSchema },
    change: async ({ ports, state }) => ({
      kind: "remove-link",
      linkId: state.link?.id ?? "",
      ...(await spentSecretsOfSpecFile(ports)),
    }),
    show: ({ state }) => ({ isLinked: state.link != null }),
  }),
  operation("POST /v1/site/follow", {
    scope: "admin",
    group: "site",
    summary: "Make this new cluster a standby cluster of another one",
    description:
      "Instead of `POST /v1/cluster/initialize`. Refused if the cluster has data, or a member could not follow the primary cluster; the token stays valid then. Returns an operation.",
    body: FollowSiteRequestSchema,
    change: ({ ports, body, onChange }, operationId) => followSite(ports, body, operationId, onChange),
  }),
];
