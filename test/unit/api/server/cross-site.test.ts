import { expect, test } from "bun:test";
import { ApiProblem } from "../../../../src/api/http/problem.ts";
import { refuseCrossSite } from "../../../../src/api/server/create-api.ts";

const isRefused = (method: string, headers: Record<string, string>): boolean => {
  try {
    refuseCrossSite(new Request("https://m1.test:8010/v1/restart", { method, headers }));
    return false;
  } catch (error) {
    if (error instanceof ApiProblem && error.parts.code === "cross-site") return true;
    throw error;
  }
};

test.each([
  ["a page of another site", { "sec-fetch-site": "cross-site", origin: "https://elsewhere.test" }, true],
  ["a page of a sibling host", { "sec-fetch-site": "same-site", origin: "https://www.test" }, true],
  ["an older browser, from elsewhere", { origin: "https://elsewhere.test", host: "m1.test:8010" }, true],
  ["a sandboxed page", { origin: "null", host: "m1.test:8010" }, true],
  ["this member's own page", { "sec-fetch-site": "same-origin", origin: "https://m1.test:8010" }, false],
  ["its own page behind a proxy", { "sec-fetch-site": "same-origin", origin: "https://db.test" }, false],
  ["its own page in an older browser", { origin: "https://m1.test:8010", host: "m1.test:8010" }, false],
  ["a program", {}, false],
])("a write from %s", (_who, headers, refused) => {
  expect(isRefused("POST", headers)).toBe(refused);
  expect(isRefused("GET", headers)).toBe(false);
});
