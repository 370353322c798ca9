/** Creates the cluster's PostgreSQL, or takes over one that runs on a member's host. */
import type { Member } from "../../cluster/member.ts";
import { whyWalTooSmall } from "../../cluster/parameters/wal-sizes.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { operation } from "../http/endpoint.ts";
import { conflict, invalidInput } from "../http/problem.ts";
import { namedMember, readSnapshot } from "../http/read-snapshot.ts";
import { contradiction } from "../spec/section.ts";
import { DEFAULT_WAL_SEGMENT_MB, InitializeRequestSchema } from "../status/cluster-documents.ts";
import { awaitRoom } from "../takeover/await-room.ts";
import { prepareTakeover } from "../takeover/existing-server.ts";

export const initializeRoutes = [
  operation("POST /v1/cluster/initialize", {
    scope: "admin",
    group: "cluster",
    summary: "Create the PostgreSQL cluster: initdb on one member, clones on the others",
    description:
      "Refused if the cluster has data already, or if a data directory is not empty. With `method: existing` one member takes over the PostgreSQL that it finds instead, and restarts it once. Returns an operation.",
    body: InitializeRequestSchema,
    repeatAs: "initialize",
    async change({ ports, caller, snapshot, state, body, onChange }, operationId) {
      const member =
        body.primary === undefined ? firstPrimary(state, snapshot.selfId) : namedMember(state, body.primary);
      const isNew = state.initialization === null;
      const isExisting = body.method === "existing";
      if (!isExisting && body.durability !== undefined)
        throw contradiction(
          "durability",
          "is accepted only with the method 'existing'; for a new cluster, use 'guacamole topology set'",
        );
      if (isNew && member.kind === "data") await awaitRoom(ports, member.id, isExisting);
      const plan = isNew && isExisting ? await prepareTakeover(ports, caller, member, body) : null;
      const formerSlots = plan?.formerSlots ?? [];
      if (readSnapshot(ports).state.generation !== state.generation) onChange();
      const options = {
        encoding: body.encoding ?? "UTF8",
        locale: body.locale ?? "C.UTF-8",
        walSegmentMb: body.walSegmentMb ?? DEFAULT_WAL_SEGMENT_MB,
        ...(isExisting ? { isExisting } : {}),
        ...(formerSlots.length === 0 ? {} : { formerSlots }),
      };
      const small = isNew && !isExisting ? whyWalTooSmall(state.spec, options.walSegmentMb) : null;
      if (small !== null)
        throw invalidInput(
          `${small.cause}. Nothing was initialized.`,
          `${small.wayOut}, or choose smaller segments.`,
        );
      return { kind: "initialize", memberId: member.id, operationId, options };
    },
  }),
];

/** The member that got the request, or, if that is a witness, the first member with PostgreSQL. */
export function firstPrimary(state: ClusterState, selfId: Member["id"]): Member {
  const data = state.members.filter(({ kind }) => kind === "data");
  const member = data.find(({ id }) => id === selfId) ?? data[0];
  if (member !== undefined) return member;
  throw conflict(
    "member-unsuitable",
    "No member has a PostgreSQL: all are witnesses.",
    "Add a member without the tag witness.",
  );
}
