/** Which grants imply CONNECT, and what the API says about open and closed databases. */
import { describe, expect, test } from "bun:test";
import type { DatabasesDocument } from "../../../../src/api/roles/database-documents.ts";
import type { FullSpecDocument } from "../../../../src/api/spec/full-spec-routes.ts";
import type { SpecAppliedDocument } from "../../../../src/api/spec/spec-documents.ts";
import { defined } from "../../../../src/base/assert.ts";
import { err, ok } from "../../../../src/base/result.ts";
import { mirrorOf } from "../../../../src/cluster/site/mirror.ts";
import type { ProductionGap } from "../../../../src/decision/monitoring/production-gaps.ts";
import { foreseeOutsiders } from "../../../../src/decision/roles/foresee-outsiders.ts";
import { BLANK, NEW_DATABASE } from "../../../support/roles/catalog-model.ts";
import { type Fake, living, read, request, stateOf } from "../fixture.ts";

const get = async <T>(fake: Fake, path: string) => read<T>(await request(fake, "GET", path));
const apply = async (fake: Fake, declared: object, query = "") =>
  read<SpecAppliedDocument>(await request(fake, "PUT", `/v1/spec${query}`, { declared }));
const withGrants = (privileges: object, more: object = {}) => ({
  databases: { orders: { schemas: { shop: { privileges } }, ...more } },
});
const impliedIn = (fake: Fake) => fake.state?.spec.declared?.databases?.["orders"]?.impliedConnect;

describe("a grant inside a database", () => {
  test("implies CONNECT only if it is new, and to a named role that privileges does not list", async () => {
    const old = { old: ["usage"] } as const;
    // Releases before 0.9.0 have stored grants without `impliedConnect`.
    const orders = { since: 1, schemas: { shop: { privileges: old } } };
    const fake = living({ spec: { ...stateOf().spec, declared: { revision: 1, databases: { orders } } } });
    expect((await apply(fake, withGrants(old))).changes).toEqual([]);

    const more = { ...old, ann: ["usage"], listed: ["usage"], public: ["usage"], revoked: [] };
    await apply(fake, withGrants(more, { privileges: { listed: [] } }));
    expect(impliedIn(fake)).toEqual(["ann"]);
    await apply(fake, withGrants({ ...more, old: ["usage", "create"] }, { privileges: { listed: [] } }));
    expect(impliedIn(fake)).toEqual(["ann", "old"]);
    await apply(fake, withGrants({ ann: [] }));
    expect(impliedIn(fake)).toEqual(["ann"]);
    await apply(fake, withGrants({}));
    expect(impliedIn(fake)).toBeUndefined();
  });

  test("leaves no trace of that in any document, so that the same file changes nothing", async () => {
    const fake = living();
    const file = withGrants({ ann: ["usage"] });
    const documents: unknown[] = [
      await apply(fake, file),
      mirrorOf(defined(fake.state, "there is a cluster")),
    ];
    for (const path of ["spec", "spec/full", "spec/history", "spec/blame", "access/databases"])
      documents.push(await get(fake, `/v1/${path}`));
    expect(impliedIn(fake)).toEqual(["ann"]);
    expect(JSON.stringify(documents)).not.toContain("impliedConnect");
    expect((await apply(fake, file)).changes).toEqual([]);
  });
});

test("a dry run names the login roles that stay outside of a new database", async () => {
  const fake = living();
  const login = { ...BLANK, login: true };
  const observed = {
    now: "2027-01-01T00:00:00.000Z",
    major: 18,
    roles: new Map([
      ["postgres", { ...login, superuser: true }],
      ["guacamole_pooler", login],
      ["blog", login],
      ["readers", BLANK],
    ]),
    databases: new Map([["existing", NEW_DATABASE]]),
  };
  fake.hosts["foresee-outsiders"] = (_id, changes) => ok(foreseeOutsiders(observed, undefined, changes));
  const roles = {
    app: { login: true },
    ann: { login: true, memberOf: { readers: "member" } },
    cron: { login: true },
  };
  const databases = {
    ...withGrants({ readers: ["usage"] }, { owner: "app" }).databases,
    existing: {},
    opened: { privileges: { public: ["connect"] } },
  };
  expect((await apply(fake, { roles, databases }, "?dryRun=true")).notices).toEqual([
    expect.stringMatching(/orders.*: blog, cron\. .*database set orders --grant ROLE=connect/),
  ]);
});

test("the list, doctor and the full export name the open databases, or say that they are not known", async () => {
  const fake = living();
  await apply(fake, { databases: { chosen: { privileges: { public: ["connect"] } }, managed: {} } });
  const everybody = { role: "public", has: ["connect", "temporary"] };
  fake.hosts["open-databases"] = () =>
    ok([
      { name: "by hand", privileges: [everybody, { role: "ann", has: ["create"] }] },
      { name: "chosen", privileges: [everybody] },
      { name: "managed", privileges: [everybody] },
    ]);
  const answers = async () => ({
    open: (await get<DatabasesDocument>(fake, "/v1/access/databases")).open,
    commands: (await get<{ lacks: ProductionGap[] }>(fake, "/v1/production")).lacks
      .filter(({ code }) => code.includes("database"))
      .map(({ command }) => command),
    notices: (await get<FullSpecDocument>(fake, "/v1/spec/full")).notices.filter((each) =>
      each.includes("database"),
    ),
  });
  expect(await answers()).toEqual({
    open: ["by hand", "chosen", "managed"],
    commands: [
      'guacamole database set "by hand" --grant public=temporary ann=connect,create',
      "guacamole database set managed --grant public=temporary",
    ],
    notices: [expect.stringContaining(": managed. ")],
  });
  fake.hosts["open-databases"] = () => err("it is busy");
  expect(await answers()).toEqual({
    open: null,
    commands: ["guacamole doctor"],
    notices: [expect.stringContaining("it is busy")],
  });
});
