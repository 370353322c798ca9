import { UNTESTED_HINT, whyUntested } from "../../cluster/members/tested-majors.ts";
import { type ClusterSnapshot, statusOf } from "../http/cluster-snapshot.ts";
import type { ClusterDocument } from "./cluster-documents.ts";

/** One warning for each major version of PostgreSQL that members have, and that this release was never tested with. */
export function describeUntestedMajors(snapshot: ClusterSnapshot): ClusterDocument["warnings"] {
  const byMajor = Map.groupBy(snapshot.state.members, ({ id }) => statusOf(snapshot, id)?.postgresMajor);
  return [...byMajor].flatMap(([major, members]) => {
    const why = major === undefined ? null : whyUntested(major);
    if (why === null) return [];
    const text = `PostgreSQL ${major} is on ${members.map(({ name }) => name).join(", ")}: ${why}.`;
    return [{ code: "postgres-untested", text, hint: UNTESTED_HINT }];
  });
}
