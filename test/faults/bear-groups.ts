import { expect, test } from "bun:test";
import { NamespaceNetwork } from "../support/hosts/network-namespaces.ts";
import { shareOf } from "../support/share.ts";
import { expectToBear } from "./expect-to-bear.ts";
import { FAULTS } from "./faults.ts";

const refusal = NamespaceNetwork.refusal();

/** Declares a test for each group of faults. Each group gets a cluster of its own, and has as many faults as one test has time for. */
export function testGroups(groups: Readonly<Record<string, readonly string[]>>): void {
  test("the faults that are named here exist", () => {
    const names = FAULTS.map(({ name }) => name);
    expect(
      Object.values(groups)
        .flat()
        .filter((name) => !names.includes(name)),
    ).toEqual([]);
  });

  test.skipIf(refusal !== null).each(shareOf(Object.entries(groups)))(
    `through every fault no promise is broken, one primary at a time acknowledges, and the cluster recovers by itself: %s${refusal === null ? "" : ` (${refusal})`}`,
    async (_group, names) => {
      await expectToBear(FAULTS.filter(({ name }) => names.includes(name)));
    },
  );
}
