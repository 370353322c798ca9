import { afterEach, beforeEach, expect, test } from "bun:test";
import { wording } from "../../../support/wording/wording.ts";
import { applyCommands } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

const CODE = `#code=gcm_link.m1.${"s".repeat(32)}`;

let member: FakeMember;
beforeEach(async () => {
  member = await startFakeMember();
  applyCommands(member.fake);
});
afterEach(() => member.close());

test("the link is alone on stdout, and a note on stderr", async () => {
  const { code, out, err } = await member.guacamole(["console"]);
  expect([code, out]).toEqual([0, `https://m1.test:8008/console${CODE}\n`]);
  for (const words of [
    wording("once-for-minutes"),
    wording("link-works-once-for-minutes", "operator"),
    wording("cluster-ca"),
  ])
    expect(err).toContain(words);
  expect((await member.guacamole(["console", "--read-only"])).err).toContain(wording("may-only-read"));
});

test.each(["localhost:9000", "[::1]:443"])(
  "--address %s replaces the link's, also in JSON",
  async (address) => {
    const { out, err } = await member.guacamole(["console", "--address", address, "-o", "json"]);
    expect(JSON.parse(out)).toMatchObject({ url: `https://${address}/console${CODE}`, member: "m1" });
    expect(err).toBe("");
  },
);

test.each(["localhost", "https://m1:8008", "m1:99999", "m1:0", "a@m1:8008", "m1:8008/x"])(
  "--address %s is refused before a link is made",
  async (address) => {
    const { code, err } = await member.guacamole(["console", "--address", address]);
    expect([code, member.fake.commands]).toEqual([2, []]);
    expect(err).toContain(wording("like-localhost"));
  },
);

test("--sign-out-all ends all sessions, and takes no option of a link", async () => {
  expect((await member.guacamole(["console", "--sign-out-all", "--read-only"])).code).toBe(2);
  const { code, out } = await member.guacamole(["console", "--sign-out-all"]);
  expect([code, out]).toEqual([0, wording("all-sessions-and-links")]);
  expect(member.fake.state?.signOutAllCount).toBe(1);
});
