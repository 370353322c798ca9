/** The list of what Bun links is kept by hand, so it is compared with what Bun says of itself. */
import { describe, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { BUN_LIBRARIES } from "../../../src/packaging/notices/bun-libraries.ts";
import {
  namesUnder,
  readBunLicencePage,
  requireReviewedBun,
} from "../../../src/packaging/notices/bun-runtime.ts";
import { ROOT } from "../../support/source-tree.ts";

describe("the list of Bun's libraries", () => {
  test("was reviewed for the pinned Bun", () => {
    expect(() => requireReviewedBun(process.versions)).not.toThrow();
  });

  test.each([
    ["another version", { bun: "99.0.0" }, "99.0.0"],
    ["a further library", { libnew: "1.0" }, "libnew"],
    ["a library without its version", { sqlite: undefined }, "sqlite"],
  ])("is refused for a Bun with %s", (_what, change, cause) => {
    const check = () => requireReviewedBun({ ...process.versions, ...change });
    expect(check).toThrow(cause);
    expect(check).toThrow("src/packaging/notices/bun-libraries.ts");
  });

  test("is refused with the licence page of another Bun", () => {
    expect(() => requireReviewedBun(process.versions, "1.0.0")).toThrow("bun-types");
  });

  test("has each library that Bun's licence page names for Linux", () => {
    const otherNames: Readonly<Record<string, string>> = { libicu: "icu" };
    const listed = BUN_LIBRARIES.map(({ name }) => name.toLowerCase());
    const named = namesUnder("Linked libraries", readBunLicencePage());
    expect(named.length).toBeGreaterThan(20);
    const unlisted = named.filter((name) => !listed.includes(otherNames[name] ?? name.toLowerCase()));
    expect(unlisted).toEqual(["rcedit", "libuv", "Tigerbeetle's IO code"]);
  });

  test("names the source of each text that the repository keeps", () => {
    const copied = BUN_LIBRARIES.filter(({ copiedFrom }) => copiedFrom !== undefined);
    expect(readdirSync(join(ROOT, "src/packaging/notices/texts")).toSorted()).toEqual(
      copied.map(({ name }) => `${name.toLowerCase()}.licence`).toSorted(),
    );
  });
});

test("a licence page without the wanted table is refused", () => {
  expect(() => namesUnder("Polyfills", "## Polyfills\n\nThere are none.\n")).toThrow("Polyfills");
});
