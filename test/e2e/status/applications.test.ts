/** Real applications on the recommended path: with what `guacamole dsn` prints, behind the configuration that `guacamole haproxy` prints. */

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { systemClock } from "../../../src/system/system-clock.ts";
import { type SetUp, setUpGuacamole } from "../../bench/applications/set-ups.ts";
import { FAILURES, runTrial } from "../../bench/applications/trial.ts";
import { CleanUps } from "../../bench/clean-ups.ts";
import { testedPostgres } from "../../bench/program.ts";
import { whyNoApplications } from "../../support/applications/install.ts";
import { STACKS } from "../../support/applications/stacks.ts";
import { NamespaceNetwork } from "../../support/hosts/network-namespaces.ts";
import { WAIT_MS_MAX } from "../../support/limits.ts";
import { whyNoPgBouncer } from "../../support/pooler/pgbouncer.ts";
import { whyNoHaproxy } from "../../support/status/haproxy.ts";

const refusal = whyNoApplications() ?? whyNoHaproxy ?? whyNoPgBouncer() ?? NamespaceNetwork.refusal();

for (const path of ["haproxy", "haproxy-pooled"] as const) {
  describe.skipIf(refusal !== null)(`on the path ${path}${refusal === null ? "" : ` (${refusal})`}`, () => {
    const cleanUps = new CleanUps();
    let setUp: SetUp;

    beforeAll(async () => {
      const common = { ...testedPostgres(), mode: "sync", parameters: {}, clock: systemClock } as const;
      setUp = await setUpGuacamole(path, STACKS, { common, cleanUps });
    });
    afterAll(() => cleanUps.run());

    test.each([...FAILURES])(
      "%s: every worker of every stack commits again, and no commit is lost",
      async (failure) => {
        const { recoveries } = await runTrial(failure, setUp, WAIT_MS_MAX, systemClock);
        expect(
          recoveries.map(({ stack, outcome, lost }) => ({ stack, outcome, lost })),
          `${JSON.stringify(recoveries, null, 2)}\n${setUp.haproxy?.said}`,
        ).toEqual(STACKS.map(({ name }) => ({ stack: name, outcome: "recovers", lost: 0 })));
        // A pooler holds its clients or disconnects them, so none waits for its driver's timeout.
        if (path === "haproxy-pooled")
          expect(recoveries.flatMap(({ messages }) => messages).join("\n")).not.toMatch(/timeout|timed out/i);
      },
    );
  });
}
