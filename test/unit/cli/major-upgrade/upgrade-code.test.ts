/** Whoever orders an upgrade hears of the code that it may run as the superuser, before anything is sent. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { err, ok } from "../../../../src/base/result.ts";
import { EXIT } from "../../../../src/cli/client/exit-code.ts";
import { wording } from "../../../support/wording/wording.ts";
import { applyCommands, M1, M2, M3, observed, PRIMARY, STANDBY, statusOf } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

const NOTE = wording("as-superuser-and-roles", "app, etl");
const QUESTION = wording("let-it-run-that-code");
let member: FakeMember;

beforeEach(async () => {
  member = await startFakeMember();
  const { fake } = member;
  applyCommands(fake);
  fake.local = statusOf(M1, PRIMARY, { postgresMajor: 16 });
  fake.observations = new Map([M2, M3].map((id) => [id, observed(statusOf(id, STANDBY))]));
  fake.hosts["code-authors"] = () => ok(["app", "etl"]);
});
afterEach(() => member.close());

/** @param typed the answer on a terminal. Absent: a script runs it. */
async function upgrade(options: readonly string[], typed?: string | null) {
  let before = "";
  const show = (text: string) => {
    if (member.fake.state?.upgrade === undefined) before += text;
  };
  const { code } = await member.guacamole(["postgres", "upgrade", "--to", "18", "--no-wait", ...options], {
    terminal: {
      isInteractive: typed !== undefined,
      hasColors: false,
      widthMax: () => null,
      out: show,
      err: show,
    },
    readLine: async (question) => {
      show(question);
      return typed ?? null;
    },
  });
  return { code, before, isBegun: member.fake.state?.upgrade !== undefined };
}

test.each([[[]], [["--rehearse"]], [["--dry-run"]]])(
  "a script with %j is told first, and goes on",
  async (options) => {
    const { before, ...end } = await upgrade(options);
    expect(before).toContain(NOTE);
    expect(before).not.toContain(QUESTION);
    expect(end).toEqual({ code: EXIT.ok, isBegun: true });
  },
);

test.each([[[]], [["--rehearse"]]])("on a terminal %j begins only after a yes", async (options) => {
  for (const typed of ["", "n", null]) {
    const { before, ...end } = await upgrade(options, typed);
    expect(before).toContain(NOTE);
    expect(before).toEndWith(`${wording("warn-of-code-nothing-was-changed")}\n`);
    expect(end).toEqual({ code: EXIT.refused, isBegun: false });
  }
  expect(await upgrade(options, "y")).toMatchObject({ code: EXIT.ok, isBegun: true });
});

test.each(["--yes", "--dry-run"])("on a terminal %s is told, and not asked", async (option) => {
  const { before, isBegun } = await upgrade([option], "n");
  expect([before.includes(NOTE), before.includes(QUESTION), isBegun]).toEqual([true, false, true]);
});

test("without such code nothing is said of it", async () => {
  member.fake.hosts["code-authors"] = () => ok([]);
  const { before, isBegun } = await upgrade(["--rehearse"], "n");
  expect([before.includes("superuser"), isBegun]).toEqual([false, true]);
});

test("a primary that does not answer is no proof that there is none", async () => {
  member.fake.hosts["code-authors"] = () => err("no member answers 'code-authors'");
  const { before, isBegun } = await upgrade(["--rehearse"], "n");
  expect([before.includes(wording("it-is-not-known")), isBegun]).toEqual([true, false]);
});
