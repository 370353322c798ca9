/** The route that starts a restore test, which the API calls a rehearsal. */
import { t } from "elysia";
import { memberName } from "../../cluster/state.ts";
import { planRehearsal } from "../../job-launch/plan-rehearsal.ts";
import { onHost } from "../http/endpoint.ts";
import { granted } from "../http/problem.ts";
import { dispatcherOf, namedMember } from "../http/read-snapshot.ts";
import { closed, ONE_LINE } from "../http/schema.ts";
import { requireAdmitted } from "../http/submit.ts";

const name = (description: string) =>
  t.Optional(t.String({ pattern: ONE_LINE, maxLength: 200, description }));

const RehearsalRequestSchema = t.Object(
  {
    member: name("On whose host the copy is made. Default: a standby's"),
    backup: name("As `GET /v1/backups` names it. Default: the newest"),
  },
  { ...closed, title: "RehearsalRequest" },
);

const BegunRehearsalSchema = t.Object(
  {
    operation: t.String({ description: "`GET /v1/operations/{id}` has the progress and the result" }),
    member: t.String(),
  },
  { title: "BegunRehearsal" },
);

export const rehearsalRoutes = [
  onHost("POST /v1/rehearsals", {
    scope: "operator",
    group: "backups",
    summary: "Run a restore test",
    description:
      "The primary makes a restore point and archives it. A standby's host recovers a copy of the backup to that point, checks it, and removes it. The cluster's data does not change.",
    body: RehearsalRequestSchema,
    answers: { 202: BegunRehearsalSchema },
    operationKind: "rehearsal",
    async plan({ ports, snapshot, state, body }) {
      // Only one restore test runs at a time in the whole cluster, so this check can name any member.
      requireAdmitted(state, { kind: "rehearsal", memberId: snapshot.selfId, phase: "starting" });
      const named = body.member === undefined ? undefined : namedMember(state, body.member);
      const { member, backup, begin } = granted(
        await planRehearsal(dispatcherOf(ports), { ...body, member: named }),
      );
      return {
        member,
        detail: backup.name,
        run: async (operation) => ({ operation: granted(await begin(operation)), member: member.name }),
      };
    },
    showAgain: ({ state }, { id, memberId }) => ({ operation: id, member: memberName(state, memberId) }),
  }),
];
