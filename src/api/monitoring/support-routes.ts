import { t } from "elysia";
import type { Member } from "../../cluster/member.ts";
import { SUPPORT_FILE } from "../../cluster/monitoring/calls.ts";
import { type MemberFiles, SUPPORT_FILES, type SupportFile } from "../../cluster/monitoring/support-files.ts";
import { plain } from "../http/endpoint.ts";
import type { ApiPorts } from "../http/ports.ts";
import { readSnapshot, requireMemberNamed } from "../http/read-snapshot.ts";

const MemberFilesSchema = t.Object({
  member: t.String(),
  files: t.Array(
    t.Object({
      name: t.String(),
      state: t.Union([t.Literal("included"), t.Literal("missing"), t.Literal("none")], {
        description: "`missing`: it could not be collected. `none`: that host has no such file",
      }),
      text: t.String(),
      note: t.Union([t.String(), t.Null()], { description: "Why it is not included, or what it lacks" }),
    }),
  ),
  problem: t.Union([t.String(), t.Null()], {
    description: "Why the member gave no files, or no further ones",
  }),
});

/** The route that provides the files for the archive of `guacamole support-bundle`. */
export const supportRoutes = [
  plain("GET /v1/support-files", {
    scope: "admin",
    group: "cluster",
    summary: "Collect one member's state, history, settings and logs, with secrets masked",
    description:
      "Each file has at most 1 MiB. It needs no majority, only a connection from the answering member to that one. The audit trail records the read.",
    query: { member: t.String({ maxLength: 100, description: "The member's name", examples: ["m1"] }) },
    answers: { 200: MemberFilesSchema },
    isSecret: true,
    handle: ({ ports, query }) =>
      collectMemberFiles(ports, requireMemberNamed(readSnapshot(ports).state, query.member, 404)),
  }),
];

/** Fetches a member's files one at a time, so that heartbeats can use the connection between two files. */
async function collectMemberFiles(ports: ApiPorts, { id, name: member }: Member): Promise<MemberFiles> {
  const files: SupportFile[] = [];
  for (const name of SUPPORT_FILES) {
    const answer = await ports.ask(id, SUPPORT_FILE, { name });
    if (!answer.ok) return { member, files, problem: `it does not answer ${ports.name} (${answer.error})` };
    files.push(answer.value);
  }
  return { member, files, problem: null };
}
