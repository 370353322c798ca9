/** A link through a major upgrade: who keeps which data, and for how long. */
import { describe, expect, test } from "bun:test";
import { describeDisabledProtection } from "../../../../src/api/backup/describe-protections.ts";
import { defined } from "../../../../src/base/assert.ts";
import {
  archiveDirectoryOf,
  directoryArchiveCommands,
} from "../../../../src/cluster/backup/archive-setting.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import { formerArchiveRiskOf } from "../../../../src/cluster/major-upgrade/former-archives.ts";
import type { PostgresStatus } from "../../../../src/cluster/observation.ts";
import { parametersOf } from "../../../../src/cluster/parameters/parameters.ts";
import {
  differingSiteDataOf,
  standbySiteRollbackWindowOf,
  upgradedSiteRollbackWindowOf,
} from "../../../../src/cluster/site/site-major.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { decideCluster } from "../../../../src/decision/decide-cluster.ts";
import { decideMember } from "../../../../src/decision/decide-member.ts";
import { decideRollbackWindow } from "../../../../src/decision/major-upgrade/decide-rollback-window.ts";
import { SeededRandom } from "../../../support/seeded-random.ts";
import {
  appointment,
  BEGIN_HANDOVER,
  changed,
  history,
  refusalOf,
  sourcePrimary,
} from "../../../support/site/site-situation.ts";
import {
  advance,
  FIRST,
  NEW_SYSTEM,
  releasedSecond,
  reportFrom,
  SECOND,
  upgradeSteps,
} from "../../../support/site/upgraded-sites.ts";
import {
  clusterView,
  epoch,
  id,
  lsn,
  memberView,
  NOW_MS,
  observation,
  pledgedStandby,
  primary,
  promises,
  type Seen,
  SYSTEM,
  timeline,
} from "../../../support/situation.ts";
import { wording } from "../../../support/wording/wording.ts";

const FINISH: Change = { kind: "end-way-back", why: "all is well" };
const UPGRADED = changed(FIRST, ...upgradeSteps(60_000));
const NEW_PRIMARY = sourcePrimary({ ...history([200], "new"), systemIdentifier: NEW_SYSTEM, lsn: lsn(300) });
const OLD: Seen = { postgres: pledgedStandby(), promises: { timelines: [] } };
const COPY = { kind: "stopped", systemIdentifier: NEW_SYSTEM, isClean: false } as PostgresStatus;

const looking = ({ following }: ClusterState, seen: Seen, found = NEW_PRIMARY): Seen => ({
  ...seen,
  more: { source: { epoch: following?.epoch ?? epoch(0), primary: found, hosts: [], lookedAtMs: 0 } },
});
const decide = (state: ClusterState, m1 = looking(state, OLD), m2 = OLD) =>
  decideCluster(clusterView(state, { m1, m2, m3: OLD }));

function decided(state: ClusterState, m1?: Seen, m2?: Seen): ClusterState {
  const decision = decide(state, m1, m2);
  return decision.kind === "propose" ? changed(state, decision.change) : state;
}

function planOf(state: ClusterState, name: string, m2 = OLD) {
  const observations = new Map([
    [id("m1"), observation("m1", looking(state, OLD))],
    [id("m2"), observation("m2", m2)],
  ]);
  const own = { postgres: OLD.postgres, promises: promises({ timelines: [], pledgedEpoch: epoch(1) }) };
  return decideMember(memberView({ state, selfId: id(name), observations, primary: null, ...own }));
}

const promoted = (state: ClusterState): Change => ({
  kind: "begin-promotion",
  operationId: "op-promote",
  epoch: state.following?.epoch ?? epoch(0),
  position: { epoch: epoch(1), timeline: timeline(2), lsn: lsn(100) },
  loss: "all since the upgrade",
});

describe("during the way back", () => {
  const kept = changed(SECOND, reportFrom(UPGRADED));

  test("the second site copies nothing, and is handed nothing", () => {
    expect(decide(kept).reason).toBe("site-way-back");
    for (const name of ["m1", "m2"])
      expect(planOf(kept, name).actions.map(({ kind }) => kind)).not.toContain("clone");
    expect(refusalOf(kept, { kind: "change-source", source: null, isAnew: true })).not.toBeNull();
    expect(refusalOf(UPGRADED, BEGIN_HANDOVER)).toBe("site-linked");
  });

  test("it ends there with the time, and not because this site needs its standby", () => {
    const serving = changed(UPGRADED, appointment(2));
    const at = (state: ClusterState, nowWallMs: number) => {
      const decision = decideRollbackWindow(
        clusterView(state, { m2: { postgres: primary(1, []) } }, { nowWallMs }),
      );
      return decision?.kind === "propose" ? changed(state, decision.change) : state;
    };
    const needed = at(serving, NOW_MS + 1);
    expect([needed.wayBack, upgradedSiteRollbackWindowOf(needed)?.untilMs]).toEqual([null, NOW_MS + 60_000]);
    expect(at(needed, NOW_MS + 2)).toBe(needed);
    expect(upgradedSiteRollbackWindowOf(at(needed, NOW_MS + 60_000))).toBeNull();
  });

  test("a rollback has it follow the old major again", () => {
    const back: Change = { kind: "begin-rollback", operationId: "op-back" };
    const first = changed(UPGRADED, appointment(2), back, advance({ to: "commit" }, "op-back"));
    const second = changed(kept, reportFrom(first));
    expect([
      differingSiteDataOf(first),
      differingSiteDataOf(second),
      upgradedSiteRollbackWindowOf(first),
    ]).toEqual([null, null, null]);
    const again = looking(second, OLD, sourcePrimary(history([50, 100], "three")));
    expect(decide(second, again)).toMatchObject({ change: { kind: "record-source" } });
  });

  test("its promotion stops the upgraded site, which keeps its data", () => {
    const first = changed(UPGRADED, reportFrom(changed(kept, promoted(kept))));
    expect(first).toMatchObject({ reign: null, upgrade: null, wayBack: null, systemIdentifier: NEW_SYSTEM });
    expect(first.operations.filter(({ status }) => status === "running")).toEqual([]);
    const halted = decided(first, looking(first, OLD, sourcePrimary()));
    expect(halted.following?.halt).toContain(wording("is-only-here"));
    expect(decide(halted, looking(halted, OLD, sourcePrimary())).kind).toBe("hold");
  });
});

describe("afterwards", () => {
  const begun = decided(releasedSecond());

  test("only the head copies, and the site can still be promoted with its old data", () => {
    expect(planOf(begun, "m1").actions).toMatchObject([{ kind: "clone", source: { host: "s1" } }]);
    expect(planOf(begun, "m2").actions).toEqual([]);
    const copying = looking(begun, {
      ...OLD,
      postgres: { ...COPY, systemIdentifier: SYSTEM } as PostgresStatus,
    });
    expect(decide(begun, copying)).toMatchObject({ kind: "hold", reason: "major-copying" });
    expect(changed(begun, promoted(begun)).systemIdentifier).toBe(SYSTEM);
  });

  test("the site changes to a whole copy, also without the source", () => {
    const renewed = decided(begun, { postgres: COPY });
    expect(renewed).toMatchObject({ systemIdentifier: NEW_SYSTEM, formerSystems: [SYSTEM] });
    expect(renewed.members.map(({ data }) => data)).toEqual(["none", "replace", "replace"]);
    expect(differingSiteDataOf(changed(UPGRADED, FINISH, reportFrom(renewed)))).toBeNull();
  });

  test.each([
    [directoryArchiveCommands("/wal"), "/wal/major-18", expect.any(String)],
    [{ archive_command: "cp %p /wal/%f" }, null, undefined],
    [
      { archive_command: "pgbackrest --stanza=w archive-push %p" },
      null,
      "pgbackrest --stanza=w archive-push %p",
    ],
    [{ archive_command: "/bin/true" }, null, "/bin/true"],
  ])("no archive gets WAL of two majors under one name: %j", (cluster, directory, command) => {
    const state = { ...begun, spec: { ...begun.spec, postgres: { parameters: { cluster } } } };
    const { spec } = decided(state, { postgres: COPY });
    expect(archiveDirectoryOf(spec)).toBe(directory);
    expect(spec.postgres?.parameters?.cluster?.["archive_command"]).toEqual(command);
  });

  test("nor through a library, or the command of a role or a member", () => {
    const own = { archive_command: "cp %p /wal/%f" };
    const cluster = { archive_mode: "on", archive_library: "basic_archive", work_mem: "8MB" };
    const parameters = { cluster, primary: own, members: { [id("m2")]: own } };
    const state = { ...begun, spec: { ...begun.spec, postgres: { parameters } } };
    const after = decided(state, { postgres: COPY });
    expect(after.spec.postgres?.parameters).toEqual({ cluster: { archive_mode: "off", work_mem: "8MB" } });
    expect(formerArchiveRiskOf(after, cluster, true)).toStartWith("archive_library: ");
    expect(formerArchiveRiskOf(after, { archive_library: "basic_archive.so" }, true)).toBeNull();
  });

  const OWN = { archive_command: "cp %p /wal/%f" };
  test.each([
    { cluster: { archive_mode: "on", archive_command: "", archive_library: "basic_archive" } },
    { cluster: { archive_mode: "on", ...OWN }, standby: { archive_command: "/bin/true" } },
    { primary: { archive_mode: "on", ...OWN } },
    { cluster: OWN },
  ])("no primary keeps its WAL for a command that is gone: %j", (parameters) => {
    const before = { ...begun, spec: { ...begun.spec, postgres: { parameters } } };
    const state = decided(before, { postgres: COPY });
    const values = parametersOf(state.spec.postgres?.parameters, id("m1"), "primary");
    expect(values?.["archive_mode"]).toBe("off");
    expect(describeDisabledProtection(before, "archive", "").hint).toContain(wording("spec-rollback"));
    expect(describeDisabledProtection(state, "archive", "").hint).toContain(
      wording("no-wal-of-another-major"),
    );
  });

  test("the last member with the old data does not give it up to make room", () => {
    const postgres = { ...COPY, systemIdentifier: SYSTEM } as PostgresStatus;
    const bare: Seen = { postgres, more: { awaitsClone: true } };
    expect(planOf(begun, "m1").actions).toMatchObject([{ mayRemoveFirst: true }]);
    const [clone] = planOf(begun, "m1", bare).actions;
    expect([clone?.kind, clone && "mayRemoveFirst" in clone]).toEqual(["clone", false]);
    const decision = decideCluster(clusterView(begun, { m1: looking(begun, OLD), m2: bare }));
    expect(decision).toMatchObject({ change: { kind: "move-head", memberId: id("m2") } });
  });

  test("after a restart of the site nothing is copied until the head knows the end of its WAL", () => {
    const state = releasedSecond();
    const replaying = {
      ...OLD,
      postgres: pledgedStandby(40, { timeline: timeline(1), isReplayingOwnWal: true }),
    };
    expect(decided(state, looking(state, replaying)).following?.renewal).toBeUndefined();
    const starting = looking(state, { postgres: { kind: "starting", detail: "" } });
    expect(decideCluster(clusterView(state, { m2: starting }))).not.toMatchObject({
      change: { kind: "begin-renewal" },
    });
    const lagging = { ...OLD, postgres: pledgedStandby(70, { timeline: timeline(1), replayedLsn: lsn(40) }) };
    expect(decided(state, looking(state, lagging)).following?.halt).toContain(wording("may-have-commits"));
  });

  test("WAL that did not go into the upgrade waits for a person", () => {
    const ahead = { ...OLD, postgres: pledgedStandby(70, { timeline: timeline(1) }) };
    expect(decided(releasedSecond(), undefined, ahead).following?.halt).toContain(
      wording("may-have-commits"),
    );
    const following = { ...defined(SECOND.following, "it follows"), history: history([60], "other") };
    expect(decided(releasedSecond({ ...SECOND, following })).following?.halt).toContain(
      wording("may-have-commits"),
    );
  });
});

test("however reports are delayed, no site's data goes during a way back or after a promotion", () => {
  const ends = new Set<string>();
  for (let seed = 1; seed <= 150; seed++) {
    const random = new SeededRandom(seed);
    let [first, second] = [FIRST, SECOND];
    const said: [Change[], Change[]] = [[], []];
    const back: Change[] = [
      { kind: "begin-rollback", operationId: "op-back" },
      advance({ to: "commit" }, "op-back"),
    ];
    const steps: Change[] = [
      ...upgradeSteps(60_000),
      appointment(2),
      ...(random.chance(30) ? back : []),
      FINISH,
    ];
    const attempt = (state: ClusterState, change?: Change) =>
      change === undefined || refusalOf(state, change) !== null ? state : changed(state, change);
    const lead = (state: ClusterState, { systemIdentifier }: ClusterState) => {
      const { renewal } = state.following ?? {};
      const copy = { ...COPY, systemIdentifier: renewal?.systemIdentifier } as PostgresStatus;
      const head = renewal === undefined ? OLD : { postgres: copy };
      const found = systemIdentifier === SYSTEM ? sourcePrimary() : NEW_PRIMARY;
      return state.following?.ending === null ? decided(state, looking(state, head, found)) : state;
    };
    let isFinished = false;
    for (let turn = 0; turn < 60; turn++) {
      said[0].push(reportFrom(first));
      said[1].push(reportFrom(second));
      if (random.chance(30)) {
        if (steps[0] === FINISH && refusalOf(first, FINISH) === null) isFinished = true;
        first = attempt(first, steps.shift());
      }
      if (random.chance(30)) second = attempt(second, random.pick(said[0]));
      if (random.chance(30)) first = attempt(first, random.pick(said[1]));
      if (random.chance(1)) second = attempt(second, promoted(second));
      const [own, wasPromoted] = [first.systemIdentifier, second.following?.ending != null];
      const theirs = second.systemIdentifier;
      if (random.chance(50)) [first, second] = [lead(first, second), lead(second, first)];
      expect(first.systemIdentifier, `seed ${seed}`).toBe(own);
      if (!isFinished || wasPromoted) expect(second.systemIdentifier, `seed ${seed}`).toBe(theirs);
    }
    for (let turn = 0; turn < 4; turn++) {
      [first, second] = [changed(first, reportFrom(second)), changed(second, reportFrom(first))];
      [first, second] = [lead(first, second), lead(second, first)];
    }
    const isSame = first.systemIdentifier === second.systemIdentifier;
    const isPromoted = second.following?.ending != null;
    expect(first.reign === null, `seed ${seed}`).toBe(isPromoted);
    if (!isSame)
      expect(
        isPromoted ? first.following?.halt : standbySiteRollbackWindowOf(second),
        `seed ${seed}`,
      ).toBeTruthy();
    ends.add(`${isPromoted} ${first.systemIdentifier} ${second.systemIdentifier}`);
  }
  expect(ends.size).toBeGreaterThanOrEqual(5);
});
