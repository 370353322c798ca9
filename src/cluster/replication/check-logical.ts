/**
 * Validates declared publications, subscriptions and logical slots, as far as that is possible without a
 * PostgreSQL server.
 */

import { hasControlCharacters } from "../../base/plain-text.ts";
import { whyValueTextInvalid } from "../parameters/parameter-value.ts";
import { validateName } from "../roles/check-role.ts";
import type { DatabaseSpec } from "../roles/declared.ts";
import { validateEntryCount } from "../roles/entry-limit.ts";
import {
  type LogicalSlotSpec,
  PUBLISHED_OPERATIONS,
  type PublicationSpec,
  type SubscriptionSpec,
  splitHost,
} from "./logical-replication.ts";
import { isMemberSlot } from "./logical-slots.ts";
import { namedTables } from "./publications.ts";
import { SLOT_NAME_PATTERN } from "./replication-slots.ts";

type LogicalFields = Pick<DatabaseSpec, "publications" | "subscriptions" | "logicalSlots">;

const ENTRIES_MAX = 200;
/** PostgreSQL locks all tables of a new publication at once, and by default has room for about 6,400 locks. */
const PUBLISHED_TABLES_MAX = 5_000;
const PASSWORD_LENGTH_MAX = 500;
const HOST_PATTERN = /^(?:\[[0-9a-fA-F:.]+\]|[A-Za-z0-9._-]+)(?::\d{1,5})?$/;
const PLUGIN_PATTERN = /^[A-Za-z0-9_]{1,63}$/;

/** Returns a sentence that describes the first invalid declaration, or null if all declarations are valid. */
export function validateLogical({
  publications = {},
  subscriptions = {},
  logicalSlots = {},
}: LogicalFields): string | null {
  const checks = [
    ["publication", publications, validatePublication],
    ["subscription", subscriptions, validateSubscription],
    ["logical slot", logicalSlots, validateSlot],
  ] as const;
  for (const [noun, entries, validate] of checks) {
    const excess = validateEntryCount(`${noun}s`, Object.values(entries), ENTRIES_MAX);
    if (excess !== null) return excess;
    for (const [name, spec] of Object.entries(entries)) {
      const problem = validateName(name) ?? (spec === null ? null : validate(spec as never, name));
      if (problem !== null) return `${noun} '${name.slice(0, 80)}': ${problem}`;
    }
  }
  return null;
}

function validatePublication(spec: PublicationSpec): string | null {
  const { allTables, schemas = [], operations = PUBLISHED_OPERATIONS } = spec;
  const listedTables = namedTables(spec);
  if (allTables === true && schemas.length + listedTables.length > 0)
    return "allTables includes every schema and table: name none beside it";
  if (listedTables.length > PUBLISHED_TABLES_MAX)
    return `it names more than ${PUBLISHED_TABLES_MAX} tables: publish their schemas instead`;
  if (operations.length === 0) return "operations is empty; leave it out to publish all of them";
  const names = [
    ...schemas,
    ...listedTables.flatMap(({ schema, table, columns = [] }) => [schema, table, ...columns]),
  ];
  const problem = names.map(validateName).find((each) => each !== null) ?? null;
  if (problem !== null) return problem;
  for (const { schema, table, columns, where } of listedTables) {
    const name = `${schema}.${table}`.slice(0, 80);
    if (columns?.length === 0) return `${name}: columns is empty; leave it out to publish all of them`;
    if (columns !== undefined && schemas.length > 0)
      return `${name}: PostgreSQL takes no columns beside whole schemas`;
    const flattenedFilter = where?.replace(/[\t\n\r]/g, " ");
    if (flattenedFilter !== undefined && hasControlCharacters(flattenedFilter))
      return `${name}: the condition contains control characters`;
    const filterProblem = flattenedFilter === undefined ? null : whyValueTextInvalid(flattenedFilter);
    if (filterProblem !== null || where?.trim() === "")
      return `${name}: the condition ${filterProblem ?? "is empty"}`;
  }
  return null;
}

function validateSubscription(
  { source, publications, password }: SubscriptionSpec,
  name: string,
): string | null {
  const { hosts, database, user } = source;
  if (!SLOT_NAME_PATTERN.test(name))
    return "its name is also that of a replication slot: small letters, digits and underscores";
  if (publications.length === 0) return "it names no publication";
  const problem = [database, ...publications].map(validateName).find((each) => each !== null) ?? null;
  if (problem !== null) return problem;
  if (source.caFile !== undefined && source.tls !== "verify-full") return "caFile is for tls = verify-full";
  if (
    source.caFile !== undefined &&
    (!source.caFile.startsWith("/") || whyValueTextInvalid(source.caFile) !== null)
  )
    return "caFile is the whole path of a file on each host";
  if (hosts === undefined)
    return user === undefined && source.tls === undefined && password === undefined
      ? null
      : "user, tls and password are for a publisher with hosts; without hosts it is another database of this cluster";
  if (hosts.length === 0) return "hosts is empty";
  const invalidHost = hosts.find((each) => !HOST_PATTERN.test(each) || splitHost(each).port > 65_535);
  if (invalidHost !== undefined) return `'${invalidHost.slice(0, 80)}' is not host:port`;
  if (user === undefined) return "source.user is missing";
  const passwordProblem =
    password === undefined
      ? null
      : password.length > PASSWORD_LENGTH_MAX
        ? "is too long"
        : whyValueTextInvalid(password);
  return validateName(user) ?? (passwordProblem === null ? null : `the password ${passwordProblem}`);
}

function validateSlot({ plugin = "" }: LogicalSlotSpec, name: string): string | null {
  if (!SLOT_NAME_PATTERN.test(name)) return "PostgreSQL allows small letters, digits and underscores";
  if (isMemberSlot(name)) return "names that begin with 'guacamole_' are those of members";
  return plugin === "" || PLUGIN_PATTERN.test(plugin)
    ? null
    : "plugin is a name such as pgoutput or wal2json";
}
