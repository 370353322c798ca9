/**
 * Warns of ALTER SYSTEM values that differ between members. `postgresql.auto.conf` is not replicated through
 * WAL, so a failover or switchover changes these values.
 */
import { isCustom } from "../../cluster/parameters/check-parameters.ts";
import { shellWord } from "../../cluster/replication/slot-advice.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import { stayingDataMembers } from "../../decision/cluster-view.ts";
import type { ClusterDocument } from "../status/cluster-documents.ts";

const NAMES_TOLD = 5;
/**
 * Matches a single number or word. No other value is quoted in the advice, because the cluster status is
 * copied into support bundles and tickets.
 */
const PLAIN = /^[\w.+-]{1,40}$/;

/**
 * Returns advice about the parameters that ALTER SYSTEM has not set to the same value on all members. A
 * cloned member has the values of the server that it was cloned from.
 */
export function adviceOnAltered(snapshot: ClusterSnapshot): ClusterDocument["advice"] {
  const primaryId = snapshot.state.reign?.primaryId;
  const members = stayingDataMembers(snapshot.state)
    .toSorted((a, b) => Number(b.id === primaryId) - Number(a.id === primaryId))
    .flatMap(({ id, name }) => {
      const altered = statusOf(snapshot, id)?.altered;
      return altered === undefined ? [] : [{ name, values: new Map(altered) }];
    });
  const differing = [...new Set(members.flatMap(({ values }) => [...values.keys()]))].filter(
    (name) => new Set(members.map(({ values }) => values.get(name))).size > 1,
  );
  if (differing.length === 0) return [];
  const told = differing.slice(0, NAMES_TOLD).map((name) => {
    const holders = members.filter(({ values }) => values.has(name));
    const value = holders[0]?.values.get(name) ?? "";
    return {
      place: `${name} (${holders.map((each) => each.name).join(", ")})`,
      assignment: `${shellWord(name)}=${PLAIN.test(value) && !isCustom(name) ? value : "VALUE"}`,
    };
  });
  const declare = differing.slice(0, NAMES_TOLD).some(isCustom) ? " --declare" : "";
  const more = differing.length > NAMES_TOLD ? `, and ${differing.length - NAMES_TOLD} more` : "";
  return [
    {
      text: `Values set with ALTER SYSTEM differ between the members, so a failover or switchover changes them: ${told.map(({ place }) => place).join(", ")}${more}.`,
      hint: `'guacamole config set ${told.map(({ assignment }) => assignment).join(" ")}${declare}' sets them on all members, or with --member on one. 'guacamole config diff' shows the values.`,
    },
  ];
}
