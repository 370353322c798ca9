/** `adopt` waits for a server with many databases, and shows how far the reading is. */
import { expect, test } from "bun:test";
import { err, ok } from "../../../../src/base/result.ts";
import { startFakeMember } from "../fake-member.ts";

test("adopt repeats its request until the reading has a result, and no longer", async () => {
  const member = await startFakeMember();
  const answers = [
    { server: err("1 of 9"), isStillReading: true },
    { server: err("5 of 9"), isStillReading: true },
    { server: err("the result") },
  ];
  Object.assign(member.fake.hosts, { "describe-host": () => ok(answers.shift()) });
  const ran = await member.guacamole(["adopt", "m1", "--dry-run"]).finally(() => member.close());
  expect(ran.err).toMatch(/1 of 9.*\n.*5 of 9.*\n.*the result/);
  expect(answers).toEqual([]);
});
