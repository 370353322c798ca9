/** The route that starts a restore test, which the API calls a rehearsal. */
import { t } from "elysia";
import { memberName } from "../../cluster/state.ts";
import { planRestoreTest } from "../../job-launch/plan-restore-test.ts";
import { onHost } from "../http/endpoint.ts";
import { requireGranted } from "../http/problem.ts";
import { jobLaunchPortsOf, requireMemberNamed } from "../http/read-snapshot.ts";
import { NO_EXTRA_PROPERTIES, ONE_LINE } from "../http/schema.ts";
import { requireNoConflictingOperation } from "../http/submit.ts";

const optionalName = (description: string) =>
  t.Optional(t.String({ pattern: ONE_LINE, maxLength: 200, description }));

const RestoreTestRequestSchema = t.Object(
  {
    member: optionalName("The member whose host runs the test. Default: a standby"),
    backup: optionalName("A name from `GET /v1/backups`. Default: the newest backup"),
  },
  { ...NO_EXTRA_PROPERTIES, title: "RehearsalRequest" },
);

const StartedRestoreTestSchema = t.Object(
  {
    operation: t.String({ description: "`GET /v1/operations/{id}` has the progress and the result" }),
    member: t.String(),
  },
  { title: "BegunRehearsal" },
);

export const restoreTestRoutes = [
  onHost("POST /v1/rehearsals", {
    scope: "operator",
    group: "backups",
    summary: "Run a restore test",
    description:
      "The primary makes a restore point and archives it. A standby's host recovers a copy of the backup to that point, checks it, and removes it. The cluster's data does not change.",
    body: RestoreTestRequestSchema,
    answers: { 202: StartedRestoreTestSchema },
    operationKind: "rehearsal",
    async plan({ ports, snapshot, state, body }) {
      // Only one restore test runs at a time in the whole cluster, so this check can name any member.
      requireNoConflictingOperation(state, {
        kind: "rehearsal",
        memberId: snapshot.selfId,
        phase: "starting",
      });
      const namedHost = body.member === undefined ? undefined : requireMemberNamed(state, body.member);
      const { member, backup, begin } = requireGranted(
        await planRestoreTest(jobLaunchPortsOf(ports), { ...body, member: namedHost }),
      );
      return {
        member,
        detail: backup.name,
        run: async (operation) => ({
          operation: requireGranted(await begin(operation)),
          member: member.name,
        }),
      };
    },
    showRepeated: ({ state }, { id, memberId }) => ({ operation: id, member: memberName(state, memberId) }),
  }),
];
