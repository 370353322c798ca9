import type { AnswerOf, RequestOf } from "../../cluster/host-calls.ts";
import { ask } from "../../supervisor/socket/ask.ts";
import type { MemberPostgres } from "../local-postgres.ts";

/**
 * Answers the host call `TRY_ARCHIVE`, which asks whether this host could archive WAL to a directory or a
 * pgBackRest stanza.
 * @throws {Error} if the host's supervisor does not answer.
 */
export async function testArchiveSetting(
  { supervisor, backupTool: tool }: MemberPostgres,
  setting: RequestOf<"try-archive">,
): Promise<AnswerOf<"try-archive">> {
  if ("stanza" in setting) {
    if (tool?.kind !== "pgbackrest") return { problem: null };
    const { program, configFile, stanza } = tool;
    const stanzaMismatch = `guacamole.toml takes backups into the stanza ${stanza}, so WAL must be archived to that stanza`;
    return {
      problem: (stanza ?? setting.stanza) === setting.stanza ? null : stanzaMismatch,
      pgbackrest: { program, configFile },
    };
  }
  if (tool?.kind === "pgbackrest")
    return {
      problem: `guacamole.toml takes backups with pgBackRest, so WAL must be archived to ${tool.stanza === null ? "a stanza" : `the stanza ${tool.stanza}`}`,
    };
  const { archiveProblem, isEmpty } = await ask(supervisor, { kind: "try-archive", ...setting });
  return { problem: archiveProblem, ...(isEmpty === true ? { isEmpty } : {}) };
}
