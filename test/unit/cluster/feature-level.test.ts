import { expect, test } from "bun:test";
import type { Generation, LogIndex } from "../../../src/base/ids.ts";
import type { Change } from "../../../src/cluster/command.ts";
import { FEATURE_LEVEL, isUnderstoodByAll } from "../../../src/cluster/feature-level.ts";
import type { AccessSpec } from "../../../src/cluster/hba/hba-rule.ts";
import type { Scope } from "../../../src/cluster/identity/identity.ts";
import { DEFAULT_SPEC } from "../../../src/cluster/spec/spec.ts";
import { clusterState, id } from "../../support/situation.ts";

const OPTIONS = { encoding: "UTF8", locale: "C" };
const ACCESS: AccessSpec = { revision: 1, hba: [] };
const initialize = (options: Extract<Change, { kind: "initialize" }>["options"]): Change => ({
  kind: "initialize",
  memberId: id("m1"),
  operationId: "op",
  options,
});
const setAccess = (access: AccessSpec): Change => ({
  kind: "change-spec",
  generation: 1 as Generation,
  spec: { ...DEFAULT_SPEC, access },
});

const createToken = (scope: Scope): Change => ({
  kind: "create-token",
  tokenId: "t1",
  secretHash: "",
  scope,
});
const setScope = (scope: Scope): Change => ({
  kind: "change-spec",
  generation: 1 as Generation,
  spec: {
    ...DEFAULT_SPEC,
    identity: {
      providers: [],
      clientCertificates: { authorities: "", scopes: [{ attribute: "cn", value: "ann", scope }] },
    },
  },
});

const understoodAt = (featureLevel: number, change: Change) =>
  isUnderstoodByAll(clusterState({ featureLevel }), change);

test.each<[string, Change]>([
  ["a kind", { kind: "note-log", memberId: id("m1"), index: 1 as LogIndex }],
  ["a field of a kind", initialize({ ...OPTIONS, isExisting: true })],
  ["a value", createToken("dba")],
  ["a value in a list", setScope("dba")],
  ["a field deep inside", setAccess({ ...ACCESS, untrusted: { hba: [0], identMaps: [] } })],
])("%s that release 0.2.0 does not know waits for feature level 5", (_what, change) => {
  expect([4, 5, FEATURE_LEVEL].map((level) => understoodAt(level, change))).toEqual([false, true, true]);
});

test("without such fields the older kinds are understood by all", () => {
  for (const change of [initialize(OPTIONS), setAccess(ACCESS), createToken("admin"), setScope("operator")])
    expect(understoodAt(4, change)).toBe(true);
});
