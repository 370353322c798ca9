/**
 * Routes that ask every host for its disks, its connections to other members, or the usage of its PostgreSQL.
 */
import { t } from "elysia";
import type { Member } from "../../cluster/member.ts";
import { acceptsSessions } from "../../cluster/observation.ts";
import { READ_USAGE, SURVEY_HOST } from "../../cluster/status/calls.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import { read } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { type HostDocument, HostSchema, type UsageDocument, UsageSchema } from "./host-documents.ts";

export function hostRoutes() {
  const cachedHosts = createHostCallCache<HostDocument[]>(SURVEY_HOST.deadlineMs);
  const cachedUsage = createHostCallCache<UsageDocument[]>(READ_USAGE.deadlineMs);
  return [
    read("GET /v1/hosts", {
      scope: "viewer",
      group: "cluster",
      summary: "Show each host's disks, and which members it can reach",
      description:
        "Each host is asked now, and has a second to answer. Requests within a second get the same answer. It needs no majority.",
      answers: { 200: t.Array(HostSchema) },
      show: ({ ports, state: { members }, snapshot: { nowMs } }) =>
        cachedHosts(nowMs, () => Promise.all(members.map((member) => describeHost(ports, member, members)))),
    }),
    read("GET /v1/postgres/usage", {
      scope: "viewer",
      group: "postgres",
      summary: "Show each member's connections and database size",
      description:
        "Each running server is asked now; requests within three seconds get the same answer. A member is left out if it does not answer in that time.",
      answers: { 200: t.Array(UsageSchema) },
      show: ({ ports, snapshot }) => cachedUsage(snapshot.nowMs, () => describeUsage(ports, snapshot)),
    }),
  ];
}

/**
 * Creates a cache that calls the hosts at most once in `roundMs`, however many requests arrive. `roundMs` is
 * the deadline of the call, so calls to a frozen host do not pile up.
 */
function createHostCallCache<Answer>(roundMs: number) {
  let round: { readonly startedAtMs: number; readonly answer: Promise<Answer> } | null = null;
  return (nowMs: number, ask: () => Promise<Answer>): Promise<Answer> => {
    if (round === null || nowMs - round.startedAtMs >= roundMs) round = { startedAtMs: nowMs, answer: ask() };
    return round.answer;
  };
}

async function describeUsage(ports: ApiPorts, snapshot: ClusterSnapshot): Promise<UsageDocument[]> {
  const answers = snapshot.state.members.map(async ({ id, name: member }) => {
    if (isUnreachable(snapshot, id) || !acceptsSessions(statusOf(snapshot, id)?.postgres)) return [];
    const answer = await ports.ask(id, READ_USAGE, null);
    return answer.ok ? [{ member, ...answer.value }] : [];
  });
  return (await Promise.all(answers)).flat();
}

async function describeHost(
  ports: ApiPorts,
  { id, name: member }: Member,
  members: readonly Member[],
): Promise<HostDocument> {
  const answer = await ports.ask(id, SURVEY_HOST, null);
  if (!answer.ok) {
    const problem = `it does not answer ${ports.name} (${answer.error.replaceAll(id, member)})`;
    return { member, problem, disks: [], links: [] };
  }
  const { disks, heardIds } = answer.value;
  return {
    member,
    problem: null,
    disks: disks.map((disk) => ({ ...disk, places: [...disk.places] })),
    links: members
      .filter((other) => other.id !== id)
      .map((other) => ({ member: other.name, isHeard: heardIds.includes(other.id) })),
  };
}
