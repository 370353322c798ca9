/** The following site has the writing one's roles and rules, and nothing else changes them there. */
import { expect, test } from "bun:test";
import type { Epoch, Generation } from "../../../../src/base/ids.ts";
import type { Lsn } from "../../../../src/base/lsn.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import { COMMAND_BYTES_MAX } from "../../../../src/cluster/command-codec.ts";
import { accessInForce, rulesFor } from "../../../../src/cluster/hba/hba-own.ts";
import type { HbaRule } from "../../../../src/cluster/hba/hba-rule.ts";
import { DECLARATIONS_MAX, type DeclaredChanges } from "../../../../src/cluster/roles/declared.ts";
import { mirrorHashOf, mirrorOf, nextMirrorStep } from "../../../../src/cluster/site/mirror.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { commandOf } from "../../../support/applied-commands.ts";
import {
  after,
  HISTORY,
  LINK_ID,
  linkedStates,
  newlyLinkedStates,
} from "../../../support/site/linked-states.ts";
import { M1 } from "../../api/fixture.ts";

const { first, second } = linkedStates();
const declaring = ({ generation }: ClusterState, changes: DeclaredChanges): Change => ({
  kind: "declare",
  generation,
  changes,
});
const declared = (state: ClusterState, changes: DeclaredChanges) => after(state, declaring(state, changes));
const ruling = ({ generation, spec }: ClusterState, hba: readonly HbaRule[]): Change => ({
  kind: "change-spec",
  generation,
  spec: { ...spec, access: { revision: generation + 1, hba } },
});
const outcomeOf = (state: ClusterState, change: Change) => apply(state, commandOf(change)).outcome;

function mirrored(follower: ClusterState, writer: ClusterState): ClusterState {
  const step = nextMirrorStep(follower, mirrorOf(writer));
  if (step === null) return follower;
  expect(JSON.stringify(step).length).toBeLessThan(COMMAND_BYTES_MAX / 3);
  return mirrored(
    after(follower, { kind: "mirror-site", linkId: LINK_ID, generation: follower.generation, step }),
    writer,
  );
}

test("the largest number of roles arrives in steps, and is replaced by as many others", () => {
  const many = (prefix: string) => ({
    roles: Object.fromEntries(
      Array.from({ length: DECLARATIONS_MAX }, (_, at) => [`${prefix}${at}`, { login: true }]),
    ),
  });
  const [one, other] = [declared(first, many("a")), declared(first, many("b"))];
  const copy = mirrored(second, one);
  expect(mirrorHashOf(copy)).toBe(mirrorHashOf(one));
  expect(mirrorHashOf(copy)).not.toBe(mirrorHashOf(other));
  expect(mirrorHashOf(mirrored(copy, other))).toBe(mirrorHashOf(other));
});

test("a new site rejects all applications until the rules have arrived", () => {
  const sites = newlyLinkedStates();
  expect(accessInForce(sites.second).hba).toMatchObject([
    { type: "host", databases: ["all"], users: ["all"], address: "all", method: "reject" },
  ]);
  for (const writer of [sites.first, { ...sites.first, requiresTls: true as const }])
    expect(accessInForce(mirrored(sites.second, writer))).toEqual(accessInForce(writer));
});

test("each site takes the other's default rules, whichever it was formed with", () => {
  const defaults = [{}, { requiresTls: true }, { requiresTls: "everywhere" }] as const;
  for (const follower of [newlyLinkedStates().second, second])
    for (const own of defaults)
      for (const theirs of defaults) {
        const writer = { ...first, ...theirs };
        const copy = mirrored({ ...follower, ...own }, writer);
        expect(accessInForce(copy).hba).toEqual(accessInForce(writer).hba);
        expect(mirrorHashOf(copy)).toBe(mirrorHashOf(writer));
        expect(nextMirrorStep(writer, mirrorOf(copy))).toBeNull();
      }
});

test("a new site of a new cluster still requires TLS when its rules are reset", () => {
  const requiresTls = "everywhere" as const;
  const writer = { ...first, requiresTls };
  const copy = mirrored({ ...newlyLinkedStates().second, requiresTls }, writer);
  expect(copy.spec.access).toBeUndefined();
  expect(accessInForce(copy)).toEqual(accessInForce(writer));
  const edited = mirrored(copy, after(writer, ruling(writer, [])));
  const { access: _, ...spec } = edited.spec;
  expect(accessInForce({ ...edited, spec })).toEqual(accessInForce(writer));
});

test("default rules with TLS, powerful roles and reported drift are the same, and their removal too", () => {
  const writer = {
    ...declared(first, { drift: "report", roles: { app: {} } }),
    requiresTls: true as const,
    powerfulRoles: { boss: [] },
  };
  const copy = mirrored(second, writer);
  expect(accessInForce(copy)).toEqual(accessInForce(writer));
  expect(copy).toMatchObject({
    powerfulRoles: { boss: [] },
    declaredInForce: copy.generation,
    spec: { declared: { drift: "report" } },
  });
  expect(mirrorOf(mirrored(copy, first))).toEqual(mirrorOf(second));
});

test("a rule for a member lets nobody in on its namesake, one that rejects holds on all, and both come back as they were", () => {
  const rule = (method: string): HbaRule => ({
    type: "host",
    databases: ["all"],
    users: ["all"],
    address: "all",
    method,
    members: ["m2"],
  });
  const writer = after(first, ruling(first, [rule("trust"), rule("reject")]));
  const copy = mirrored(second, writer);
  expect(mirrorHashOf(copy)).toBe(mirrorHashOf(writer));
  for (const name of ["m1", "m2"])
    expect(
      rulesFor(accessInForce(copy), { role: "primary", name }, {}).map((each) => each.rule.method),
    ).toEqual(["reject"]);
  expect(nextMirrorStep(writer, mirrorOf(copy))).toBeNull();
});

test("roles and rules are not changed on a site that follows or hands over, and other settings are", () => {
  const handover = { kind: "begin-handover", operationId: "op", epoch: 3 as Epoch, mark: null } as const;
  for (const state of [second, after(first, handover)]) {
    for (const change of [declaring(state, { roles: { app: {} } }), ruling(state, [])])
      expect(outcomeOf(state, change)).toEqual({ ok: false, code: "site-mirrored" });
    const spec = { ...state.spec, consensus: { votersMax: 3 } };
    expect(outcomeOf(state, { kind: "change-spec", generation: state.generation, spec })).toEqual({
      ok: true,
    });
  }
  expect(outcomeOf(first, { ...handover, generation: 0 as Generation })).toEqual({
    ok: false,
    code: "stale-generation",
  });
  const step = { declares: { roles: { app: {} } } };
  expect(
    outcomeOf(first, { kind: "mirror-site", linkId: LINK_ID, generation: first.generation, step }),
  ).toEqual({ ok: false, code: "not-following" });
});

test("after a promotion with a loss, differences from the declarations are only reported", () => {
  const copy = mirrored(second, declared(first, { roles: { app: { password: "old" } } }));
  const epoch = copy.following?.epoch as Epoch;
  const position = { timeline: HISTORY.timeline, lsn: 4_096 as Lsn };
  const promoted = after(
    copy,
    { kind: "begin-promotion", operationId: "op", epoch, position: { ...position, epoch }, loss: "unknown" },
    {
      kind: "appoint",
      memberId: M1,
      previousEpoch: epoch,
      cohort: { standbyIds: [], k: 0 },
      position,
      timelines: [],
      reason: "site-promoted",
      passedOver: [],
    },
  );
  expect(promoted.spec.declared?.drift).toBe("report");
  expect(promoted.declaredInForce).toBeGreaterThanOrEqual(
    promoted.spec.declared?.roles?.["app"]?.since ?? Number.NaN,
  );
  expect(promoted.restorePause?.epoch).toBe(promoted.reign?.epoch as Epoch);
});

test("a command's drop of a role ends its declaration on the other site, and is not copied there", () => {
  const before = declared(first, { roles: { app: {}, gone: {} } });
  const writer = declared(before, { roles: { gone: { isAbsent: true, isOnce: true } } });
  const copy = mirrored(mirrored(second, before), writer);
  expect(Object.keys(copy.spec.declared?.roles ?? {})).toEqual(["app"]);
  expect(mirrorHashOf(copy)).toBe(mirrorHashOf(writer));
});
