/** The endpoint that returns everything needed to rebuild the cluster, for `guacamole spec export --full`. */
import { type Static, t } from "elysia";
import { READ_INITDB_OPTIONS } from "../../cluster/members/calls.ts";
import type { DataOrigin } from "../../cluster/members/data-origin.ts";
import { accessWithSitesSwapped } from "../../cluster/site/mirror.ts";
import { MASK } from "../../cluster/spec/secrets.ts";
import type { ClusterSpec } from "../../cluster/spec/spec.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable } from "../../decision/cluster-snapshot.ts";
import { stayingDataMembers } from "../../decision/cluster-view.ts";
import { read } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem } from "../http/problem.ts";
import { orNull } from "../http/schema.ts";
import { describeTags } from "../members/members-section.ts";
import { hidingRuleForExport } from "../parameters/hiding-rules.ts";
import { openDatabaseNotices } from "../roles/describe-database-access.ts";
import { describeSpec, SpecBodySchema } from "./spec-body.ts";

const stringList = (description: string) => t.Array(t.String(), { description });

const FullSpecSchema = t.Object(
  {
    name: t.String({ description: "The cluster's name" }),
    spec: SpecBodySchema,
    initialize: orNull(
      t.Object(
        { encoding: t.String(), locale: t.String(), walSegmentMb: t.Integer(), tune: t.Optional(t.String()) },
        {
          description:
            "How the data was initialized, and the workload that it was tuned for. Null if there is no data",
        },
      ),
    ),
    link: orNull(
      t.Object({
        other: t.String({ description: "The name of the linked cluster" }),
        isFollowing: t.Boolean({ description: "This cluster follows the other one" }),
        hosts: stringList("The APIs of the site that is followed"),
      }),
    ),
    source: orNull(
      t.Object(
        {
          hosts: stringList("host:port"),
          user: t.String(),
          tls: t.String({ description: "As libpq's sslmode" }),
          password: orNull(t.Literal(MASK)),
          hasCaCertificate: t.Boolean(),
          slot: orNull(t.String()),
        },
        { description: "The server that this cluster follows, if that is no linked site" },
      ),
    ),
    notices: stringList("What a cluster that is built from this would lack"),
  },
  { title: "FullSpec" },
);
export type FullSpecDocument = Static<typeof FullSpecSchema>;

export const fullSpecRoutes = [
  read("GET /v1/spec/full", {
    scope: "viewer",
    group: "spec",
    summary: "Show everything needed to rebuild the cluster",
    description:
      "The spec with the members' tags, how the data was initialized, and the source of a standby cluster. Secrets are masked for every scope, and commands and connection strings are shown only to `admin`, if they seem to contain no secret. With a link, the pg_hba.conf rules are those of the primary cluster.",
    answers: { 200: FullSpecSchema },
    async show({ ports, snapshot, state, caller }) {
      const origin = await fetchDataOrigin(ports, snapshot);
      const tune = state.initialization?.options.tune;
      return {
        name: state.name,
        spec: {
          members: describeTags(state),
          ...describeSpec(state, specAsOnPrimarySite(state), hidingRuleForExport({ caller, state })),
          // A new cluster would warm its standbys if the section were missing.
          ...(state.spec.cache === undefined && { cache: null }),
        },
        initialize: origin && {
          encoding: origin.encoding,
          locale: origin.locale,
          walSegmentMb: origin.walSegmentMb,
          ...(tune && { tune }),
        },
        link: describeLink(state),
        source: describeSource(state),
        notices: [
          ...exportNoticesOf(state, origin?.isWhole ?? true),
          ...(await openDatabaseNotices(ports, snapshot)),
        ],
      };
    },
  }),
];

/**
 * Asks the members in turn for the encoding, locale and WAL segment size of the data. Returns null if the
 * cluster has no data.
 * @throws {ApiProblem} 503 if no member answers, because an export without these values would silently build
 * a cluster with another locale.
 */
async function fetchDataOrigin(ports: ApiPorts, snapshot: ClusterSnapshot): Promise<DataOrigin | null> {
  const { state } = snapshot;
  if (state.initialization === null) return null;
  const failures: string[] = [];
  for (const { id, name } of stayingDataMembers(state)) {
    const answer = isUnreachable(snapshot, id) ? null : await ports.ask(id, READ_INITDB_OPTIONS, null);
    if (answer?.ok) return answer.value;
    failures.push(`${name}: ${answer?.error ?? "it cannot be reached"}`);
  }
  throw new ApiProblem({
    status: 503,
    code: "member-unreachable",
    detail: `No PostgreSQL could report the locale and encoding of the data (${failures.join("; ")}).`,
    hint: "Try again when one is running, or run 'guacamole spec export' without --full.",
    headers: { "retry-after": "1" },
  });
}

/**
 * Returns the spec with the `pg_hba.conf` rules as the primary site has them. A linked standby cluster stores
 * the member names in these rules from its own point of view, so the prefix for the other site must be
 * swapped.
 */
function specAsOnPrimarySite({ spec, link, following }: ClusterState): ClusterSpec {
  if (link == null || following == null || spec.access === undefined) return spec;
  return { ...spec, access: { ...spec.access, ...accessWithSitesSwapped(spec.access) } };
}

function describeLink({ link, following, members }: ClusterState): FullSpecDocument["link"] {
  if (link?.other == null) return null;
  const isFollowing = following != null;
  const hosts = isFollowing ? link.other.apiAddresses : members.map(({ apiAddress }) => apiAddress);
  return { other: link.other.name, isFollowing, hosts: hosts.toSorted() };
}

function describeSource({ following }: ClusterState): FullSpecDocument["source"] {
  if (following?.source == null) return null;
  const { hosts, user, tls, password, caPem, slot = null } = following.source;
  return {
    hosts: [...hosts],
    user,
    tls,
    password: password === null ? null : MASK,
    hasCaCertificate: caPem !== undefined,
    slot,
  };
}

function* exportNoticesOf({ members, spec, requiresTls }: ClusterState, isLocaleExportable: boolean) {
  if (!isLocaleExportable)
    yield "The data has another provider of locales than libc, or another lc_ctype, which 'initialize' cannot say. A new cluster would sort or compare text differently.";
  if (spec.access === undefined && requiresTls !== "everywhere")
    yield "The default pg_hba.conf rules of this cluster admit clients without TLS, and those of a new cluster do not. 'guacamole hba show' lists them.";
  for (const { name, voting = "auto" } of members)
    if (voting !== "auto")
      yield `${name} is a ${voting} by choice: 'guacamole member set ${name} --voting ${voting}'.`;
  const rotatedRoles = Object.entries(spec.declared?.roles ?? {}).filter(
    ([, { logins }]) => logins !== undefined,
  );
  if (rotatedRoles.length > 0)
    yield `These roles get their logins from 'guacamole role rotate ROLE': ${rotatedRoles.map(([name]) => name).join(", ")}.`;
}
