import { afterAll, beforeAll, expect, test } from "bun:test";
import { scramVerifier } from "../../../../src/base/scram.ts";
import type { HostFinding } from "../../../../src/cli/members/host-finding.ts";
import { verbatim, wording } from "../../../support/wording/wording.ts";
import { stateOf } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

let member: FakeMember;
beforeAll(async () => {
  member = await startFakeMember();
});
afterAll(() => member.close());

const GOOD: HostFinding = {
  subject: "clock",
  state: "good",
  detail: "synchronized by a time service",
  hint: null,
};
const DOUBTFUL: HostFinding = {
  subject: "disk",
  state: "doubtful",
  detail: "/data: 1 MB free",
  hint: "Mind: room.",
};
const WRONG: HostFinding = { subject: "ports", state: "wrong", detail: "8008 is taken", hint: null };

/** On a host where no member runs. */
const doctor = (findings: readonly HostFinding[], ...argv: readonly string[]) =>
  member.guacamole(["doctor", ...argv], {
    examineHost: async () => findings,
    env: { GUACAMOLE_SOCKET: `${member.socketPath}.none` },
  });

test("lists what is good and what to check, and says that the host is suitable", async () => {
  expect(await doctor([GOOD, DOUBTFUL])).toEqual({
    code: 0,
    out: [
      verbatim("ok     clock  synchronized by a time service"),
      "!      disk   /data: 1 MB free",
      "              Mind: room.",
      "",
      wording("member-can-run"),
      "",
    ].join("\n"),
    err: "",
  });
});

test("exits with 5 if something is wrong", async () => {
  const { code, out, err } = await doctor([GOOD, WRONG]);
  expect(code).toBe(5);
  expect(out).toEndWith("WRONG  ports  8008 is taken\n");
  expect(err).toBe(`guacamole: ${wording("of-checks-failed", "1", "2")}\n`);
});

test("prints everything for programs", async () => {
  const { out } = await doctor([DOUBTFUL, WRONG], "--output", "json");
  expect(JSON.parse(out)).toEqual([DOUBTFUL, WRONG]);
});

test("names each role whose password is a placeholder, also on a later page", async () => {
  const guessable = { since: 1, password: await scramVerifier("none", new Uint8Array(16)) };
  const fillers = Object.fromEntries(Array.from({ length: 250 }, (_, at) => [`filler${at}`, { since: 1 }]));
  const state = stateOf();
  const declared = { revision: 1, roles: { app: guessable, ...fillers, reports: guessable } };
  member.fake.state = { ...state, spec: { ...state.spec, declared } };
  const { code, out } = await member.guacamole(["doctor", "--output", "json"]);
  const found = (JSON.parse(out) as HostFinding[]).filter((each) => each.code === "placeholder-password");
  expect([code, ...found.map(({ command }) => command)]).toEqual([
    0,
    "guacamole role password app",
    "guacamole role password reports",
  ]);
});
