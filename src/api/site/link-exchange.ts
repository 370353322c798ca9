/**
 * Defines the two routes that the other site calls. They accept no API token, and the link's credentials give
 * access to no other route.
 */

import { Value } from "@sinclair/typebox/value";
import type { TSchema } from "elysia";
import { TRY_SITE } from "../../cluster/site/calls.ts";
import { authorOf, newsIn, type SiteRequest, siteOf, storable, wordOf } from "../../cluster/site/exchange.ts";
import { reportOf } from "../../cluster/site/followed-reign.ts";
import type { Link, OtherSite } from "../../cluster/site/link.ts";
import { mirrorOf } from "../../cluster/site/mirror.ts";
import {
  type HandoverNeeds,
  objectionsToHandover,
  type Readiness,
  type TrialAnswer,
  type TrialQuestion,
} from "../../cluster/site/readiness.ts";
import { SEPARATE_ARCHIVE, type SiteTrial, type TrialFiles } from "../../cluster/site/trials.ts";
import { statusOf } from "../../decision/cluster-snapshot.ts";
import { hostsOf } from "../../job-launch/try-site.ts";
import { action } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, outcomeProblem } from "../http/problem.ts";
import { readSnapshot, requireConsensus } from "../http/read-snapshot.ts";
import { readinessForMajor } from "../major-upgrade/check-linked-site.ts";
import { describeTrial, doubtsIn } from "./describe-readiness.ts";
import { plain } from "./link-client.ts";
import { requireInvited, requireOtherSite } from "./link-credential.ts";
import { IntroductionSchema, SiteRequestSchema } from "./link-documents.ts";
import { needsOf, seekInArchive } from "./site-needs.ts";

/** The time limit for a commit or a read barrier. It is shorter than the other site waits for the answer. */
const COMMIT_MS = 1_000;

const OBJECTIONS_MAX = 20;

export const linkExchangeRoutes = [
  action("POST /v1/site/introduction", {
    scope: "none",
    group: null,
    summary: "Let a second site use the link, once",
    body: IntroductionSchema,
    answers: {},
    takesKey: false,
    async run({ ports, request, body }, commit) {
      // The token may have been created through another member just now, so this member catches up first.
      await requireConsensus(ports).barrier(COMMIT_MS);
      const link = requireInvited(ports, request);
      const { site, isTrial, ...question } = known<{ site: OtherSite; isTrial: boolean; seeks?: TrialFiles }>(
        IntroductionSchema,
        body,
      );
      const other = storable(site, readSnapshot(ports).state.featureLevel);
      // The token's secret is replaced here, so the token works only once. The other site learns the new
      // secret only from this answer.
      const secret = isTrial ? link.secret : ports.newSecret();
      if (!isTrial) await commit({ kind: "update-link", linkId: link.id, other, secret });
      const { state } = readSnapshot(ports);
      return Response.json({
        site: siteOf(state),
        report: reportOf(state),
        secret,
        ...(await answerTrial(ports, question)),
      }) as never;
    },
  }),
  action("POST /v1/site/exchange", {
    scope: "none",
    group: null,
    summary: "Hear what the other site has committed, and say what this one has",
    authenticate: requireOtherSite,
    body: SiteRequestSchema,
    answers: {},
    takesKey: false,
    async run({ ports, request, body }) {
      const consensus = requireConsensus(ports);
      const link = requireOtherSite(ports, request);
      const { needs, wantsMirror, upgradeTo, ...word } = known<
        SiteRequest & TrialQuestion & { needs?: HandoverNeeds }
      >(SiteRequestSchema, body);
      if (word.site.clusterId !== link.other?.clusterId)
        throw outcomeProblem({ ok: false, code: "link-unknown" });
      await hear(ports, link, word);
      const isAsked = (needs ?? upgradeTo) !== undefined || wantsMirror === true;
      const isCurrent = isAsked && (await consensus.barrier(COMMIT_MS)).kind === "reached";
      if (isAsked && !isCurrent)
        throw new ApiProblem({
          status: 503,
          code: "no-leader",
          detail: "This member reaches no Raft leader.",
        });
      const readiness = needs === undefined ? {} : await readinessFor(ports, needs, word.wantsTrial === true);
      const forMajor = upgradeTo === undefined ? {} : await readinessForMajor(ports, upgradeTo);
      const forTrial = await answerTrial(ports, word);
      const { state } = consensus;
      const mirror = wantsMirror === true && state.reign !== null ? { mirror: mirrorOf(state) } : {};
      return Response.json({
        ...wordOf(consensus),
        ...readiness,
        ...forMajor,
        ...forTrial,
        ...mirror,
      }) as never;
    },
  }),
];

/** Returns a validated body without the fields that only a later release knows. */
function known<Body>(schema: TSchema, body: unknown): Body {
  return Value.Clean(schema, body) as Body;
}

/**
 * Commits what is new in the other site's message. A failure is ignored: the answer's `heard` shows the other
 * site whether its report was committed, and that site sends it again if not.
 */
async function hear(ports: ApiPorts, link: Link, word: SiteRequest): Promise<void> {
  const consensus = requireConsensus(ports);
  for (const change of newsIn(link, word, consensus.state.featureLevel))
    await consensus.propose(
      { id: ports.newId(), atMs: ports.clock.wallMs(), by: authorOf(link), change },
      COMMIT_MS,
    );
}

// The functions below answer the other site's questions about a site switchover, and about its readiness
// tests.

/**
 * On the standby cluster, reports whether it could become the primary site. Of the readiness test's findings,
 * only a shared archive is an objection. All others are notices, on which an operator decides.
 */
async function readinessFor(ports: ApiPorts, needs: HandoverNeeds, isAfresh: boolean): Promise<Readiness> {
  const trial = await trialFor(ports, needs, isAfresh);
  const snapshot = readSnapshot(ports);
  const { state } = snapshot;
  const hosts = await hostsOf(ports.ask, snapshot, needs.libraries.length > 0);
  const shared = trial?.checks.find((each) => each.subject === SEPARATE_ARCHIVE && each.state === "lacking");
  const objections = [
    ...(shared === undefined ? [] : [shared.text.replace(/\.$/, "")]),
    ...objectionsToHandover(state, hosts, needs),
  ];
  return {
    objections: objections.slice(0, OBJECTIONS_MAX).map(plain),
    notices: doubtsIn(describeTrial(state.name, trial)).map(plain),
    ...(trial && { trial }),
  };
}

/**
 * Asks the Raft leader for the readiness test's result. The leader runs all tests, so that `status` shows the
 * same result afterwards.
 */
async function trialFor(ports: ApiPorts, needs: HandoverNeeds, isAfresh: boolean): Promise<SiteTrial | null> {
  const snapshot = readSnapshot(ports);
  const { leaderId } = snapshot.raft;
  if (leaderId === null || snapshot.state.following == null) return null;
  const asked = await ports.ask(leaderId, TRY_SITE, isAfresh ? { needs } : {});
  // A leader of release 0.4.0 runs no tests. If the call fails, the last published result is used, which
  // carries its age.
  return asked.ok ? asked.value : (statusOf(snapshot, leaderId)?.trial ?? null);
}

/** On the primary site, answers the requests of the standby cluster's readiness test. */
async function answerTrial(ports: ApiPorts, { wantsNeeds, seeks }: TrialQuestion): Promise<TrialAnswer> {
  const needs = wantsNeeds === true ? await needsOf(ports, readSnapshot(ports)) : "";
  return {
    ...(typeof needs === "string" ? {} : { needs }),
    ...(seeks === undefined ? {} : await seekInArchive(ports, seeks)),
  };
}
