/** The endpoint that shows whether the poolers let a role log in. */
import { t } from "elysia";
import { pooledRoleOf, poolerOf } from "../../cluster/pooler/pooler-spec.ts";
import { admittedNames, refusalRuleOf } from "../../cluster/pooler/refusals.ts";
import { quoteShellArgument } from "../../cluster/replication/slot-advice.ts";
import { roleSpecOf } from "../../cluster/roles/declared.ts";
import { loginName } from "../../cluster/roles/login-pair.ts";
import { askPoolerAdmission } from "../http/ask-primary.ts";
import { type ClusterCall, read } from "../http/endpoint.ts";
import { orNull } from "../http/schema.ts";
import { ROLE_PARAM } from "../roles/role-documents.ts";

const PooledRoleSchema = t.Object(
  {
    name: t.String(),
    admit: t.Boolean({ description: "As in the spec's `pooler.roles`" }),
    state: t.String({
      description:
        "`comes`: the poolers let it log in. `refused`: they do not. `pending`: the primary does not have the last change of `admit` yet. `unknown`: the primary does not answer",
    }),
    refusal: orNull(
      t.String({ description: "Why it is refused: `powerful` (privileged), `no-login`, `missing`, …" }),
    ),
    detail: orNull(t.String({ description: "The reason, and the fix" })),
  },
  { title: "PooledRole" },
);
export type PooledRoleDocument = typeof PooledRoleSchema.static;

export const pooledRoleRoutes = [
  read("GET /v1/pooler/roles/:name", {
    scope: "access",
    group: "pooler",
    summary: "Show whether the poolers let a role log in",
    description:
      "Based on the role's own state on the primary. The pg_hba.conf rules and `CONNECT` also apply. `PATCH /v1/pooler` admits a privileged role.",
    params: ROLE_PARAM,
    answers: { 200: PooledRoleSchema },
    show,
  }),
];

async function show({
  ports,
  snapshot,
  state,
  params: { name },
}: ClusterCall<typeof ROLE_PARAM>): Promise<PooledRoleDocument> {
  const commonFields = {
    name,
    admit: pooledRoleOf(poolerOf(state.spec), name).admit === true,
    refusal: null,
  };
  const logins = roleSpecOf(state.spec.declared, name)?.logins;
  const login = logins === undefined ? name : loginName(name, logins.newest);
  const answer = await askPoolerAdmission(ports, snapshot, {
    names: [login],
    admitted: admittedNames(state.spec),
  });
  const [judgedRole] = answer.ok ? answer.value : [];
  if (judgedRole === undefined)
    return { ...commonFields, state: "unknown", detail: answer.ok ? null : answer.error };
  const { refusal } = judgedRole.now;
  if (refusal !== judgedRole.after.refusal) return { ...commonFields, state: "pending", detail: null };
  if (refusal === null) return { ...commonFields, state: "comes", detail: null };
  const { because, wayOut } = refusalRuleOf(refusal);
  const detail = `Poolers refuse ${name}, because ${because}. To let it connect, ${wayOut(quoteShellArgument(name))}.`;
  return { ...commonFields, state: "refused", refusal, detail };
}
