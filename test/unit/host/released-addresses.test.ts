/** A member that is upgraded while DNS is down still knows the addresses that its earlier release has cached. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { readAddresses, type writeAddresses } from "../../../src/host/members/address-file.ts";
import { loadRelease } from "../../support/releases/released-source.ts";
import { RELEASE_0_6_0, releasesFrom, whyNoHistory } from "../../support/releases/releases.ts";
import { LOG } from "../consensus/members.ts";
import { inMemory } from "../store/sample.ts";

const ADDRESSES = new Map([
  ["m1.example.org", ["10.0.0.1", "fd00::1"]],
  ["m2.example.org", ["10.0.0.2"]],
]);

for (const release of releasesFrom(RELEASE_0_6_0))
  test.skipIf(whyNoHistory(release) !== null)(
    `the addresses of release ${release.version} are read (needs the git history)`,
    () =>
      inMemory(async (directory) => {
        const released = await loadRelease<{ writeAddresses: typeof writeAddresses }>(
          release,
          join(directory, "release"),
          ["host/members/address-file"],
        );
        released.writeAddresses(directory, ADDRESSES);
        expect(readAddresses(directory, LOG)).toEqual(ADDRESSES);
      }),
  );
