/** `restore find`, `open`, `status` and `close`, through the real routes to a host that is played. */

import { afterEach, beforeEach, expect, test } from "bun:test";
import { err, ok } from "../../../../src/base/result.ts";
import type {
  FoundChange,
  SearchOrCopyQuestion,
  SearchOrCopyReport,
} from "../../../../src/cluster/backup/search-or-copy.ts";
import { SHORT_SPEC } from "../../../support/situation.ts";
import {
  ADMIN,
  applyCommands,
  M1,
  M3,
  PRIMARY,
  reignOf,
  request,
  stateOf,
  VIEWER,
} from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

const NOW_MS = Date.parse("2027-01-31T15:00:00Z");
const FIND = ["restore", "find", "--since", "2027-01-31 14:00"];
const OPEN = ["restore", "open", "--to-lsn", "0/5000148", "--from", "/backup"];
const CHANGE: FoundChange = {
  ...{ at: "2027-01-31T14:03:00.000Z", kind: "drop", isUncertain: false, rows: null },
  ...{ database: "a $(shop)", tables: [], relations: [16_400, 16_403], toLsn: "0/5000148" },
};

let member: FakeMember;
let asked: (SearchOrCopyQuestion & { readonly memberId: string })[];

beforeEach(async () => {
  member = await startFakeMember();
  const { fake } = member;
  Object.assign(fake.ports.clock, { wallMs: () => NOW_MS });
  fake.state = stateOf({
    spec: {
      ...SHORT_SPEC,
      postgres: { parameters: { cluster: { restore_command: "KEY=hunter2 fetch %f %p" } } },
    },
    reign: reignOf({ lineage: { timeline: PRIMARY.timeline, ancestors: [] } }),
  });
  applyCommands(fake);
  asked = [];
  const reports = new Map<string, SearchOrCopyReport>();
  fake.hosts["look-back"] = (memberId, question) => {
    if (question.kind !== "describe-look-back") asked.push({ memberId, ...question });
    if (question.kind === "close-look-back") reports.delete(memberId);
    if (question.kind === "begin-look-back") {
      const copy = { phase: "open" as const, target: "lsn 0/5000148", instructions: ["dump private_table"] };
      const changes = [CHANGE, { ...CHANGE, kind: "update" as const }];
      const search = { phase: "succeeded" as const, found: { changes, notes: ["a file is lost"] } };
      reports.set(memberId, {
        operationId: question.operationId,
        message: "",
        ...("copy" in question ? copy : search),
      });
    }
    return ok(reports.get(memberId) ?? null);
  };
});

afterEach(() => member.close());

test("a search runs on the primary's host, and prints a command that a shell reads as it is meant", async () => {
  member.onSleep = () => {
    const state = member.fake.state ?? stateOf();
    member.fake.state = {
      ...state,
      operations: state.operations.map((each) => ({ ...each, status: "succeeded" })),
    };
  };
  const { code, out } = await member.guacamole([
    ...FIND,
    "--min-rows",
    "5",
    "--table",
    "items",
    "--kind",
    "drop",
  ]);
  expect([code, out]).toEqual([0, expect.stringContaining("a file is lost")]);
  expect(out).toMatch(/fewer than 5 rows are not listed.*cannot see dropped columns/s);
  expect(asked).toMatchObject([
    { memberId: M1, search: { sinceMs: NOW_MS - 3_600_000, minRows: 5, table: "items", kind: "drop" } },
  ]);
  const line = /guacamole restore open (.*)/.exec(out)?.[1];
  expect(Bun.spawnSync(["sh", "-c", `printf '%s|' ${line}`]).stdout.toString()).toBe(
    "--to-lsn|0/5000148|--database|a $(shop)|",
  );
  expect(JSON.stringify(member.fake.commands)).not.toContain("hunter2");
});

test("Ctrl-C cancels a search", async () => {
  member.onSleep = () => member.interrupt.abort();
  expect((await member.guacamole(FIND)).code).toBe(5);
  expect(member.fake.state?.operations).toMatchObject([{ kind: "restore-find", phase: "cancelling" }]);
});

test("a copy opens on a standby's host, only an admin reads its names, and closing removes its entry", async () => {
  const opened = await member.guacamole([...OPEN, "--database", "shop", "--table", "items", "--for", "10m"]);
  expect([opened.code, opened.out]).toEqual([0, expect.stringContaining("private_table")]);
  expect(asked).toMatchObject([{ memberId: M3, copy: { database: "shop", table: "items", forMs: 600_000 } }]);
  const listFor = async (token: string) =>
    (await request(member.fake, "GET", "/v1/restore", undefined, {}, token)).text();
  expect(await listFor(ADMIN)).toContain("private_table");
  expect(await listFor(VIEWER)).not.toContain("private_table");
  expect(JSON.parse(await listFor(VIEWER))).toMatchObject([
    { member: "m3", phase: "open", isTemporary: true },
  ]);
  expect((await member.guacamole(["restore", "close", "m3"])).code).toBe(0);
  expect(await listFor(ADMIN)).toBe("[]");
});

test.each([
  [["restore", "find", "--since", "yesterday"]],
  [["restore", "find", "--since", "2027-02-01 00:00"]],
  [[...FIND, "--until", "2027-01-31 13:00"]],
  [[...OPEN, "--table", "items"]],
  [[...OPEN, "--for", "8d"]],
  [["restore", "open", "--database", "shop"]],
])("%j is refused, and reaches no host", async (words) => {
  expect((await member.guacamole(words)).code).toBe(3);
  expect([asked, member.fake.state?.operations]).toEqual([[], []]);
});

test("the refusal of a supervisor is passed on, and ends the operation", async () => {
  const why = "it is busy";
  member.fake.hosts["look-back"] = () => err(why);
  expect(await member.guacamole(OPEN)).toMatchObject({ code: 3, err: expect.stringContaining(why) });
  expect(member.fake.state?.operations).toMatchObject([{ kind: "restore-open", status: "failed" }]);
});
