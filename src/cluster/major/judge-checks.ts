/** Whether what the primary has would come through an upgrade. */
import { renderBytes } from "../../base/byte-size.ts";
import { KEEPS_REPLICATION_FROM, type UpgradeFacts, type UpgradePlan } from "./major-upgrade.ts";

/** A consumer gets some seconds at the primary's shutdown to confirm the rest. */
const LAG_BYTES_MAX = 16 * 2 ** 20;

/** Each is a clause with its way out. */
export function objectionsTo(plan: UpgradePlan, facts: UpgradeFacts): readonly string[] {
  return [...aboutArchive(plan, facts), ...aboutReplication(plan, facts)];
}

function* aboutArchive({ archive, to }: UpgradePlan, facts: UpgradeFacts) {
  if (facts.archive === "fixed")
    yield "WAL is archived by archive_library or by a command of ALTER SYSTEM, which an upgrade cannot point at a new archive. Archive with 'guacamole config set archive_command=…' first";
  if (facts.archive === "command" && archive === undefined)
    yield `the WAL files of PostgreSQL ${to} have names that the archive has already. Make an empty place for them, and name it with --archive-command and --restore-command`;
}

function* aboutReplication(plan: UpgradePlan, { slots, subscriptions }: UpgradeFacts) {
  const lost = notKept(plan, { slots, subscriptions });
  if (lost !== null && plan.givesUpReplication !== true)
    yield `${lost}. Remove them first, or accept that with --give-up-replication`;
  if (plan.from < KEEPS_REPLICATION_FROM) return;
  for (const { name, isActive, lagBytes } of slots) {
    if (!isActive)
      yield `no consumer reads the logical slot ${name}, and it must have received all changes. Start it, or drop the slot`;
    else if (lagBytes > LAG_BYTES_MAX)
      yield `the consumer of the logical slot ${name} is ${renderBytes(lagBytes)} behind. Wait until it has caught up`;
  }
}

/** A clause. Null: all is kept. */
export function notKept(
  { from }: UpgradePlan,
  { slots, subscriptions }: Pick<UpgradeFacts, "slots" | "subscriptions">,
): string | null {
  const parts = [
    ...(slots.length === 0 ? [] : [`the logical slots ${slots.map(({ name }) => name).join(", ")}`]),
    ...(subscriptions.length === 0 ? [] : [`the positions of the subscriptions ${subscriptions.join(", ")}`]),
  ];
  return from >= KEEPS_REPLICATION_FROM || parts.length === 0
    ? null
    : `from PostgreSQL ${from} pg_upgrade does not keep ${parts.join(", nor ")}, so these need a new copy afterwards`;
}
