/** The question before a restore of the cluster, and the times that `--to` reads. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { toInstant, toLocalTime } from "../../../../src/api/http/instant.ts";
import { err, ok } from "../../../../src/base/result.ts";
import type { CliPorts } from "../../../../src/cli/client/ports.ts";
import type { RestoreRequest } from "../../../../src/cluster/backup/restore.ts";
import { SHORT_SPEC } from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";
import { applyCommands, PRIMARY, pollingClock, reignOf, stateOf } from "../../api/fixture.ts";
import { type FakeMember, startFakeMember } from "../fake-member.ts";

const TARGET_MS = Date.parse("2027-01-31T14:03:00Z");
const clock = { ...pollingClock(), wallMs: () => TARGET_MS + 90 * 60_000 };
const BEGIN = ["restore", "begin", "--from", "/backup", "--member", "m2", "--to"];
const TARGET = wording(
  "target-in-both-zones",
  "2027-01-31 14:03:00 UTC",
  "2027-01-31 09:03:00 -05:00",
  "1h30m",
);
const ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;

let member: FakeMember;
let begun: RestoreRequest | undefined;
/** The questions to the person and the requests that change the host, in their order. */
let steps: string[];

beforeEach(async () => {
  process.env["TZ"] = "America/New_York";
  member = await startFakeMember();
  const { fake } = member;
  Object.assign(fake.ports.clock, { wallMs: clock.wallMs });
  fake.state = stateOf({
    spec: { ...SHORT_SPEC, postgres: { parameters: { cluster: { restore_command: "fetch %f %p" } } } },
    reign: reignOf({ lineage: { timeline: PRIMARY.timeline, ancestors: [] } }),
  });
  applyCommands(fake);
  [begun, steps] = [undefined, []];
  fake.hosts.restore = (_id, question) => {
    if (question.kind !== "describe-restore") steps.push(question.kind);
    if (question.kind === "begin-restore") begun = question.restore;
    // The command ends with this refusal, because no fake member becomes primary.
    if (question.kind !== "describe-restore" && question.kind !== "begin-restore")
      return err("the host goes no further");
    if (begun === undefined) return ok(null);
    const { target, operationId = "" } = begun;
    return ok({
      phase: "ready",
      target,
      operationId,
      reached: "",
      position: null,
      problem: null,
      keptIn: null,
    });
  };
});

afterEach(async () => {
  process.env["TZ"] = ZONE;
  await member.close();
});

function typing(answer: string): Partial<CliPorts> {
  const terminal = { isInteractive: true, hasColors: false, widthMax: () => null, out() {}, err() {} };
  return { clock, terminal, readLine: async (question) => (steps.push(question) > 0 ? answer : null) };
}

test("a terminal asks before the copy, with the target in both zones and how far back it is", async () => {
  expect((await member.guacamole([...BEGIN, "2027-01-31 14:03"], typing(""))).code).toBe(3);
  expect(steps).toEqual([expect.stringContaining(TARGET)]);
});

test("--only-recover asks nothing, and the adoption then asks with the target", async () => {
  expect((await member.guacamole([...BEGIN, "2027-01-31 14:03", "--only-recover"], typing(""))).code).toBe(0);
  expect((await member.guacamole(["restore", "adopt", "m2"], typing("no"))).code).toBe(3);
  expect(steps).toEqual(["begin-restore", expect.stringContaining(TARGET)]);
});

test("a yes begins the copy, and is the only question", async () => {
  await member.guacamole([...BEGIN, "2027-01-31 14:03"], typing("y"));
  expect(steps).toEqual([expect.stringContaining(TARGET), "begin-restore", "adopt-restored"]);
});

test("a script is told the target, and goes on", async () => {
  const { err } = await member.guacamole([...BEGIN, "2027-01-31 14:03"], { clock });
  expect(err).toContain(TARGET);
  expect(steps).toEqual(["begin-restore", "adopt-restored"]);
});

test("a target that is no time gets no question, and a script gets only the problem", async () => {
  const script = await member.guacamole([...BEGIN, "yesterday", "--output", "json"]);
  expect(JSON.parse(script.err)).toMatchObject({ status: 422 });
  expect((await member.guacamole([...BEGIN, "yesterday"], typing("y"))).code).toBe(script.code);
  expect(steps).toEqual([]);
});

test.each([
  toInstant(TARGET_MS),
  ...["UTC", "America/St_Johns", "Asia/Kathmandu", "Pacific/Kiritimati"].map((zone) =>
    toLocalTime(TARGET_MS, zone),
  ),
  `Sun ${toLocalTime(TARGET_MS, "Europe/Berlin")}`,
  "2027-01-31T14:03:00Z",
  "2027-01-31 14:03:00 UTC",
  "2027-01-31 14:03 UTC",
  "2027-01-31 14:03:00.000+00:00",
  "2027-01-31 14:03:00.000123+00",
])("the time %s can be pasted into --to as it is shown", async (shown) => {
  expect((await member.guacamole([...BEGIN, shown, "--only-recover"])).code).toBe(0);
  expect(begun).toMatchObject({ atMs: TARGET_MS, target: { value: shown.replace("Sun ", "") } });
});

test("a target without a zone is shown with one", async () => {
  const { out } = await member.guacamole([...BEGIN, "2027-01-31 14:03", "--only-recover"]);
  expect(out).toContain("2027-01-31 14:03+00:00");
});

test("a script finds no temporary copy in the result of its restore", async () => {
  member.fake.hosts["look-back"] = () =>
    ok({ operationId: "copy", phase: "failed", message: "", target: "latest" });
  const { out } = await member.guacamole([
    ...BEGIN,
    "2027-01-31 14:03",
    "--only-recover",
    "--output",
    "json",
  ]);
  expect(new Set(JSON.parse(out).map(({ phase }: { phase: string }) => phase))).toEqual(new Set(["ready"]));
});
