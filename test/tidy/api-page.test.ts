/** The tables of docs/reference/api.md are generated from the code. `test/manual/api.test.ts` runs its recipes. */
import { expect, test } from "bun:test";
import { conditionsOf, type Endpoint } from "../../src/api/http/endpoint.ts";
import { ENDPOINT_GROUPS } from "../../src/api/http/groups.ts";
import { PROBLEM_MEANINGS } from "../../src/api/http/problem-codes.ts";
import { REFUSAL_SENTENCES } from "../../src/api/http/refusal-sentences.ts";
import { endpointsOf, type Services } from "../../src/api/server/endpoints.ts";
import { expectGenerated, markdownTable } from "../support/generated.ts";
import { readTypeScript } from "../support/source-tree.ts";

const PAGE = "docs/reference/api.md";

test("the page has each problem code", () => {
  const refusals = Object.entries(REFUSAL_SENTENCES).map(([code, { message }]) => [code, message]);
  const meanings: Record<string, string> = { ...Object.fromEntries(refusals), ...PROBLEM_MEANINGS };
  const rows = Object.keys(meanings)
    .toSorted()
    .map((code) => [`\`${code}\``, meanings[code] ?? ""]);
  expectGenerated(PAGE, "problem codes", markdownTable(["code", "meaning"], rows));
});

test("each problem code is given somewhere", () => {
  const sources = readTypeScript("src").filter(({ path }) => !path.endsWith("/problem-codes.ts"));
  const unwritten = Object.keys(PROBLEM_MEANINGS).filter(
    (code) => !sources.some(({ text }) => text.includes(`"${code}"`)),
  );
  // These are put together from the name of their list.
  expect(unwritten).toEqual(["ident-map-unknown", "rule-unknown", "stale-ident-map", "stale-rule"]);
});

test("the page has each route", () => {
  const endpoints: readonly Endpoint[] = endpointsOf({ auditor: {} } as Services);
  const sections = Object.entries(ENDPOINT_GROUPS).flatMap(([name, about]) => [
    `### ${name}`,
    `${about}.`,
    markdownTable(
      ["route", "scope", "takes", "what it does"],
      endpoints.filter(({ group }) => group === name).map(routeRow),
    ),
  ]);
  expectGenerated(PAGE, "routes", sections.join("\n\n"));
});

function routeRow(endpoint: Endpoint): readonly string[] {
  const { route, scope, takesKey, query = {}, summary } = endpoint;
  const { ifMatch, createOnly } = conditionsOf(endpoint);
  const takes = [
    ...(takesKey === true ? ["key"] : []),
    ...(ifMatch ? ["If-Match"] : []),
    ...(createOnly ? ["If-None-Match"] : []),
    ...("dryRun" in query ? ["dry run"] : []),
  ];
  return [`\`${route.replaceAll(/:(\w+)/g, "{$1}")}\``, scope, takes.join(", "), summary];
}
