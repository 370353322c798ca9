/**
 * Defines the routes that create a standby cluster of an external source, such as a Patroni cluster or a
 * plain server, and that change a standby cluster's source.
 */

import type { MemberId } from "../../base/ids.ts";
import { certificatesIn } from "../../base/pem.ts";
import type { Change } from "../../cluster/command.ts";
import { REPLICATION_ROLE } from "../../cluster/hba/hba-own.ts";
import { splitHost } from "../../cluster/replication/logical-replication.ts";
import { SURVEY_SOURCE } from "../../cluster/site/calls.ts";
import type { SiteData } from "../../cluster/site/link.ts";
import { differingSiteDataOf } from "../../cluster/site/site-major.ts";
import { sourceOf } from "../../cluster/site/source-epoch.ts";
import type { Source, SourcePrimary, StandbyClusterState } from "../../cluster/site/standby-cluster.ts";
import { MASK } from "../../cluster/spec/secrets.ts";
import { memberName } from "../../cluster/state.ts";
import { type ClusterSnapshot, isUnreachable } from "../../decision/cluster-snapshot.ts";
import { majorRecloneOf } from "../../decision/site/decide-major-reclone.ts";
import { requireUsableDataDirectories } from "../adopt/check-data-directories.ts";
import { command, operation } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { conflict, invalidField, outcomeProblem } from "../http/problem.ts";
import { requireMemberNamed } from "../http/read-snapshot.ts";
import { defaultFirstPrimary } from "../members/initialize-routes.ts";
import { maskWithoutValueProblem } from "../spec/masked-values.ts";
import { describeSite } from "./describe-site.ts";
import { FollowRequestSchema, SiteSchema, type SourceBody, SourceChangeSchema } from "./site-documents.ts";

export const sourceRoutes = [
  operation("POST /v1/site/source", {
    scope: "admin",
    group: "site",
    summary: "Create a standby cluster of a remote primary",
    description:
      "Instead of `POST /v1/cluster/initialize`. Each reachable member first tests its connection to the source.",
    body: FollowRequestSchema,
    async change({ ports, snapshot, state, body }, operationId) {
      if (state.initialization !== null) throw outcomeProblem({ ok: false, code: "already-initialized" });
      const source = parseSource(body.source, null);
      const standbyLeader =
        body.head === undefined
          ? defaultFirstPrimary(state, snapshot.selfId)
          : requireMemberNamed(state, body.head);
      if (standbyLeader.kind !== "data") throw outcomeProblem({ ok: false, code: "member-unsuitable" });
      await requireUsableDataDirectories(ports, standbyLeader.id);
      const { primary, notices } = await requireUsableSource(ports, snapshot, standbyLeader.id, source);
      const { address, systemIdentifier, timeline, ancestors, mark } = primary;
      return {
        kind: "follow",
        operationId,
        headId: standbyLeader.id,
        systemIdentifier,
        address,
        history: { timeline, ancestors, mark },
        from: { source },
        notices,
      };
    },
  }),
  command("PATCH /v1/site/source", {
    scope: "admin",
    group: "site",
    summary: "Change the source's hosts or login, or clone it again",
    body: SourceChangeSchema,
    answers: { 200: SiteSchema },
    async change({ ports, snapshot, state: { following }, body }) {
      if (following == null) throw outcomeProblem({ ok: false, code: "not-following" });
      if (following.source === null && body.source !== undefined)
        throw outcomeProblem({ ok: false, code: "site-linked" });
      const other = differingSiteDataOf(snapshot.state);
      if (other !== null && body.anew === true) return planMajorReclone(ports, snapshot, following, other);
      const source =
        body.source === undefined ? following.source : parseSource(body.source, following.source);
      if (source !== null) await requireUsableSource(ports, snapshot, following.headId, source);
      return { kind: "change-source", source, ...(body.anew === true ? { isAnew: true } : {}) };
    },
    show({ ports, snapshot }) {
      const site = describeSite(snapshot, ports.clock.wallMs());
      if (site === null) throw outcomeProblem({ ok: false, code: "not-following" });
      return site;
    },
  }),
];

/**
 * Returns the command that starts the clone of the linked site's other major version.
 * @throws {ApiProblem} 409 while this site keeps its data for the rollback window, or if the standby leader
 * finds no primary with the other site's data.
 */
async function planMajorReclone(
  ports: ApiPorts,
  { state }: ClusterSnapshot,
  { epoch, headId }: StandbyClusterState,
  other: SiteData,
): Promise<Change> {
  if (other.wayBackUntilMs !== undefined) throw outcomeProblem({ ok: false, code: "way-back-open" });
  const source = sourceOf(state);
  const survey = source === null ? null : await ports.ask(headId, SURVEY_SOURCE, { source });
  const primary = survey?.ok === true ? survey.value.primary : null;
  if (primary?.systemIdentifier !== other.systemIdentifier)
    throw conflict(
      "source-unfit",
      `${memberName(state, headId)} finds no primary of PostgreSQL ${other.major} on the site ${state.link?.other?.name}${survey?.ok === false ? `: ${survey.error}` : ""}.`,
      "Nothing was changed. Run 'guacamole status' there.",
    );
  return { kind: "begin-renewal", epoch, renewal: majorRecloneOf(other, primary) };
}

/**
 * Validates and normalizes the source in a request.
 * @throws {ApiProblem} 422 if a port or the CA certificate is not valid, or the certificate does not match
 * the TLS mode, or a masked password stands for no present password of the same user.
 */
function parseSource(
  { hosts, user = REPLICATION_ROLE, password, tls = "require", caCertificate, slot }: SourceBody,
  present: Source | null,
): Source {
  const presentPassword = present?.user === user ? present.password : null;
  if (password === MASK && presentPassword === null) throw maskWithoutValueProblem("source.password");
  const addresses = hosts.map(splitHost);
  if (addresses.some(({ port }) => port < 1 || port > 65_535))
    throw invalidField("source.hosts", "a port must be between 1 and 65535");
  if (tls.startsWith("verify") !== (caCertificate !== undefined))
    throw invalidField("source.caCertificate", "is needed with verify-ca and verify-full, and only then");
  const certificates = caCertificate === undefined ? null : certificatesIn(caCertificate);
  if (certificates?.ok === false) throw invalidField("source.caCertificate", certificates.error);
  return {
    hosts: [
      ...new Set(addresses.map(({ host, port }) => `${host.includes(":") ? `[${host}]` : host}:${port}`)),
    ],
    user,
    password: password === MASK ? presentPassword : (password ?? null),
    tls,
    ...(certificates === null ? {} : { caPem: certificates.value.join("") }),
    ...(slot === undefined ? {} : { slot }),
  };
}

/**
 * Requires that this cluster can replicate from the source. Any member may become the standby leader, so
 * every reachable member tests the source.
 *
 * @returns the source's primary and the notices about what would work less well, as the standby leader finds
 * them.
 * @throws {ApiProblem} 409 `source-unfit`, with every reason.
 */
export async function requireUsableSource(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  headId: MemberId,
  source: Source,
): Promise<{ readonly primary: SourcePrimary; readonly notices: readonly string[] }> {
  const testingMembers = snapshot.state.members.filter(
    ({ id, kind }) => kind === "data" && (id === headId || !isUnreachable(snapshot, id)),
  );
  const surveys = await Promise.all(
    testingMembers.map(async ({ id }) => ({ id, survey: await ports.ask(id, SURVEY_SOURCE, { source }) })),
  );
  const problems = surveys.flatMap(({ id, survey }) => {
    const name = memberName(snapshot.state, id);
    if (!survey.ok) return [{ name, flaw: `The source could not be tested: ${survey.error}.` }];
    const { primary, hosts, objections } = survey.value;
    const hostStates = hosts
      .map(({ address, state, problem }) => `${address}: ${problem ?? `a ${state}`}`)
      .join("; ");
    return (primary === null ? [`No host of the source accepts writes (${hostStates}).`] : objections).map(
      (flaw) => ({ name, flaw }),
    );
  });
  const standbyLeaderSurvey = surveys.find(({ id }) => id === headId)?.survey;
  if (problems.length === 0 && standbyLeaderSurvey?.ok === true && standbyLeaderSurvey.value.primary !== null)
    return { primary: standbyLeaderSurvey.value.primary, notices: standbyLeaderSurvey.value.notices };
  const sentences = [...Map.groupBy(problems, ({ flaw }) => flaw)].map(([flaw, reports]) =>
    reports.length === testingMembers.length
      ? flaw
      : `On ${reports.map(({ name }) => name).join(", ")}: ${flaw}`,
  );
  throw conflict(
    "source-unfit",
    `This cluster cannot replicate from the source. ${sentences.join(" ")}`,
    "Nothing was changed. Every member's host must reach the source, and its pg_hba.conf must let them in: see docs/reference/site-links.md.",
  );
}
