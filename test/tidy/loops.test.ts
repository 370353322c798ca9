/** Work that repeats itself runs in `agent/side-loops.ts`, where its errors do not end the member. `main` only joins the parts. */
import { expect, test } from "bun:test";
import { readTypeScript } from "../support/source-tree.ts";

const files = readTypeScript("src");

test.each([
  [
    "runs a loop that an error ends",
    /new WakeableLoop\(/,
    /^/,
    ["agent/leader-loop.ts", "agent/member-loop.ts", "agent/side-loops.ts"],
  ],
  [
    "listens to consensus by itself",
    /[cC]onsensus\.onChange\(/,
    /^(?:agent|config|doctor|host|logging|main|recovery)\//,
    ["agent/leader-loop.ts", "agent/member-loop.ts", "agent/wakeable-loop.ts"],
  ],
  // For a command whose output nobody reads any more.
  [
    "repeats on a timer",
    /setInterval\(/,
    /^(?:agent|config|doctor|host|logging|main|recovery)\//,
    ["main/process/reader-gone.ts"],
  ],
  // Nearly all of its work is on certificates, which `agent` may not read.
  [
    "has a loop above the agent",
    /wakeable-loop\.ts|\biterate(?:\(|:)/,
    /^(?:config|doctor|host|logging|main|recovery)\//,
    ["host/identity/certificate-manager.ts"],
  ],
])("no other file %s", (_, sign, place, allowed) => {
  const found = files.filter(({ text }) => sign.test(text)).map(({ path }) => path.slice("src/".length));
  expect(found.filter((path) => place.test(path)).sort()).toEqual(allowed);
});
