import { afterEach, beforeEach, expect, test } from "bun:test";
import { hashSecret } from "../../../../src/api/http/credential.ts";
import type { Api } from "../../../../src/api/server/create-api.ts";
import { listenApi } from "../../../../src/api/server/listen-api.ts";
import { wording } from "../../../support/wording/wording.ts";
import { applyCommands, checkedApi, SECRET, stateOf, VIEWER } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
beforeEach(async () => {
  member = await startFakeMember();
  applyCommands(member.fake);
});
afterEach(() => member.close());

test("a token is created, listed and revoked by its name", async () => {
  const made = await member.guacamole(["token", "create", "ann", "--scope", "operator", "--expires", "90d"]);
  expect(made.code).toBe(0);
  expect(made.out).toContain("gcm_");
  expect(made.out).toContain(wording("shown-only-now"));
  expect(member.fake.state?.tokens.at(-1)).toMatchObject({
    name: "ann",
    scope: "operator",
    by: "local",
    expiresAtMs: 5_000 + 90 * 86_400_000,
  });
  const listed = await member.guacamole(["token", "list"]);
  expect(listed.out).toMatch(/^ann +operator /m);
  expect(listed.out).not.toContain("s".repeat(32));
  const again = await member.guacamole(["token", "create", "ann", "--scope", "viewer", "-o", "json"]);
  expect([again.code, JSON.parse(again.err).code]).toEqual([3, "token-name-taken"]);
  const revoked = await member.guacamole(["token", "revoke", "ann"]);
  expect([revoked.code, /^ann/m.test(revoked.out)]).toEqual([0, false]);
  const gone = await member.guacamole(["token", "revoke", "ann"]);
  expect([gone.code, gone.err.includes(wording("no-token-has-this-name"))]).toEqual([3, true]);
});

test("the scope is required, and a duration must be valid", async () => {
  expect((await member.guacamole(["token", "create", "ann"])).code).toBe(2);
  const argv = ["token", "create", "ann", "--scope", "viewer", "--expires", "soon"];
  expect((await member.guacamole(argv)).err).toContain(wording("duration-looks-like-m-h-m-h"));
});

test("revoking a token names what stems from it, and its break-glass access keeps the name", async () => {
  const token = (name: string, by: string, expiresAtMs = 9_000) =>
    ({
      id: `id-${name}`,
      name,
      by,
      scope: "admin",
      secretHash: hashSecret(SECRET),
      createdAtMs: 0,
      expiresAtMs,
    }) as const;
  const tokens = [
    token("ann", "local"),
    token("spare", "id-ann"),
    token("lapsed", "id-ann", 1),
    token("nested", "id-spare"),
    token("bob", "local"),
  ];
  member.fake.state = stateOf({ tokens });
  const body = { reason: "the disk is full", address: "10.0.0.9" };
  const granted = await checkedApi(member.fake.ports).handle(
    new Request("http://localhost/v1/access/break-glass", {
      method: "POST",
      headers: { authorization: `Bearer gcm_id-ann_${SECRET}`, "content-type": "application/json" },
      body: JSON.stringify(body),
    }),
    "network",
  );
  const { id } = (await granted.json()) as { id: string };
  const notice = "An unused join token has ended too. 'guacamole member add' creates another.\n";
  expect(await member.guacamole(["token", "revoke", "bob"])).toMatchObject({ code: 0, err: notice });
  const { code, err } = await member.guacamole(["token", "revoke", "ann"]);
  expect(code).toBe(0);
  expect(err).toContain(": spare, nested.");
  expect(err).toContain(id);
  expect((await member.guacamole(["break-glass", "list"])).out).toMatch(/ ann /);
});

test("'events --follow' fails when its token is revoked, and says how to continue", async () => {
  const api = checkedApi(member.fake.ports);
  // A Unix socket needs no token, so this one passes its requests on as those of a remote viewer.
  const handle: Api["handle"] = ({ url, headers }) =>
    api.handle(new Request(url, { headers: [...headers, ["authorization", `Bearer ${VIEWER}`]] }), "network");
  const unixPath = `${member.socketPath}.remote`;
  const listener = await listenApi({ ...api, handle }, { tcp: null, unixPath });
  if (!listener.ok) throw new Error(listener.error);
  try {
    const following = member.guacamole(["events", "--follow", "--after", "7", "--socket", unixPath]);
    while (member.fake.listenerCount() === 0) await Bun.sleep(1);
    await member.guacamole(["token", "revoke", "viewer-1"]);
    member.fake.changed();
    const { code, err } = await following;
    expect(code).toBe(3);
    expect(err).toContain("--after 7");
  } finally {
    await listener.value.stop();
  }
});
