import { UNTESTED_HINT, whyUntested } from "../../cluster/members/tested-majors.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "./warning.ts";

/**
 * Returns one warning for each major version of PostgreSQL that a member has and that this release was not
 * tested with.
 */
export function describeUntestedMajors(snapshot: ClusterSnapshot): Warning[] {
  const byMajor = Map.groupBy(snapshot.state.members, ({ id }) => statusOf(snapshot, id)?.postgresMajor);
  return [...byMajor].flatMap(([major, members]) => {
    const why = major === undefined ? null : whyUntested(major);
    if (why === null) return [];
    const reporters = members.map(({ name }) => name);
    const text = `PostgreSQL ${major} is on ${reporters.join(", ")}: ${why}.`;
    return [{ code: "postgres-untested", about: String(major), reporters, text, hint: UNTESTED_HINT }];
  });
}
