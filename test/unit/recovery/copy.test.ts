import { expect, test } from "bun:test";
import type { ClusterState } from "../../../src/cluster/state.ts";
import { copiedState } from "../../../src/recovery/copied-state.ts";
import { chooseCopyName, whyStanzaIsNotFree } from "../../../src/recovery/plan-copy.ts";
import { clusterState } from "../../support/situation.ts";

test("a copy inherits the rules and parameters, and no secret, not even of a field that is unknown today", () => {
  const formed = { ...clusterState(), name: "staging", tokens: [] };
  const access = { revision: 1, hba: [] };
  const cluster = { work_mem: "7MB", archive_command: "push SECRET", restore_command: "get SECRET" };
  const shop = { since: 1, subscriptions: { feed: { password: "SECRET" } } };
  const secretFields = [
    "authority",
    "authorityChange",
    "tokens",
    "joinTokens",
    "link",
    "breakGlass",
    "specHistory",
  ];
  const original = {
    ...clusterState(),
    ...Object.fromEntries([...secretFields, "ownStorage", "later"].map((field) => [field, "SECRET"])),
    requiresTls: true,
    spec: {
      ...formed.spec,
      ...{ identity: "SECRET", backups: "SECRET", later: "SECRET" },
      access,
      postgres: { parameters: { cluster } },
      declared: { revision: 1, databases: { shop } },
    },
  } as unknown as ClusterState;
  const copy = copiedState(original, formed);
  expect(JSON.stringify(copy)).not.toContain("SECRET");
  expect(copy).toMatchObject({
    name: "staging",
    authority: formed.authority,
    requiresTls: true,
    spec: { access, postgres: { parameters: { cluster: { work_mem: "7MB", archive_mode: "off" } } } },
  });
});

test.each([
  ["orders", undefined, undefined, "orders-copy"],
  ["x".repeat(63), undefined, undefined, `${"x".repeat(58)}-copy`],
  ["orders", "staging", undefined, "staging"],
  ["orders", undefined, "staging", "staging"],
  ["orders", "orders", undefined, null],
  ["orders", "staging", "orders", null],
  ["orders", "staging", "test", null],
])(
  "a copy of %s, with the name %p on a host for %p, is called %p",
  (original, requested, configured, name) => {
    const chosen = chooseCopyName(original, requested, configured);
    expect(chosen.ok ? chosen.value : null).toBe(name);
  },
);

test("a stanza is free only if every repository is known to lack it", () => {
  const lacking = { key: 1, system: null };
  expect(whyStanzaIsNotFree("staging", [lacking])).toBeNull();
  expect(whyStanzaIsNotFree("staging", [lacking, { key: 2, system: "7" }])).toContain("2");
  expect(whyStanzaIsNotFree("staging", [lacking, { key: 2, system: null, problem: "timeout" }])).toContain(
    "timeout",
  );
});
