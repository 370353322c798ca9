/**
 * Decides from the hosts' checks whether the WAL archive, the replication slots and the subscriptions would
 * survive a major upgrade.
 */
import { renderBytes } from "../../base/byte-size.ts";
import { KEEPS_REPLICATION_FROM_MAJOR, type UpgradeFacts, type UpgradePlan } from "./major-upgrade.ts";

/**
 * The maximum lag of a logical slot's consumer. During the primary's shutdown, the consumer gets only a few
 * seconds to confirm the remaining changes.
 */
const LAG_BYTES_MAX = 16 * 2 ** 20;

/** The facts that the members which take part in the upgrade have reported. */
export interface ParticipantFacts {
  readonly primary: UpgradeFacts;
  readonly standbys: readonly UpgradeFacts[];
  /** The physical slots that are declared in the spec. guacamole creates them again after the upgrade. */
  readonly declaredSlots: readonly string[];
}

/** Returns the objections to the upgrade. Each objection is a clause that includes its remedy. */
export function objectionsTo(plan: UpgradePlan, participants: ParticipantFacts): readonly string[] {
  return [...archiveObjections(plan, participants.primary), ...replicationObjections(plan, participants)];
}

function* archiveObjections({ archive, to }: UpgradePlan, facts: UpgradeFacts) {
  if (facts.archive === "fixed")
    yield "WAL is archived by archive_library or by an archive_command set with ALTER SYSTEM, which an upgrade cannot point at a new archive. Archive with 'guacamole backup set --archive-dir' or 'guacamole config set archive_command=…' first";
  if (facts.archive === "command" && archive === undefined)
    yield `the WAL files of PostgreSQL ${to} would collide with those in the current archive. Create an empty archive for them, and give it with --archive-dir, or with --archive-command and --restore-command`;
}

function* replicationObjections(plan: UpgradePlan, participants: ParticipantFacts) {
  const lost = describeLostReplication(plan, participants);
  if (lost !== null && plan.givesUpReplication !== true)
    yield `${lost}. Remove them first, or accept that with --give-up-replication`;
  if (plan.from < KEEPS_REPLICATION_FROM_MAJOR) return;
  for (const { name, isActive, lagBytes } of participants.primary.slots) {
    if (!isActive)
      yield `no consumer reads the logical slot ${name}, but pg_upgrade needs all its changes to be consumed. Start the consumer, or drop the slot`;
    else if (lagBytes > LAG_BYTES_MAX)
      yield `the consumer of the logical slot ${name} is ${renderBytes(lagBytes)} behind. Wait until it has caught up`;
  }
}

/**
 * Returns a clause that lists the slots, subscriptions and replication origins that `pg_upgrade` does not
 * preserve. Returns null if everything is preserved.
 */
export function describeLostReplication(
  { from }: UpgradePlan,
  { primary, standbys, declaredSlots }: ParticipantFacts,
): string | null {
  const phraseOf = (kind: string, names: readonly string[]) =>
    names.length === 0 ? [] : [`${kind} ${names.join(", ")}`];
  const namesOf = ({ slots }: UpgradeFacts) => slots.map(({ name }) => name);
  const physical = new Set([primary, ...standbys].flatMap(({ physicalSlots = [] }) => physicalSlots));
  const undeclared = [...physical].filter((name) => !declaredSlots.includes(name));
  const parts = [
    ...(from >= KEEPS_REPLICATION_FROM_MAJOR
      ? []
      : [
          ...phraseOf("the logical slots", namesOf(primary)),
          ...phraseOf("the replication progress of the subscriptions", primary.subscriptions),
        ]),
    ...phraseOf("the standbys' own logical slots", standbys.flatMap(namesOf)),
    ...phraseOf("the physical slots", undeclared),
    ...phraseOf("the replication origins", primary.origins ?? []),
  ];
  return parts.length === 0
    ? null
    : `from PostgreSQL ${from} pg_upgrade does not keep ${parts.join(", nor ")}, so these must be resynchronized afterwards`;
}
