/** F20 on real hosts: 5 s of each sort of silence do no harm, and more than the patience causes a failover. */

import { test } from "bun:test";
import { NamespaceNetwork } from "../support/hosts/network-namespaces.ts";
import { shareOf } from "../support/share.ts";
import { expectToBear } from "./expect-to-bear.ts";
import { QUIET_STREAM_FAULTS, SILENCE_FAULTS } from "./silence-faults.ts";

const refusal = NamespaceNetwork.refusal();

test
  .skipIf(refusal !== null)
  .each(
    shareOf(
      ["quorum", "async"].flatMap((mode) =>
        ["for 5 s", "starved", "beyond the patience"].map((time) => `${time} (patient, ${mode})`),
      ),
    ),
  )(`each sort of silence %s${refusal === null ? "" : ` (${refusal})`}`, async (ending) => {
  await expectToBear(SILENCE_FAULTS.filter(({ name }) => name.endsWith(ending)));
});

const quietRefusal = refusal ?? (Bun.which("nft") === null ? "nft is not installed" : null);

test.skipIf(quietRefusal !== null).each(shareOf(QUIET_STREAM_FAULTS))(
  `a quiet stream: $name${quietRefusal === null ? "" : ` (${quietRefusal})`}`,
  (fault) => expectToBear([fault]),
);
