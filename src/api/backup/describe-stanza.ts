/** Describes the state of pgBackRest's stanza for `guacamole status`, from the members' statuses. */
import { PLAIN_PGBACKREST, quoted, stanzaToolIn } from "../../cluster/backup/archive-setting.ts";
import type { StanzaStatus } from "../../cluster/backup/backup-tool.ts";
import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "../status/warning.ts";

const HINTS: Readonly<Record<NonNullable<StanzaStatus["reason"]>, (call: string) => string>> = {
  failed: () => "Fix the cause on that host. guacamole retries at least every 30 s.",
  foreign: () =>
    "The stanza was not modified. Give this cluster a stanza of its own with 'guacamole backup set --archive-stanza NAME'.",
  missing: (call) =>
    `Mount the same repository on every host. If you want a new, empty repository instead, run '${call} --pg1-path=DATA-DIR --no-online stanza-create' as PostgreSQL's system user, and then 'guacamole backup create'.`,
};

/** Checks whether the primary or the standby leader has yet to report whether the spec's stanza is usable. */
export function isStanzaPending(snapshot: ClusterSnapshot): boolean {
  const { spec, reign, following } = snapshot.state;
  const [wanted, id] = [stanzaToolIn(spec)?.stanza, following?.headId ?? reign?.primaryId];
  if (wanted === undefined || id === undefined) return false;
  const seen = statusOf(snapshot, id)?.stanza;
  return seen?.name !== wanted || seen.state === "pending";
}

/**
 * Returns one warning for each problem with pgBackRest's stanza, which names all members that have that
 * problem.
 */
export function describeStanzaTroubles(snapshot: ClusterSnapshot): Warning[] {
  const troubles = snapshot.state.members.flatMap(({ id, name: member }) => {
    const stanza = isUnreachable(snapshot, id) ? undefined : statusOf(snapshot, id)?.stanza;
    return stanza?.state === "unusable" ? [{ member, ...stanza }] : [];
  });
  const { program, configFile } = stanzaToolIn(snapshot.state.spec) ?? PLAIN_PGBACKREST;
  const call = `${quoted(program)}${configFile === null ? "" : ` --config=${quoted(configFile)}`}`;
  return [...Map.groupBy(troubles, ({ problem }) => problem).values()].flatMap((same) =>
    same.slice(0, 1).map(({ name, problem = "", reason = "failed" }) => ({
      code: "stanza-unusable",
      text: `pgBackRest's stanza ${name} cannot be used on ${same.map(({ member }) => member).join(", ")}: ${problem.replace(/\s+/g, " ").replace(/\.$/, "")}.`,
      hint: HINTS[reason](`${call} --stanza=${name}`),
    })),
  );
}
