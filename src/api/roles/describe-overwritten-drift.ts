/** Names the manual changes that `drift: report` has left alone, and that a change of the spec overwrites. */
import { formatFirstNames } from "../../base/first-names.ts";
import type { DeclaredChanges } from "../../cluster/roles/declared.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import type { ApiPorts } from "../http/ports.ts";
import { askDeclaredReport } from "./declared-state.ts";

type Specs = Readonly<Record<string, { readonly isAbsent?: true } | null>>;

const NAMES_LISTED_MAX = 10;

export async function describeOverwrittenDrift(
  ports: ApiPorts,
  snapshot: ClusterSnapshot,
  changes: DeclaredChanges,
): Promise<readonly string[]> {
  const { declared } = snapshot.state.spec;
  if (declared?.drift !== "report") return [];
  const applied = new Set(
    (["role", "database"] as const).flatMap((kind) => {
      const present: Specs = declared[`${kind}s`] ?? {};
      const after: Specs = { ...(changes.drift === "correct" && present), ...changes[`${kind}s`] };
      return Object.entries(after).flatMap(([name, spec]) =>
        spec !== null && spec.isAbsent !== true && Object.hasOwn(present, name) ? [`${kind} ${name}`] : [],
      );
    }),
  );
  if (applied.size === 0) return [];
  const report = await askDeclaredReport(ports, snapshot);
  if (!report.ok)
    return ["The primary has not said whether this overwrites changes that were made with SQL."];
  const names = report.value.problems.flatMap(({ kind, name, what, state, restored }) =>
    state === "drift" && restored === undefined && applied.has(`${kind} ${name}`)
      ? [`${kind} ${name} (${what})`]
      : [],
  );
  if (names.length === 0) return [];
  return [
    `This applies whole declarations, and so overwrites what was changed with SQL: ${formatFirstNames(names, NAMES_LISTED_MAX)}. Access that was taken away with SQL returns, unless the spec takes it away too.`,
  ];
}
