import { type ClusterSnapshot, isUnreachable, statusOf } from "../../decision/cluster-snapshot.ts";
import type { Warning } from "./warning.ts";

/** Returns one warning for all members whose server runs another minor version than the installed one. */
export function describeUpdatedPackages(snapshot: ClusterSnapshot): Warning[] {
  const updated = snapshot.state.members.flatMap(({ id, name }) => {
    const { postgres, installedVersion } = statusOf(snapshot, id) ?? {};
    if (postgres === undefined || !("version" in postgres) || isUnreachable(snapshot, id)) return [];
    if (installedVersion === undefined || installedVersion === postgres.version) return [];
    return [{ name, text: `${name} runs ${postgres.version} and has ${installedVersion}` }];
  });
  if (updated.length === 0) return [];
  return [
    {
      code: "postgres-updated",
      reporters: updated.map(({ name }) => name),
      text: `Another version of PostgreSQL is installed than is running: ${updated.map(({ text }) => text).join(", ")}.`,
      hint: "Once every host has the package, 'guacamole restart' starts it, one member at a time.",
    },
  ];
}
