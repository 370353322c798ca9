/**
 * Every endpoint against every scope, and against no token, wrong ones and expired ones. The endpoints come out of the OpenAPI
 * document; what each asks for is written down here once more by hand, so that a route cannot be added or opened by mistake.
 */

import { describe, expect, test } from "bun:test";
import type { AccessRequirement } from "../../../../src/api/http/access.ts";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import type { Scope } from "../../../../src/cluster/identity/identity.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { operationsOf } from "../../../support/openapi-requests.ts";
import { answers, checkedApi, createFake, DOCUMENT, SCOPES, SECRET, stateOf } from "../fixture.ts";

/** Under `/v1` and `/metrics`. What stands outside asks for nothing, and only reads. */
const NEEDS: Readonly<Record<string, AccessRequirement>> = {
  "get /metrics": "health",
  "get /v1/audit": "admin",
  "post /v1/site/source": "admin",
  "patch /v1/site/source": "admin",
  "get /v1/site/promotion": "operator",
  "post /v1/site/promotion": "operator",
  "get /v1/access/hba": "viewer",
  "put /v1/access/hba": "access",
  "delete /v1/access/hba": "access",
  "post /v1/access/hba/explain": "viewer",
  "get /v1/access/hba/rules/{rule}": "viewer",
  "post /v1/access/hba/rules": "access",
  "patch /v1/access/hba/rules/{rule}": "access",
  "delete /v1/access/hba/rules/{rule}": "access",
  "get /v1/access/hba/ident-maps/{entry}": "viewer",
  "post /v1/access/hba/ident-maps": "access",
  "patch /v1/access/hba/ident-maps/{entry}": "access",
  "delete /v1/access/hba/ident-maps/{entry}": "access",
  "get /v1/access/names": "viewer",
  "get /v1/access/roles": "viewer",
  "patch /v1/access/roles": "access",
  "put /v1/access/roles": "access",
  "get /v1/access/roles/{name}": "viewer",
  "put /v1/access/roles/{name}": "access",
  "patch /v1/access/roles/{name}": "access",
  "delete /v1/access/roles/{name}": "access",
  "get /v1/access/placeholder-passwords": "admin",
  "get /v1/access/roles/{name}/password": "access",
  "put /v1/access/roles/{name}/password": "access",
  "post /v1/access/roles/{name}/rotation": "access",
  "patch /v1/access/roles/{name}/rotation": "access",
  "delete /v1/access/roles/{name}/rotation": "access",
  "get /v1/access/databases": "viewer",
  "patch /v1/access/databases": "access",
  "put /v1/access/databases": "access",
  "get /v1/access/databases/{name}": "viewer",
  "put /v1/access/databases/{name}": "access",
  "patch /v1/access/databases/{name}": "access",
  "delete /v1/access/databases/{name}": "access",
  "get /v1/access/roles/{name}/certificate": "viewer",
  "post /v1/access/roles/{name}/certificate": "access",
  "delete /v1/access/roles/{name}/certificate": "access",
  "delete /v1/access/roles/{name}/certificate/{serial}": "access",
  "get /v1/access/role-certificates": "viewer",
  "get /v1/access/client-certificates": "viewer",
  "put /v1/access/client-certificates": "admin",
  "delete /v1/access/client-certificates": "admin",
  "get /v1/access/identity-providers": "viewer",
  "put /v1/access/identity-providers": "admin",
  "post /v1/access/identity-providers/explain": "admin",
  "get /v1/postgres/major": "viewer",
  "get /v1/postgres/major/code-authors": "admin",
  "post /v1/postgres/major/upgrade": "admin",
  "post /v1/postgres/major/finish": "admin",
  "post /v1/postgres/major/rollback": "admin",
  "post /v1/site/link": "admin",
  "delete /v1/site/link": "admin",
  "post /v1/site/follow": "admin",
  "get /v1/site/handover": "operator",
  "post /v1/site/handover": "operator",
  "get /v1/backup": "admin",
  "get /v1/backups": "viewer",
  "get /v1/backups/keys": "viewer",
  "post /v1/backups/keys": "admin",
  "delete /v1/backups/keys/{id}": "admin",
  "post /v1/backups": "operator",
  "get /v1/backups/expiry": "viewer",
  "post /v1/backups/expiry": "operator",
  "post /v1/rehearsals": "operator",
  "get /v1/restore": "viewer",
  "post /v1/restore": "admin",
  "post /v1/restore/adopt": "admin",
  "delete /v1/restore/{member}": "admin",
  "post /v1/restore/searches": "admin",
  "get /v1/restore/searches/{id}": "admin",
  "post /v1/restore/copies": "admin",
  "delete /v1/restore/copies/{member}": "admin",
  "get /v1/ca": "none",
  "get /v1/certificates/authority": "viewer",
  "post /v1/certificates/authority": "admin",
  "post /v1/certificates/authority/hold": "admin",
  "post /v1/certificates/authority/resume": "admin",
  "post /v1/certificates/authority/cancel": "admin",
  "get /v1/cluster": "viewer",
  "get /v1/production": "viewer",
  "post /v1/cluster/initialize": "admin",
  "get /v1/consensus": "viewer",
  "get /v1/hosts": "viewer",
  "get /v1/postgres/usage": "viewer",
  "get /v1/kubernetes/pod": "operator",
  "post /v1/console/links": "viewer",
  "post /v1/console/links/redeem": "none",
  "post /v1/console/sessions": "viewer",
  "delete /v1/console/sessions": "admin",
  "get /v1/console/session": "viewer",
  "delete /v1/console/session": "viewer",
  "get /v1/events": "viewer",
  "get /v1/explain": "viewer",
  "get /v1/price": "viewer",
  "post /v1/failover": "operator",
  "post /v1/form": "local",
  "get /v1/recover": "local",
  "post /v1/recover": "local",
  "get /v1/history": "viewer",
  "get /v1/history/{number}": "viewer",
  "get /v1/hooks": "viewer",
  "post /v1/notifications/test": "admin",
  "post /v1/join": "local",
  "get /v1/members": "viewer",
  "post /v1/members": "admin",
  "post /v1/members/join": "none",
  "get /v1/members/meet": "none",
  "get /v1/members/{name}": "viewer",
  "delete /v1/members/{name}": "admin",
  "patch /v1/members/{name}": "operator",
  "get /v1/members/{name}/forks": "viewer",
  "get /v1/members/{name}/existing-server": "admin",
  "post /v1/members/{name}/reinitialize": "operator",
  "post /v1/members/{name}/voter": "operator",
  "post /v1/members/{name}/restart": "operator",
  "post /v1/members/{name}/start": "operator",
  "post /v1/members/{name}/stop": "operator",
  "post /v1/members/{name}/reload": "operator",
  "post /v1/operations/{id}/pause": "operator",
  "post /v1/operations/{id}/resume": "operator",
  "post /v1/operations/{id}/cancel": "operator",
  "post /v1/replication/subscriptions/{database}/{name}/resume": "admin",
  "post /v1/restart": "operator",
  "patch /v1/maintenance-window": "operator",
  "delete /v1/maintenance-window": "operator",
  "get /v1/maintenance-window": "viewer",
  "get /v1/pooler": "viewer",
  "patch /v1/pooler": "operator",
  "get /v1/pooler/roles/{name}": "access",
  "post /v1/pooler/reconnect": "operator",
  "post /v1/access/roles/{name}/disconnect": "access",
  "get /v1/operations": "viewer",
  "get /v1/operations/{id}": "viewer",
  "get /v1/access/break-glass": "viewer",
  "post /v1/access/break-glass": "admin",
  "delete /v1/access/break-glass/{id}": "admin",
  "post /v1/access/break-glass/{id}/approve": "admin",
  "post /v1/access/break-glass/{id}/extend": "admin",
  "get /v1/access/break-glass/policy": "viewer",
  "patch /v1/access/break-glass/policy": "admin",
  "get /v1/pause": "viewer",
  "get /v1/replication/slots": "viewer",
  "post /v1/pause": "operator",
  "delete /v1/pause": "operator",
  "delete /v1/replication/slots/{name}": "operator",
  "delete /v1/switchover": "operator",
  "get /v1/spec": "viewer",
  "get /v1/replication/consumers": "viewer",
  "get /v1/replication/consumers/{database}/{name}": "viewer",
  "get /v1/replication/publications": "viewer",
  "get /v1/replication/publications/{database}/{name}": "viewer",
  "get /v1/replication/subscriptions": "viewer",
  "get /v1/replication/subscriptions/{database}/{name}": "viewer",
  "put /v1/replication/consumers/{database}/{name}": "access",
  "put /v1/replication/publications/{database}/{name}": "access",
  "put /v1/replication/subscriptions/{database}/{name}": "admin",
  "delete /v1/replication/consumers/{database}/{name}": "access",
  "delete /v1/replication/publications/{database}/{name}": "access",
  "delete /v1/replication/subscriptions/{database}/{name}": "admin",
  // What differs decides what else it asks for (spec-routes.test.ts).
  "put /v1/replication/slots/{name}": "operator",
  "put /v1/spec": "viewer",
  "get /v1/spec/blame": "viewer",
  "get /v1/spec/diff": "viewer",
  "get /v1/spec/full": "viewer",
  "get /v1/spec/history": "viewer",
  "get /v1/spec/history/{generation}": "viewer",
  "post /v1/spec/history/{generation}/rollback": "admin",
  "get /v1/support-files": "admin",
  "get /v1/switchover": "viewer",
  "post /v1/switchover": "operator",
  "get /v1/tokens": "admin",
  "post /v1/tokens": "admin",
  "post /v1/recover/confirm": "admin",
  "post /v1/confirmations": "admin",
  "post /v1/upgrade/finish": "operator",
  "delete /v1/tokens/{id}": "admin",
  "get /v1/parameters": "viewer",
  "get /v1/parameters/suggest": "viewer",
  "patch /v1/parameters": "operator",
  "get /v1/topology": "viewer",
  "get /v1/upgrade": "viewer",
  "patch /v1/topology": "operator",
};

/** What each need lets in, once more by hand. */
const LETS_IN: Readonly<Record<Scope, readonly Scope[]>> = {
  health: ["health", "viewer", "operator", "access", "dba", "admin"],
  viewer: ["viewer", "operator", "access", "dba", "admin"],
  operator: ["operator", "dba", "admin"],
  access: ["access", "dba", "admin"],
  dba: ["dba", "admin"],
  admin: ["admin"],
};

interface Endpoint {
  readonly method: string;
  readonly path: string;
  readonly need: AccessRequirement;
}

const fake = createFake();
const api = checkedApi(fake.ports);

function withExpired(nowMs: number): ClusterState {
  const { tokens } = stateOf();
  const [token] = tokens;
  if (token === undefined) throw new Error("the fixture has tokens");
  const expired = { ...token, id: "expired-1", scope: "admin", expiresAtMs: nowMs } as const;
  return stateOf({ tokens: [...tokens, expired] });
}

const ENDPOINTS: readonly Endpoint[] = operationsOf(DOCUMENT).map(
  ({ method, path, "x-guacamole-scope": need }) => ({ method: method.toLowerCase(), path, need }),
);

/** Null: let in, whatever became of it then. */
async function whyNot({ method, path }: Endpoint, authorization: string | null): Promise<string | null> {
  const before = withExpired(fake.ports.clock.wallMs());
  fake.state = before;
  fake.commands.length = 0;
  const headers = new Headers({ "content-type": "application/json" });
  if (authorization !== null) headers.set("authorization", authorization);
  const request = new Request(`http://localhost${path.replaceAll(/\{\w+\}/g, "m2")}`, {
    method: method.toUpperCase(),
    headers,
    ...(method === "get" ? {} : { body: "{}" }),
  });
  const answer = await api.handle(request, "network");
  if (answer.headers.get("content-type") !== "application/problem+json") return null;
  const { code } = (await answer.json()) as ProblemDocument;
  const isRefusal = ["token-missing", "token-invalid", "token-expired", "scope-insufficient", "local-only"];
  if (!isRefusal.includes(code)) return null;
  expect(fake.commands).toEqual([]);
  expect(fake.state).toBe(before);
  return code;
}

describe("the scope of each endpoint", () => {
  test("is in the table of scopes", () => {
    const found = ENDPOINTS.filter(({ path }) => path.startsWith("/v1/") || path === "/metrics");
    const asked = Object.fromEntries(found.map(({ method, path, need }) => [`${method} ${path}`, need]));
    expect(asked).toEqual({ ...NEEDS });
  });

  test("is none for reads outside /v1, and only for those", () => {
    const open = ENDPOINTS.filter(({ path }) => !path.startsWith("/v1/") && path !== "/metrics");
    expect(open.length).toBeGreaterThan(10);
    for (const { method, path, need } of open) expect([path, method, need]).toEqual([path, "get", "none"]);
  });

  for (const scope of SCOPES) {
    test(`lets a token of scope ${scope} in if it is included, and nowhere else`, async () => {
      for (const endpoint of ENDPOINTS) {
        const { need, method, path } = endpoint;
        const isIn = need === "none" || (need !== "local" && LETS_IN[need].includes(scope));
        const refusal = need === "local" ? "local-only" : "scope-insufficient";
        const got = await whyNot(endpoint, `Bearer gcm_${scope}-1_${SECRET}`);
        expect([method, path, got]).toEqual([method, path, isIn ? null : refusal]);
      }
      // The check against the document has skipped none.
      expect(answers.seen.size).toBe(ENDPOINTS.length);
    });
  }

  const wrong: readonly (readonly [string, string | null, string])[] = [
    ["no token", null, "token-missing"],
    ["a wrong secret", "Bearer gcm_admin-1_wrong-wrong-wrong-wrong", "token-invalid"],
    ["an id that is nobody's", `Bearer gcm_nobody-1_${SECRET}`, "token-invalid"],
    ["the hash instead of the secret", `Bearer gcm_admin-1_${"0".repeat(64)}`, "token-invalid"],
    ["a token of another kind", "Basic YWRtaW46YWRtaW4=", "token-invalid"],
    ["an expired token", `Bearer gcm_expired-1_${SECRET}`, "token-expired"],
  ];
  test.each(wrong)("lets nobody in with %s", async (_name, authorization, code) => {
    for (const endpoint of ENDPOINTS) {
      const { need, method, path } = endpoint;
      const expected = need === "none" ? null : need === "local" ? "local-only" : code;
      expect([method, path, await whyNot(endpoint, authorization)]).toEqual([method, path, expected]);
    }
  });
});
