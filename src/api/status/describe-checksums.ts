import { hasChecksums } from "../../cluster/status/checksums.ts";
import { type ClusterSnapshot, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "./warning.ts";

/** Returns a warning if some members have data checksums and others do not. */
export function describeMixedChecksums(snapshot: ClusterSnapshot): Warning[] {
  const [namesWithChecksums, namesWithoutChecksums] = [true, false].map((has) =>
    snapshot.state.members
      .filter(({ id }) => hasChecksums(statusOf(snapshot, id)) === has)
      .map(({ name }) => name)
      .join(", "),
  );
  if (namesWithChecksums === "" || namesWithoutChecksums === "") return [];
  return [
    {
      code: "checksums-differ",
      text: `Data checksums are on for ${namesWithChecksums}, and off for ${namesWithoutChecksums}. If the primary has checksums, a member without them must be cloned again instead of rewound, and also in a major upgrade.`,
      hint: "Run 'guacamole member stop NAME', 'pg_checksums --enable' on its data directory, and 'guacamole member start NAME'. For the primary, switch over first.",
    },
  ];
}
