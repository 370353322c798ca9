/** Which slot positions a site switchover waits for. The test supplies the answers of both sites. */
import { expect, spyOn, test } from "bun:test";
import type { ProblemDocument } from "../../../../src/api/http/problem.ts";
import * as requirements from "../../../../src/api/site/handover-requirements.ts";
import * as slots from "../../../../src/api/site/handover-slots.ts";
import * as linkClient from "../../../../src/api/site/link-client.ts";
import { err, ok } from "../../../../src/base/result.ts";
import { linkedStates } from "../../../support/site/linked-states.ts";
import { createFake, pollingClock, read, request } from "../fixture.ts";

const slotAt = (confirmedLsn: number) => ({
  name: "orders_feed",
  database: "sales",
  isActive: true,
  isKept: true,
  isLost: false,
  reach: { confirmedLsn, restartLsn: 1, catalogXmin: 1 },
});

test("a copy that is behind prevents the switchover, also if the first query of the slots fails", async () => {
  const clock = pollingClock();
  // The route polls more slowly than this clock allows, so its sleeps are halved.
  const fake = createFake({ clock: { ...clock, sleep: (ms, signal) => clock.sleep(ms / 2, signal) } });
  fake.state = linkedStates().first;
  using _needs = spyOn(requirements, "handoverRequirementsOf").mockResolvedValue({
    history: { mark: null },
  } as never);
  using _slots = spyOn(slots, "slotsToTransfer")
    .mockResolvedValue(ok([slotAt(200)]))
    .mockResolvedValueOnce(err("timeout"));
  using _otherSite = spyOn(linkClient, "exchangeWith").mockResolvedValue(
    ok({ objections: [], copies: { slots: [slotAt(100)] } }) as never,
  );
  const problem = await read<ProblemDocument>(await request(fake, "POST", "/v1/site/handover", {}));
  expect(problem).toMatchObject({ code: "site-not-ready", detail: expect.stringContaining("orders_feed") });
  expect(fake.commands).toEqual([]);
});
