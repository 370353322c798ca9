import { expect, test } from "bun:test";
import { err, ok } from "../../../src/base/result.ts";
import { BEFORE_SWITCHOVER, LIST_DIVERGED_WAL } from "../../../src/cluster/failover/calls.ts";
import { HOST_CALLS } from "../../../src/cluster/host-calls.ts";
import { answerHostCall, type CallContext, createHostCaller } from "../../../src/main/member-calls.ts";
import { ownMember } from "../../support/own-member.ts";
import { verbatim, wording } from "../../support/wording/wording.ts";
import { M1, M2, stateOf } from "../api/fixture.ts";

const witness: CallContext = {
  ...ownMember({
    state: stateOf(),
    call: (_to, method, request) => answerHostCall(witness, method, request),
  }),
  config: { name: "m1", postgres: null },
  supervisor: null,
  local: null,
  catalogLoop: null,
  hotList: null,
  notifier: null,
  pooler: null,
  hooks: null,
  retention: null,
  trials: null,
  roomWatch: { disks: [], status: {} },
  supportFile: async (name) => ({ name, state: "none", text: "", note: null }),
};
const ask = createHostCaller(witness);

test("no two calls have the same method", () => {
  expect(new Set(HOST_CALLS.map(({ method }) => method)).size).toBe(HOST_CALLS.length);
});

test.each([
  ["list-forks", null, { forks: [] }],
  ["backups", { isNew: false }, { backups: null }],
  ["restore", { kind: "describe-restore" }, { restore: null }],
  ["before-switchover", { to: "m2" }, { why: null }],
  ["try-access", { lines: {} }, { trial: { kind: "untried", why: wording("there-is-no-postgresql") } }],
])("the answer to %s has the form that released members read", async (method, request, answer) => {
  expect(await answerHostCall(witness, method, request)).toEqual(answer);
});

test("an unknown method is refused", async () => {
  // Members of other releases recognize an unknown method by these words.
  await expect(answerHostCall(witness, "dance", null)).rejects.toThrow(verbatim("no member answers 'dance'"));
});

test.each([M1, M2])("a call to %s has its request checked, and its answer unwrapped", async (id) => {
  expect(await ask(id, LIST_DIVERGED_WAL, null)).toEqual(ok([]));
  expect(await ask(id, BEFORE_SWITCHOVER, { to: "$(x)" })).toEqual(err(wording("switchover-goes-to-member")));
});
