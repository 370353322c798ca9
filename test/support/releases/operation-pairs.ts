/** Which operation may begin during which phase of another, by the rules of one release. */
import type { apply } from "../../../src/cluster/apply.ts";
import type { Change } from "../../../src/cluster/command.ts";
import { COURSES, type Course } from "../operation-matrix.ts";
import { commandOf, FIRST, LATER_PHASES, OPERATIONS, SERVING, stateAfter } from "../operation-steps.ts";

type Apply = typeof apply;
type Courses = readonly (readonly [name: string, Course])[];

function allCourses(): Courses {
  const { start, rollback, handover, promotion } = COURSES;
  return [
    ...Object.entries(OPERATIONS).map(
      ([name, begin]) => [name, { begin, phases: LATER_PHASES[name] }] as const,
    ),
    ...Object.entries({ start, rollback, handover, promotion }),
    ...(["restore-find", "restore-open"] as const).map((name) => [name, COURSES[name]] as const),
  ];
}

/** One line for each member that the second operation is about. */
function linesOf(rules: Apply, courses: Courses, changes: readonly Change[]): readonly string[] {
  const state = stateAfter(rules, changes);
  return [2, 3, 1].map((about) => {
    const tried = courses.map(([name, { begin }]) => {
      const second = begin("op-second", about, state.reign?.epoch ?? 1);
      const { state: after, outcome, events } = rules(state, commandOf(second, changes.length));
      return { name, outcome, events, after };
    });
    const hash = Bun.SHA256.hash(JSON.stringify(tried), "hex").slice(0, 12);
    const byAnswer = Map.groupBy(tried, ({ outcome }) => (outcome.ok ? "accepted" : outcome.code));
    const answers = [...byAnswer].map(([code, all]) => `${code}: ${all.map(({ name }) => name).join(" ")}`);
    return `  m${about} ${hash}  ${answers.toSorted().join("; ")}`;
  });
}

/** What these rules answer to each pair at this feature level, as text. */
export function operationPairs(rules: Apply, featureLevel: number): string {
  const courses = allCourses();
  const serving = SERVING.map((change) => (change.kind === "form" ? { ...change, featureLevel } : change));
  const lines = [
    "m1 is the primary, and the first operation is about m2. Below each of its phases: the member that a second operation is about,",
    "a hash of the states and events that follow, and the answers.",
    "",
    "no operation",
    ...linesOf(rules, courses, serving),
  ];
  for (const [name, { before, begin, phases }] of courses) {
    const changes = [...serving, ...(before?.(2) ?? [])];
    const begun = [begin(FIRST, 2, stateAfter(rules, changes).reign?.epoch ?? 1)];
    for (const [phase, more] of Object.entries({ begun, ...phases })) {
      changes.push(...more);
      lines.push(`${name}, ${phase}`, ...linesOf(rules, courses, changes));
    }
  }
  return `${lines.join("\n")}\n`;
}
