/** Tells callers which databases every role can enter, and who stays outside of a new one. */

import { formatFirstNames } from "../../base/first-names.ts";
import { ok, type Result } from "../../base/result.ts";
import { OLDEST_MAJOR } from "../../cluster/members/tested-majors.ts";
import { quoteShellArgument } from "../../cluster/replication/slot-advice.ts";
import { FORESEE_OUTSIDERS, OPEN_DATABASES } from "../../cluster/roles/calls.ts";
import type { ObservedCatalog } from "../../cluster/roles/catalog.ts";
import type { OpenDatabase } from "../../cluster/roles/database-access.ts";
import { type DeclaredChanges, databaseSpecOf, PUBLIC_ROLE } from "../../cluster/roles/declared.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { foreseeOutsiders } from "../../decision/roles/foresee-outsiders.ts";
import { askPrimary } from "../http/ask-primary.ts";
import type { ApiPorts } from "../http/ports.ts";

const ROLES_LISTED_MAX = 10;

/** Stands for the server of a cluster that has no data yet. */
const EMPTY_CATALOG: ObservedCatalog = {
  now: new Date(0).toISOString(),
  major: OLDEST_MAJOR,
  roles: new Map(),
  databases: new Map(),
};

/** Returns a notice for each closed database that the changes create, and that a login role cannot enter. */
export async function outsiderNotices(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  changes: DeclaredChanges | null,
): Promise<readonly string[]> {
  const mayCreate = Object.values(changes?.databases ?? {}).some(
    (spec) => spec !== null && spec.isAbsent !== true,
  );
  if (changes === null || !mayCreate) return [];
  const { initialization, spec } = snapshot.state;
  const answer =
    initialization === null
      ? ok(
          foreseeOutsiders(EMPTY_CATALOG, spec.declared, {
            ...changes,
            roles: { ...spec.declared?.roles, ...changes.roles },
          }),
        )
      : await askPrimary(ports, snapshot, FORESEE_OUTSIDERS, changes);
  if (!answer.ok)
    return [
      `If this creates a database, it is not known which login roles stay outside, because ${answer.error}.`,
    ];
  const { first, more } = answer.value;
  return [
    ...first.map(
      ({ database, roles }) =>
        `The new database ${database} is closed to these login roles: ${formatFirstNames(roles, ROLES_LISTED_MAX)}. To admit one, add 'privileges: {ROLE: [connect]}' to the database, or run 'guacamole database set ${quoteShellArgument(database)} --grant ROLE=connect'.`,
    ),
    ...(more === 0 ? [] : [`This creates ${more} more databases that are closed to other roles.`]),
  ];
}

/** Asks the primary for the databases that every role can enter, although no declaration says so. */
export async function askUndeclaredOpenDatabases(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  request: { readonly withUsers: boolean },
): Promise<Result<readonly OpenDatabase[], string>> {
  const answer = await askPrimary(ports, snapshot, OPEN_DATABASES, request);
  if (!answer.ok) return answer;
  const isChosen = ({ name }: OpenDatabase) =>
    databaseSpecOf(snapshot.state.spec.declared, name)?.privileges?.[PUBLIC_ROLE]?.includes("connect");
  return ok(answer.value.filter((each) => isChosen(each) !== true));
}

/** Returns what a full export has to say about the managed databases that a new cluster would create closed. */
export async function openDatabaseNotices(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
): Promise<readonly string[]> {
  const { spec, initialization } = snapshot.state;
  if (spec.declared?.databases === undefined || initialization === null) return [];
  const answer = await askUndeclaredOpenDatabases(ports, snapshot, { withUsers: false });
  const consequence =
    "A new cluster creates a database closed, unless you add 'privileges: {public: [connect, temporary]}' to it.";
  if (!answer.ok)
    return [
      `It is not known which databases every role can enter here, because ${answer.error}. ${consequence}`,
    ];
  const names = answer.value.flatMap(({ name }) =>
    databaseSpecOf(spec.declared, name) === null ? [] : [name],
  );
  return names.length === 0
    ? []
    : [`Every role can enter these databases here: ${names.join(", ")}. ${consequence}`];
}
