import { expect, test } from "bun:test";
import type { ParametersDocument } from "../../../../src/api/parameters/parameter-documents.ts";
import { renderParameters } from "../../../../src/cli/parameters/render-parameters.ts";
import { wording } from "../../../support/wording/wording.ts";

const CONNINFO = `host=10.0.0.1 application_name=m2 ${"x".repeat(200)}`;

function document(value: string): ParametersDocument {
  return {
    generation: 1,
    desired: { cluster: {}, primary: {}, standby: {}, members: {} },
    drift: "correct",
    parameters: [
      {
        name: "primary_conninfo",
        description: "Connection string to the sending server.",
        unit: null,
        allowed: "any text",
        takesEffect: "reload",
        needs: "nobody",
        members: [
          {
            member: "m2",
            role: "standby",
            desired: null,
            desiredFrom: null,
            effective: value,
            source: "guacamole",
            pendingRestart: false,
            isDrifting: false,
          },
        ],
        overrides: { count: 0, first: [] },
      },
    ],
    pendingRestart: [],
    takenOut: [],
    rewritten: [],
    fileErrors: [],
    unseen: [],
    notices: [],
  };
}

test("a long value is cut only if a person's terminal has no room", () => {
  const render = (value: string, widthMax: number | null, isDetailed = false) =>
    renderParameters(document(value), { isDetailed, widthMax });
  const cut = render(CONNINFO, 100);
  expect(cut).toContain("host=10.0.0.1 applicati…");
  expect(cut).toContain(wording("guacamole-config-show-name-shows"));
  expect(Math.max(...cut.split("\n").map((line) => line.length))).toBeLessThanOrEqual(100);
  for (const whole of [render(CONNINFO, null), render(CONNINFO, 100, true), render(CONNINFO, 500)])
    expect(whole).toContain(CONNINFO);
  expect(render("host=10.0.0.1", 40)).not.toContain(wording("long-values-are-cut-guacamole"));
});

test("in a file, a long value stands below the table, and widens no row", () => {
  const long = CONNINFO.repeat(2);
  const [head = "", , , note] = renderParameters(document(long), { isDetailed: false, widthMax: null }).split(
    "\n",
  );
  expect(head.length).toBeLessThan(100);
  expect(note).toBe(wording("render-parameters-on", "primary_conninfo", "m2", `active: ${long}`));
});
