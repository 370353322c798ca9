/** The two routes that the other site calls. They take no API token, and the link opens no other route. */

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

/** Shorter than the other site waits. */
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
      // The token may have been made through another member just now.
      await requireConsensus(ports).barrier(COMMIT_MS);
      const link = requireInvited(ports, request);
      const { site, isTrial, ...question } = known<{ site: OtherSite; isTrial: boolean; seeks?: TrialFiles }>(
        IntroductionSchema,
        body,
      );
      const other = storable(site, readSnapshot(ports).state.featureLevel);
      // The token's secret ends here. Only this answer has the next one.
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

/** A checked body without the fields that only a later release knows. */
function known<Body>(schema: TSchema, body: unknown): Body {
  return Value.Clean(schema, body) as Body;
}

/** The answer's `heard` tells the other site whether this has worked, and it asks again if not. */
async function hear(ports: ApiPorts, link: Link, word: SiteRequest): Promise<void> {
  const consensus = requireConsensus(ports);
  for (const change of newsIn(link, word, consensus.state.featureLevel))
    await consensus.propose(
      { id: ports.newId(), atMs: ports.clock.wallMs(), by: authorOf(link), change },
      COMMIT_MS,
    );
}

// What a member answers when the other site asks about a handover, or for its own trials.

/** On the following site. Of the trial only a shared archive is an objection: all else is told, and a person decides. */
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

/** The leader makes the trials, so that `status` says the same afterwards. */
async function trialFor(ports: ApiPorts, needs: HandoverNeeds, isAfresh: boolean): Promise<SiteTrial | null> {
  const snapshot = readSnapshot(ports);
  const { leaderId } = snapshot.raft;
  if (leaderId === null || snapshot.state.following == null) return null;
  const asked = await ports.ask(leaderId, TRY_SITE, isAfresh ? { needs } : {});
  // A leader of release 0.4.0 makes none. The last one has its age with it.
  return asked.ok ? asked.value : (statusOf(snapshot, leaderId)?.trial ?? null);
}

/** On the writing site. */
async function answerTrial(ports: ApiPorts, { wantsNeeds, seeks }: TrialQuestion): Promise<TrialAnswer> {
  const needs = wantsNeeds === true ? await needsOf(ports, readSnapshot(ports)) : "";
  return {
    ...(typeof needs === "string" ? {} : { needs }),
    ...(seeks === undefined ? {} : await seekInArchive(ports, seeks)),
  };
}
