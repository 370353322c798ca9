/**
 * The routes that show and run the removal of expired backups and WAL. The Raft leader answers them, because
 * it runs the removals.
 */
import { type Static, t } from "elysia";
import { BACKUP_TYPES } from "../../cluster/backup/backup-tool.ts";
import type { Retention } from "../../cluster/backup/backups-spec.ts";
import { EXPIRE_BACKUPS } from "../../cluster/backup/calls.ts";
import { KEEP_REASONS } from "../../cluster/backup/expiry.ts";
import { memberName } from "../../cluster/state.ts";
import { action, read } from "../http/endpoint.ts";
import { toInstant } from "../http/instant.ts";
import type { ApiPorts } from "../http/ports.ts";
import { ApiProblem, conflict } from "../http/problem.ts";
import { readSnapshot } from "../http/read-snapshot.ts";
import { EmptyRequestSchema, instant, orNull } from "../http/schema.ts";
import { RetentionSchema, retentionFrom } from "./backups-section.ts";

const problemListSchema = (description: string) =>
  t.Array(t.Object({ why: t.String(), remedy: t.String() }), { description });

const ExpirySchema = t.Object(
  {
    backups: t.Array(
      t.Object({
        name: t.String(),
        type: t.UnionEnum(BACKUP_TYPES),
        endedAt: instant,
        stays: orNull(
          t.Object(
            { reason: t.UnionEnum(KEEP_REASONS), why: t.String() },
            { description: "Why it is kept. Null if it will be removed" },
          ),
        ),
      }),
      { description: "The existing backups, oldest first" },
    ),
    walFrom: orNull(t.String({ description: "The archive is kept from this file on. Null: all of it is" })),
    hasOldWal: t.Boolean({ description: "The archive has older WAL, which will be removed" }),
    holds: problemListSchema("Why more is kept than the retention policy needs"),
    failures: problemListSchema("The errors of the last removal"),
    isComplete: t.Boolean({ description: "Every host has listed its backups" }),
    isRunning: t.Boolean({ description: "A removal is running" }),
  },
  { title: "Expiry" },
);

export type ExpiryDocument = Static<typeof ExpirySchema>;

export const expiryRoutes = [
  read("GET /v1/backups/expiry", {
    scope: "viewer",
    group: "backups",
    summary: "Show which backups the retention keeps, and why",
    description: "With `window` or `fullBackups`, it previews that policy instead of the configured one.",
    query: RetentionSchema.properties,
    answers: { 200: ExpirySchema },
    show: ({ ports, query }) => requestExpiryFromLeader(ports, true, retentionFrom(query)),
  }),
  action("POST /v1/backups/expiry", {
    scope: "operator",
    group: "backups",
    summary: "Remove expired backups and WAL now",
    description:
      "The leader also does this automatically, but waits a day after the retention was set or shortened. The response shows what is left. If the removal takes over 20 seconds, the response has `isRunning`, and the removal continues.",
    body: EmptyRequestSchema,
    answers: { 200: ExpirySchema },
    takesKey: false,
    run: ({ ports }) => requestExpiryFromLeader(ports, false),
  }),
];

async function requestExpiryFromLeader(
  ports: ApiPorts,
  isDryRun: boolean,
  retention: Retention = {},
): Promise<ExpiryDocument> {
  const isPreview = Object.keys(retention).length > 0;
  const { state, raft } = readSnapshot(ports);
  if (!isPreview && state.spec.backups?.retention === undefined)
    throw conflict(
      "retention-unset",
      "No retention is set, so all backups and all WAL are kept.",
      "To preview a retention policy: guacamole backup set --keep 14d --dry-run",
    );
  const answer =
    raft.leaderId === null
      ? null
      : await ports.ask(raft.leaderId, EXPIRE_BACKUPS, { isDryRun, ...(isPreview ? { retention } : {}) });
  if (raft.leaderId === null || answer === null || !answer.ok)
    throw new ApiProblem({
      status: 503,
      code: "no-leader",
      detail:
        raft.leaderId === null || answer?.ok !== false
          ? "There is no Raft leader, and nothing is removed without one."
          : `The Raft leader ${memberName(state, raft.leaderId)} did not respond: ${answer.error}.`,
      hint: "Try again in a moment. 'guacamole events' shows what was removed.",
      headers: { "retry-after": "1" },
    });
  const { backups, holds, failures, ...others } = answer.value;
  return {
    backups: backups.map(({ endedAtMs, ...backup }) => ({ ...backup, endedAt: toInstant(endedAtMs) })),
    ...others,
    holds: [...holds],
    failures: [...failures],
  };
}
