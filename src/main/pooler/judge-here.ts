/** Answers `JUDGE_ROLES` from this host's PostgreSQL. */
import type { JudgedChange, RolesQuestion } from "../../cluster/pooler/refusals.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { judgeChange } from "../../decision/pooler/judge-roles.ts";
import type { OwnPostgres } from "../local-postgres.ts";

/** Rejects if the server cannot be asked. */
export async function judgeHere(
  { newCatalog, poolerRole }: Pick<OwnPostgres, "newCatalog" | "poolerRole">,
  { spec, generation }: ClusterState,
  question: RolesQuestion,
): Promise<readonly JudgedChange[]> {
  const catalog = newCatalog();
  try {
    const observed = await catalog.read();
    const admissions = await poolerRole.admissions(question.names);
    return judgeChange({ observed, admissions, declared: spec.declared, generation }, question);
  } finally {
    await catalog.close();
  }
}
