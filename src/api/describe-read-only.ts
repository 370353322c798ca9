/** ALTER SYSTEM can make a server refuse its clients' writes while every check says that it is writable. */
import type { ClusterDocument } from "./cluster-documents.ts";
import { type ClusterSnapshot, statusOf } from "./cluster-snapshot.ts";

export function describeReadOnly(snapshot: ClusterSnapshot): ClusterDocument["warnings"] {
  const { members, reign } = snapshot.state;
  return members.flatMap(({ id, name }) => {
    if (statusOf(snapshot, id)?.isSetReadOnly !== true) return [];
    const effect =
      id === reign?.primaryId ? "the primary refuses writes" : "if it becomes primary, it refuses writes";
    return [
      {
        code: "read-only-by-default",
        text: `ALTER SYSTEM has turned default_transaction_read_only on for ${name}: ${effect}, unless a session turns that off.`,
        hint: `On ${name}, run ALTER SYSTEM RESET default_transaction_read_only, and then 'guacamole member reload ${name}'.`,
      },
    ];
  });
}
