import { describe, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { refusalText } from "../../../../src/api/http/refusal-sentences.ts";
import { defined } from "../../../../src/base/assert.ts";
import { apply } from "../../../../src/cluster/apply.ts";
import type { Change } from "../../../../src/cluster/command.ts";
import { childSwitchoverId } from "../../../../src/cluster/failover/apply-switchover.ts";
import { findBlockingOperation } from "../../../../src/cluster/history/admit.ts";
import { ONLY_COPY_PHASE, OPERATION_RULES } from "../../../../src/cluster/history/operation-table.ts";
import { isDataToBeReplaced, UPGRADED_DATA_ID_PREFIX } from "../../../../src/cluster/member.ts";
import type { ClusterState } from "../../../../src/cluster/state.ts";
import { appointed, epoch, fenced, id, member } from "../../../support/first-release/life.ts";
import { expectGenerated, markdownTable } from "../../../support/generated.ts";
import {
  answerTo,
  COURSES,
  KINDS,
  type Kind,
  phasesOf,
  SERVING_NOW,
  served,
} from "../../../support/operation-matrix.ts";
import { advanced, commandOf, FIRST, LATER_PHASES, stateAfter } from "../../../support/operation-steps.ts";
import { recorded } from "../../../support/wording/outputs.ts";

const MATRIX = join(import.meta.dir, "operation-matrix.txt");
const PHASES = new Map(KINDS.map((kind) => [kind, phasesOf(kind)]));

const during = (kind: Kind, phase = "begun") => defined(PHASES.get(kind)?.get(phase), `${kind} ${phase}`);
const begin = (kind: Kind, about: number, operationId = FIRST) => COURSES[kind].begin(operationId, about, 1);
const runningIn = ({ operations }: ClusterState) =>
  operations.filter(({ status }) => status === "running").map(({ id }) => id);

/** By the claims alone, whatever else the handler objects. */
function excludes(first: Kind, second: Kind, isSameMember: boolean): boolean {
  const own = defined(during(first).operations.at(-1), first);
  const { phase } = defined(during(second).operations.at(-1), second);
  const state = { ...during(first), operations: [{ ...own, memberId: id(2) }] };
  return findBlockingOperation(state, { kind: second, phase, memberId: id(isSameMember ? 2 : 3) }) !== null;
}

describe("the matrix of operations", () => {
  test("is as recorded, in each phase", () => {
    const initializing = stateAfter(apply, SERVING_NOW.slice(0, -1));
    const states = [...PHASES].flatMap(([kind, phases]) =>
      [...phases].map(([phase, state]) => [`${kind}, ${phase}`, state] as const),
    );
    const lines = [["initialize, cloning", initializing] as const, ...states].flatMap(([name, state]) => [
      name,
      ...[2, 3, 1].map((about) => {
        const answers = KINDS.map((kind) => ({ kind, outcome: answerTo(state, kind, about) }));
        const held = answers.filter(({ outcome }) => !outcome.ok && outcome.code === "operation-running");
        for (const { outcome } of held) expect(outcome).toHaveProperty("holder.id");
        const names = (some: typeof answers) => some.map(({ kind }) => kind).join(" ");
        return `  m${about} accepted: ${names(answers.filter(({ outcome }) => outcome.ok))}; held: ${names(held)}`;
      }),
    ]);
    const text = `m1 is the primary, and the first operation is about m2. A kind that is missing is refused for another reason.\n\n${lines.join("\n")}\n`;
    if (process.env["RECORD"] === "1") writeFileSync(MATRIX, text);
    expect(text).toBe(readFileSync(MATRIX, "utf8"));
  });

  test("is symmetric, except where one yields or never asks", () => {
    const passes = (first: Kind, second: Kind) =>
      OPERATION_RULES[first].yieldsTo?.[second] !== undefined || OPERATION_RULES[second].neverAsks === true;
    const uneven = KINDS.flatMap((first) =>
      KINDS.filter((second) =>
        [true, false].some(
          (isSame) =>
            excludes(second, first, isSame) && !excludes(first, second, isSame) && !passes(first, second),
        ),
      ).map((second) => `${second} during ${first}`),
    );
    expect(uneven).toEqual([]);
  });

  test("is in the manual", () => {
    const kinds = KINDS.filter((kind) => !["promotion", "rollback", "restore-forget"].includes(kind));
    const names = (some: readonly Kind[]) => some.map((kind) => OPERATION_RULES[kind].name).join(", ");
    const rows = kinds.map((first) => {
      const everywhere = kinds.filter((second) => excludes(first, second, false));
      const own = kinds.filter((second) => excludes(first, second, true) && !everywhere.includes(second));
      const others = kinds.filter((kind) => !everywhere.includes(kind));
      const isMost = others.length < everywhere.length;
      return [
        OPERATION_RULES[first].name,
        isMost ? `all but ${names(others)}` : names(everywhere) || "nothing",
        names(own),
      ];
    });
    expectGenerated(
      "docs/reference/cluster-changes.md",
      "exclusions",
      markdownTable(["while this runs", "it refuses", "and on its member"], rows),
    );
  });
});

describe("a refusal", () => {
  test("names the holder and the way out", () => {
    const outcome = answerTo(during("upgrade", "upgrading"), "reinitialize", 2);
    expect(outcome).toEqual({
      ok: false,
      code: "operation-running",
      holder: { id: FIRST, kind: "upgrade", member: "m1" },
    });
    expect(outcome.ok || refusalText(outcome)).toEqual({
      message: recorded("nothing-was-changed-upgrade"),
      hint: recorded("wait-for-it-guacamole-operation"),
    });
  });

  test("meets a switchover that is proposed twice", () => {
    const again = apply(during("switchover"), commandOf(begin("switchover", 2), 99));
    expect(again.outcome).toMatchObject({ code: "operation-running" });
  });
});

describe("nothing holds back", () => {
  test.each(KINDS.filter((kind) => !["handover", "promotion", "rollback"].includes(kind)))(
    "a failover during: %s",
    (kind) => {
      const state = served(
        ...(COURSES[kind].before?.(2) ?? []),
        begin(kind, 2),
        fenced(1),
        appointed(3, 1, [4]),
      );
      expect(state.reign?.primaryId).toBe(id(3));
    },
  );

  test("the removal of a member, but a short operation on that very member", () => {
    const holders = [...PHASES].flatMap(([kind, phases]) =>
      [...phases.values()].some((state) =>
        [2, 3].some((about) => "holder" in answerTo(state, "remove", about)),
      )
        ? [kind]
        : [],
    );
    expect(holders).toEqual(["switchover", "stop"]);
  });

  test("the switchover of a primary that is being stopped", () => {
    const state = served(begin("stop", 1), begin("switchover", 2, childSwitchoverId(FIRST, epoch(1))));
    expect(state.switchover?.targetId).toBe(id(2));
  });

  test("the clone of a member that does not start", () => {
    const state = served(
      ...(COURSES.start.before?.(2) ?? []),
      begin("start", 2),
      begin("reinitialize", 2, "clone"),
    );
    expect(runningIn(state)).toEqual(["clone"]);
  });

  test("the clone of a former primary whose restored data was the only copy", () => {
    const promoted: Change = {
      kind: "progress-operation",
      operationId: FIRST,
      phase: ONLY_COPY_PHASE,
      message: "",
    };
    expect(answerTo(served(begin("restore-adopt", 2), promoted), "reinitialize", 2)).toEqual({ ok: true });
  });

  test("a switchover, a restart or a restore during the rehearsal of an upgrade", () => {
    const real = during("upgrade");
    const trial = { ...real, upgrade: { ...defined(real.upgrade, "upgrade"), goal: "rehearse" as const } };
    const { state } = apply(trial, commandOf(advanced({ to: "rehearsing" }), 98));
    for (const kind of ["switchover", "restart", "restore"] as const)
      expect(answerTo(defined(state, "state"), kind, 3)).toEqual({ ok: true });
  });

  test("a clone or a restore that an undone upgrade waits for", () => {
    const stopped = [LATER_PHASES["upgrade"]?.["stopping"], LATER_PHASES["upgrade"]?.["upgrading"]].flatMap(
      (each) => each ?? [],
    );
    const state = served(begin("upgrade", 1), ...stopped, advanced({ to: "undoing", why: "m2 is lost" }));
    for (const kind of ["reinitialize", "restore", "restore-adopt"] as const)
      expect(answerTo(state, kind, 2)).toEqual({ ok: true });
  });
});

test("a removal ends the work on its member, and an upgrade that finds it does not stop the servers", () => {
  const work = [
    begin("backup", 2, "backup"),
    begin("reinitialize", 2, "clone"),
    begin("reinitialize", 3, "other"),
  ];
  expect(runningIn(served(...work, begin("remove", 2, "removal")))).toEqual(["other", "removal"]);
  const state = served(begin("upgrade", 1), begin("remove", 2, "removal"), advanced({ to: "stopping" }));
  expect([runningIn(state), state.upgrade]).toEqual([["removal"], null]);
});

describe("fifty newer operations", () => {
  const paused: readonly Change[] = [
    begin("authority-change", 1, "op-ca"),
    begin("restart", 2),
    { kind: "steer-restart", operationId: FIRST, wish: "pause" },
    ...Array.from({ length: 50 }, (_, at): readonly Change[] => [
      begin("restore-forget", 3, `op-${at}`),
      { kind: "finish-operation", operationId: `op-${at}`, status: "succeeded", message: "done" },
    ]).flat(),
  ];

  test("leave the running ones on the list", () => {
    const state = served(...paused);
    expect([runningIn(state), state.operations.length]).toEqual([["op-ca", FIRST], 50]);
  });
});

test("files that an upgrade has given a new id are no new copy", () => {
  const asked = { ...member(2), data: "replace", givenUpDataId: "old" } as const;
  expect(
    ["old", `${UPGRADED_DATA_ID_PREFIX}new`, "new"].map((dataId) => isDataToBeReplaced(asked, dataId, true)),
  ).toEqual([true, true, false]);
});
