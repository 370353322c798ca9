/** A condition on a write is honoured or refused, and a write acts on every change that was confirmed. */
import { describe, expect, test } from "bun:test";
import type { Generation, LogIndex } from "../../../../src/base/ids.ts";
import { err, ok } from "../../../../src/base/result.ts";
import { DOCUMENT, type Fake, living, request, SECRET } from "../fixture.ts";

const CREATE_ONLY = { "if-none-match": "*" };
const UPDATE_ONLY = { "if-match": "*" };
const ROLE = "/v1/access/roles/app";

function cluster(): Fake {
  const fake = living();
  const taken = ["taken"];
  fake.hosts["object-names"] = () =>
    ok({ role: taken, database: ["sales", "taken"], slot: taken, publication: taken, subscription: taken });
  return fake;
}

/** Sends a request, and returns its status, with the code of a problem. */
async function outcome(...asked: Parameters<typeof request>): Promise<string> {
  const response = await request(...asked);
  return response.ok ? "done" : `${response.status} ${((await response.json()) as { code: string }).code}`;
}

function reportAllApplied(fake: Fake): void {
  fake.hosts["declared-report"] = () =>
    ok({ revision: fake.state?.generation ?? 0, problems: [], corrected: [] });
}

describe.each([
  ["/v1/access/roles", {}, "?drop=true"],
  ["/v1/access/databases", {}, "?drop=true"],
  ["/v1/replication/slots", {}, ""],
  ["/v1/replication/publications/sales", { tables: { "public.orders": {} } }, ""],
  ["/v1/replication/subscriptions/sales", { source: { database: "taken" }, publications: ["p"] }, ""],
  ["/v1/replication/consumers/sales", {}, ""],
])("an item of %s", (list, body, drop) => {
  const put = (fake: Fake, name: string, headers: Record<string, string>) =>
    outcome(fake, "PUT", `${list}/${name}`, body, headers);

  test("is created once, and a retry with the same key succeeds", async () => {
    const fake = cluster();
    const keyed = { ...CREATE_ONLY, "idempotency-key": "first" };
    expect(await put(fake, "app", keyed)).toBe("done");
    expect(await put(fake, "app", keyed)).toBe("done");
    expect(await put(fake, "app", CREATE_ONLY)).toBe("412 item-exists");
    expect(fake.commands).toHaveLength(1);
  });

  test("is updated only if it is declared", async () => {
    const fake = cluster();
    expect(await put(fake, "app", UPDATE_ONLY)).toBe("412 item-missing");
    expect(await put(fake, "app", {})).toBe("done");
    expect(await put(fake, "app", UPDATE_ONLY)).toBe("done");
  });

  test("that only PostgreSQL has is not taken over", async () => {
    const fake = cluster();
    expect(await put(fake, "taken", CREATE_ONLY)).toBe("412 item-exists");
    expect(await put(fake, "taken", UPDATE_ONLY)).toBe("412 item-missing");
    fake.hosts["object-names"] = () => err("it does not answer");
    expect(await put(fake, "app", CREATE_ONLY)).toBe("503 member-unreachable");
    expect(fake.commands).toEqual([]);
  });

  test("can be created again only when its drop is done", async () => {
    const fake = cluster();
    await put(fake, "app", {});
    expect(await outcome(fake, "DELETE", `${list}/app${drop}`)).toBe("done");
    expect(await put(fake, "app", CREATE_ONLY)).toBe("409 drop-pending");
    expect(await put(fake, "app", UPDATE_ONLY)).toBe("412 item-missing");
    reportAllApplied(fake);
    fake.state = fake.state && { ...fake.state, droppedSlots: [] };
    expect(await put(fake, "app", CREATE_ONLY)).toBe("done");
  });
});

test("of two creators at two members, the one whose commit comes second is refused", async () => {
  const [fake, other] = [cluster(), cluster()];
  await request(other, "PUT", ROLE, { connectionLimit: 1 }, CREATE_ONLY);
  fake.beforeApply = async () => {
    fake.state = other.state;
  };
  expect(await outcome(fake, "PUT", ROLE, { connectionLimit: 2 }, CREATE_ONLY)).toBe("412 item-exists");
  expect(fake.state?.spec.declared?.roles?.["app"]?.connectionLimit).toBe(1);
});

test.each([
  ["POST", "/v1/pause", { reason: "work" }],
  ["PATCH", "/v1/members/m2", { zone: "b" }],
  ["POST", "/v1/tokens", { name: "portal", scope: "viewer" }],
])("%s %s honours If-Match", async (method, path, body) => {
  const fake = cluster();
  expect(await outcome(fake, method, path, body, { "if-match": '"7"' })).toBe("412 stale-generation");
  expect(fake.commands).toEqual([]);
  const headers = { "if-match": '"1"', "idempotency-key": "first" };
  expect(await outcome(fake, method, path, body, headers)).toBe("done");
  fake.state = fake.state && { ...fake.state, generation: 2 as Generation };
  const repeated = path === "/v1/tokens" ? "412 stale-generation" : "done";
  expect(await outcome(fake, method, path, body, headers)).toBe(repeated);
});

test("work on a host honours If-Match", async () => {
  expect(await outcome(cluster(), "POST", "/v1/backups", {}, { "if-match": '"7"' })).toBe(
    "412 stale-generation",
  );
});

test.each([
  ["PUT", ROLE, { "if-none-match": '"1"' }],
  ["PUT", ROLE, { "if-unmodified-since": "Sat, 29 Oct 1994 19:43:31 GMT" }],
  ["DELETE", `${ROLE}?drop=true`, CREATE_ONLY],
  ["PUT", "/v1/access/roles", CREATE_ONLY],
  ["POST", "/v1/pause", CREATE_ONLY],
  ["POST", "/v1/members/join", UPDATE_ONLY],
])("%s %s refuses %j", async (method, path, headers) => {
  const fake = cluster();
  const response = await request(fake, method, path, {}, headers);
  expect(response.status).toBe(422);
  expect((await response.text()).toLowerCase()).toContain(Object.keys(headers).join());
  expect(fake.commands).toEqual([]);
});

test("the document declares If-None-Match on every PUT of a single item", () => {
  const puts = Object.entries(DOCUMENT.paths).filter(([path, { put }]) => path.includes("{") && put);
  const lacking = puts.filter(
    ([, { put }]) => !put?.parameters?.some(({ name }) => name === "If-None-Match"),
  );
  expect(puts).not.toBeEmpty();
  expect(lacking.map(([path]) => path)).toEqual([]);
});

test("a certificate for a role that is still pending is refused with Retry-After", async () => {
  const fake = cluster();
  const token = `gcm_access-1_${SECRET}`;
  await request(fake, "PUT", ROLE, { login: true }, {}, token);
  const { status, headers } = await request(
    fake,
    "POST",
    `${ROLE}/certificate`,
    { csrPem: "CSR" },
    {},
    token,
  );
  expect([status, headers.get("retry-after")]).toEqual([409, "1"]);
});

describe("a member that lags behind", () => {
  /** Returns a member that learns of the other one's state only when it asks the leader. */
  function laggingBehind(other: Fake, state = cluster().state): Fake {
    const fake = cluster();
    fake.state = state;
    return Object.defineProperty(fake, "barrier", {
      get() {
        fake.state = other.state;
        return { kind: "reached", index: 42 as LogIndex };
      },
    });
  }

  test("finds the item and the version that another member has just confirmed", async () => {
    const other = cluster();
    const etag = (await request(other, "PUT", ROLE, {})).headers.get("etag") ?? "";
    expect(await outcome(laggingBehind(other), "DELETE", ROLE)).toBe("done");
    expect(await outcome(laggingBehind(other), "PATCH", ROLE, {}, { "if-match": etag })).toBe("done");
  });

  test("does not take a write for one that changes nothing", async () => {
    const [other, slot] = [cluster(), "/v1/replication/slots/app"];
    await request(other, "PUT", slot, {});
    const fake = laggingBehind(other, other.state);
    await request(other, "DELETE", slot);
    await request(fake, "PUT", slot, {});
    expect(fake.commands).toHaveLength(1);
  });

  test("accepts a new token for a write", async () => {
    const other = cluster();
    const created = await request(other, "POST", "/v1/tokens", { name: "portal", scope: "access" });
    const { token } = (await created.json()) as { token: string };
    expect(await outcome(laggingBehind(other), "PUT", ROLE, {}, {}, token)).toBe("done");
  });

  test("answers reads from its own state", async () => {
    const other = cluster();
    await request(other, "PUT", ROLE, {});
    expect(await outcome(laggingBehind(other), "GET", ROLE)).toBe("404 role-unknown");
  });

  test("without a leader, says to retry, and still reloads and makes dry runs", async () => {
    const fake = cluster();
    fake.barrier = { kind: "unknown", reason: "no Raft leader is known" };
    fake.answer = { kind: "not-proposed", reason: "no Raft leader is known" };
    expect(await outcome(fake, "DELETE", ROLE)).toBe("503 no-leader");
    expect(await outcome(fake, "POST", "/v1/members/m2/reload")).toBe("done");
    expect(await outcome(fake, "DELETE", "/v1/access/hba?dryRun=true")).toBe("done");
    const refused = await request(fake, "POST", "/v1/members/m4/reload");
    expect([refused.status, refused.headers.get("retry-after")]).toEqual([409, "1"]);
  });
});
