import { describe, expect, test } from "bun:test";
import {
  type ApplicationsReport,
  eachApplication,
  markdown,
  type Route,
  summary,
} from "../../bench/applications/report.ts";

/** One crash, with the time after which Django and Rails are back. Null: it hangs. */
function crash(route: Route, ...backsMs: readonly (number | null)[]): ApplicationsReport["trials"][number] {
  const rest = {
    versions: "",
    lastRequestMs: 1,
    longestWaitMs: 1,
    commits: 10,
    restarts: 0,
    messages: [],
    lost: 0,
  };
  const recoveries = backsMs.map((backMs, at) => ({
    ...rest,
    stack: at === 0 ? "Django" : "Rails",
    outcome: backMs === null ? ("hangs" as const) : ("recovers" as const),
    backMs,
    errors: at + 1,
    isWarned: false,
  }));
  return { route, failure: "crash", atWallMs: 0, serverMs: 300, busyShare: 0, recoveries };
}

const REPORT: ApplicationsReport = {
  place: "here",
  setUps: [],
  trials: [
    ...[crash("haproxy", 500, 900), crash("haproxy", 600, 5_000), crash("haproxy", 700, 1_000)],
    ...[
      crash("haproxy-pooled", 500, 500),
      crash("haproxy-pooled", 500, null),
      crash("haproxy-pooled", 500, 500),
    ],
    ...[crash("patroni", 2_000, 2_000), crash("patroni", 2_000, 2_000), crash("patroni", 2_000, 2_000)],
  ],
};

describe("the tables of applications", () => {
  test("give the README the median of the slowest application, and hide no run that hangs", () => {
    expect(summary(REPORT)).toContain("medians of 3 runs");
    expect(summary(REPORT)).toContain("| PostgreSQL killed | 1.0 s | 2.0 s |");
    const trials = [...REPORT.trials, crash("haproxy", 500, null)];
    expect(summary({ ...REPORT, trials })).toContain("| PostgreSQL killed | not all recover | 2.0 s |");
  });

  test("compare the slowest application with Patroni's", () => {
    expect(markdown(REPORT)).toContain("| PostgreSQL killed: HAProxy | 0.3 s | 1.0 s | 0.70 s | 0.50 |");
    expect(markdown(REPORT)).toContain("| 0.3 s | not all recover | – | – |");
  });

  test("give each application's time and its errors apart", () => {
    const [times, errors] = eachApplication(REPORT).split("\n\n");
    expect(times).toContain("| PostgreSQL killed: HAProxy | 0.6 s | 1.0 s |");
    expect(times).toContain("| 0.5 s | **hangs** in 1 of 3 |");
    expect(errors).toContain("| PostgreSQL killed: HAProxy | 1 | 2 |");
  });

  test("take the rows of a later run, and name its build", () => {
    const repeated = { place: "there", setUps: ["a later build"], trials: [crash("haproxy", 400, 500)] };
    const tables = markdown({ ...REPORT, repeated });
    expect(tables).toContain("| PostgreSQL killed: HAProxy | 0.3 s | 0.5 s | 0.20 s | 0.25 |");
    expect(tables).toContain('The rows "PostgreSQL killed: HAProxy" are from a later run: a later build;');
    expect(summary({ ...REPORT, repeated })).toContain("| PostgreSQL killed | 0.5 s | 2.0 s |");
  });
});
