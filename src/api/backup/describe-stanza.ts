/** Describes the state of pgBackRest's stanza for `guacamole status`, from the members' statuses. */
import {
  DEFAULT_PGBACKREST_INVOCATION,
  pgbackrestInSpec,
  quoteForWalCommand,
} from "../../cluster/backup/archive-setting.ts";
import type { StanzaStatus } from "../../cluster/backup/backup-tool.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";

const HINTS: Readonly<Record<NonNullable<StanzaStatus["reason"]>, (pgBackRestCommand: string) => string>> = {
  failed: () => "Fix the cause on that host. guacamole retries at least every 30 s.",
  foreign: () =>
    "The stanza was not modified. Give this cluster a stanza of its own with 'guacamole backup set --archive-stanza NAME'.",
  missing: (pgBackRestCommand) =>
    `Mount the same repository on every host. If you want a new, empty repository instead, run '${pgBackRestCommand} --pg1-path=DATA-DIR --no-online stanza-create' as PostgreSQL's system user, and then 'guacamole backup create'.`,
};

/** Checks whether the primary or the standby leader has yet to report whether the spec's stanza is usable. */
export function isStanzaPending(snapshot: ClusterSnapshot): boolean {
  const { spec, reign, following } = snapshot.state;
  const [stanzaName, id] = [pgbackrestInSpec(spec)?.stanza, following?.headId ?? reign?.primaryId];
  if (stanzaName === undefined || id === undefined) return false;
  const reported = statusOf(snapshot, id)?.stanza;
  return reported?.name !== stanzaName || reported.state === "pending";
}

/**
 * Returns one warning for each problem with pgBackRest's stanza, which names all members that have that
 * problem.
 */
export function describeStanzaProblems(snapshot: ClusterSnapshot): Warning[] {
  const unusableStanzas = snapshot.state.members.flatMap(({ id, name: member }) => {
    const stanza = isUnreachable(snapshot, id) ? undefined : statusOf(snapshot, id)?.stanza;
    return stanza?.state === "unusable" ? [{ member, ...stanza }] : [];
  });
  const { program, configFile } = pgbackrestInSpec(snapshot.state.spec) ?? DEFAULT_PGBACKREST_INVOCATION;
  const pgBackRestCommand = `${quoteForWalCommand(program)}${configFile === null ? "" : ` --config=${quoteForWalCommand(configFile)}`}`;
  return [...Map.groupBy(unusableStanzas, ({ problem }) => problem).values()].flatMap((withSameProblem) =>
    withSameProblem.slice(0, 1).map(({ name, problem = "", reason = "failed" }) => ({
      code: "stanza-unusable",
      text: `pgBackRest's stanza ${name} cannot be used on ${withSameProblem.map(({ member }) => member).join(", ")}: ${problem.replace(/\s+/g, " ").replace(/\.$/, "")}.`,
      hint: HINTS[reason](`${pgBackRestCommand} --stanza=${name}`),
    })),
  );
}
