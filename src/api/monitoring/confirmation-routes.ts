import { t } from "elysia";
import { isUnconfirmed } from "../../cluster/monitoring/apply-unconfirmed.ts";
import { SUBJECTS } from "../../cluster/monitoring/unconfirmed.ts";
import { command } from "../http/endpoint.ts";
import { closed } from "../http/schema.ts";

const SubjectSchema = t.Union(SUBJECTS.map((subject) => t.Literal(subject)));

/** Ends the warnings that wait for a person. */
export const confirmationRoutes = [
  command("POST /v1/confirmations", {
    scope: "admin",
    group: "cluster",
    summary: "Acknowledge a warning whose cause is intended, such as turning off archiving",
    description:
      "The warning's hint names its subject. A subject without a warning changes nothing: nothing is confirmed in advance.",
    body: t.Object(
      { subjects: t.Array(SubjectSchema, { minItems: 1, maxItems: SUBJECTS.length }) },
      { ...closed, title: "ConfirmSubjects", examples: [{ subjects: ["retention"] }] },
    ),
    answers: {
      200: t.Object(
        { unconfirmed: t.Array(t.String(), { description: "The subjects that still have a warning" }) },
        { title: "Unconfirmed" },
      ),
    },
    change({ state, body }) {
      // Below feature level 7 nothing is recorded, and nothing may be written. From there on the log decides: this member may be behind.
      return state.featureLevel < 7 ? null : { kind: "confirm", subjects: body.subjects };
    },
    show: ({ state }) => ({ unconfirmed: SUBJECTS.filter((subject) => isUnconfirmed(state, subject)) }),
  }),
];
