import { expect, test } from "bun:test";
import { PoolerRoleLoop, type PoolerRoleLoopOptions } from "../../../../src/agent/pooler/pooler-role-loop.ts";
import { stateOf } from "../../api/fixture.ts";

test("records the admissions again as soon as declared roles have come into effect", () => {
  const members = stateOf().members.map((member) => ({ ...member, hasPooler: true as const }));
  const keyAt = (declaredInForce: number) => {
    const consensus = { state: stateOf({ members, declaredInForce }) };
    return new PoolerRoleLoop({ consensus } as unknown as PoolerRoleLoopOptions).wakeKey();
  };
  expect(keyAt(2)).toBe(keyAt(2));
  expect(keyAt(3)).not.toBe(keyAt(2));
});
