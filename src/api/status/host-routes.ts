import { t } from "elysia";
import type { Member } from "../../cluster/member.ts";
import { SURVEY_HOST } from "../../cluster/status/calls.ts";
import { read } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { type HostDocument, HostSchema } from "./host-documents.ts";

/** However many ask, the hosts are called once in this time. It is the call's deadline, so rounds do not pile up behind a frozen host. */
const ROUND_MS = SURVEY_HOST.deadlineMs;

export function hostRoutes() {
  let round: { readonly beganAtMs: number; readonly hosts: Promise<HostDocument[]> } | null = null;
  return [
    read("GET /v1/hosts", {
      scope: "viewer",
      group: "cluster",
      summary: "Show each host's disks, and which members it can reach",
      description:
        "Each host is asked now, and has a second to answer. Requests within a second get the same answer. It needs no majority.",
      answers: { 200: t.Array(HostSchema) },
      show: ({ ports, state: { members }, snapshot: { nowMs } }) => {
        if (round === null || nowMs - round.beganAtMs >= ROUND_MS) {
          const hosts = Promise.all(members.map((member) => describeHost(ports, member, members)));
          round = { beganAtMs: nowMs, hosts };
        }
        return round.hosts;
      },
    }),
  ];
}

async function describeHost(
  ports: ApiPorts,
  { id, name: member }: Member,
  members: readonly Member[],
): Promise<HostDocument> {
  const answer = await ports.ask(id, SURVEY_HOST, null);
  if (!answer.ok) {
    const problem = answer.error.includes(`no member answers '${SURVEY_HOST.method}'`)
      ? "it runs a release before 0.4.0, which does not report this"
      : `it does not answer ${ports.name} (${answer.error.replaceAll(id, member)})`;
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
