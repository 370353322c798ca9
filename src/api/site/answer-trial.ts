/** What a member answers when the other site asks about a handover, or for its own trials. */
import { TRY_SITE } from "../../cluster/site/calls.ts";
import {
  type HandoverNeeds,
  objectionsToHandover,
  type Readiness,
  type TrialAnswer,
  type TrialQuestion,
} from "../../cluster/site/readiness.ts";
import { SEPARATE_ARCHIVE, type SiteTrial } from "../../cluster/site/trials.ts";
import { statusOf } from "../../decision/cluster-snapshot.ts";
import { hostsOf } from "../../job-launch/try-site.ts";
import type { ApiPorts } from "../http/ports.ts";
import { readSnapshot } from "../http/read-snapshot.ts";
import { describeTrial, doubtsIn } from "./describe-readiness.ts";
import { plain } from "./link-client.ts";
import { needsOf, seekInArchive } from "./site-needs.ts";

const OBJECTIONS_MAX = 20;

/** On the following site. Of the trial only a shared archive is an objection: all else is told, and a person decides. */
export async function readinessFor(
  ports: ApiPorts,
  needs: HandoverNeeds,
  isAfresh: boolean,
): Promise<Readiness> {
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
export async function answerTrial(
  ports: ApiPorts,
  { wantsNeeds, seeks }: TrialQuestion,
): Promise<TrialAnswer> {
  const needs = wantsNeeds === true ? await needsOf(ports, readSnapshot(ports)) : "";
  return {
    ...(typeof needs === "string" ? {} : { needs }),
    ...(seeks === undefined ? {} : await seekInArchive(ports, seeks)),
  };
}
