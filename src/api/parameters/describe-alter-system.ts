/**
 * Warns of ALTER SYSTEM values that differ between members. `postgresql.auto.conf` is not replicated through
 * WAL, so a failover or switchover changes these values.
 */
import { isCustomParameter } from "../../cluster/parameters/check-parameters.ts";
import { quoteShellArgument } from "../../cluster/replication/slot-advice.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import { stayingDataMembers } from "../../decision/cluster-view.ts";
import type { ClusterDocument } from "../status/cluster-documents.ts";

const NAMES_LISTED_MAX = 5;
/**
 * Matches a single number or word. No other value is quoted in the advice, because the cluster status is
 * copied into support bundles and tickets.
 */
const QUOTABLE_VALUE = /^[\w.+-]{1,40}$/;

/**
 * Returns advice about the parameters that ALTER SYSTEM has not set to the same value on all members. A
 * cloned member has the values of the server that it was cloned from.
 */
export function adviceOnAlterSystem(snapshot: ClusterSnapshot): ClusterDocument["advice"] {
  const primaryId = snapshot.state.reign?.primaryId;
  const members = stayingDataMembers(snapshot.state)
    .toSorted((a, b) => Number(b.id === primaryId) - Number(a.id === primaryId))
    .flatMap(({ id, name }) => {
      const altered = statusOf(snapshot, id)?.altered;
      return altered === undefined ? [] : [{ name, values: new Map(altered) }];
    });
  const differingNames = [...new Set(members.flatMap(({ values }) => [...values.keys()]))].filter(
    (name) => new Set(members.map(({ values }) => values.get(name))).size > 1,
  );
  if (differingNames.length === 0) return [];
  const listedParameters = differingNames.slice(0, NAMES_LISTED_MAX).map((name) => {
    const membersWithValue = members.filter(({ values }) => values.has(name));
    const value = membersWithValue[0]?.values.get(name) ?? "";
    return {
      place: `${name} (${membersWithValue.map((each) => each.name).join(", ")})`,
      assignment: `${quoteShellArgument(name)}=${QUOTABLE_VALUE.test(value) && !isCustomParameter(name) ? value : "VALUE"}`,
    };
  });
  const declareOption = differingNames.slice(0, NAMES_LISTED_MAX).some(isCustomParameter) ? " --declare" : "";
  const moreText =
    differingNames.length > NAMES_LISTED_MAX ? `, and ${differingNames.length - NAMES_LISTED_MAX} more` : "";
  return [
    {
      text: `Values set with ALTER SYSTEM differ between the members, so a failover or switchover changes them: ${listedParameters.map(({ place: nameWithMembers }) => nameWithMembers).join(", ")}${moreText}.`,
      hint: `'guacamole config set ${listedParameters.map(({ assignment }) => assignment).join(" ")}${declareOption}' sets them on all members, or with --member on one. 'guacamole config diff' shows the values.`,
    },
  ];
}
