import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { parseRequestUrl } from "../../../../src/base/request-url.ts";

const target = (url: string) => {
  const { pathname, search } = parseRequestUrl(url);
  return pathname + search;
};

test.each([
  ["https://m1:8008/replica?lag=1MB", "/replica?lag=1MB"],
  ["/replica?lag=1MB", "/replica?lag=1MB"],
  ["https:///primary", "/primary"],
  ["http://a b:99999/primary", "/primary"],
  ["https://m1", "/"],
  ["https://m1?lag=1", "/?lag=1"],
  ["", "/"],
  ["https://m1//evil.example/primary", "//evil.example/primary"],
  ["//evil.example/primary", "//evil.example/primary"],
])("%s requests %s", (url, path) => expect(target(url)).toBe(path));

test("no request line makes it throw", async () => {
  await fc.assert(
    fc.property(fc.string({ unit: "binary" }), (text) => {
      for (const url of [text, `/${text}`, `https://${text}`]) expect(target(url)).toStartWith("/");
    }),
  );
});
