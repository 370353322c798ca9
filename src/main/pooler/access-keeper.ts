/** Works out who gets through this host's pooler, and how the pooler logs in. */
import type { Route } from "../../agent/pooler/pooler-loop.ts";
import { ok, type Result } from "../../base/result.ts";
import type { PoolerAccess } from "../../cluster/pooler/pooler-access.ts";

/** The access for a route. */
export async function accessFor(_route: Route): Promise<Result<PoolerAccess, string>> {
  return ok({ password: "pooler", loginDatabase: "postgres" });
}
