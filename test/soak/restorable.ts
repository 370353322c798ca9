/** What `status` offers as restorable, for the actions that need a backup. */

import { SAYS } from "./messages.ts";
import { insist } from "./operator.ts";
import type { World } from "./world.ts";

/** The range, without its edges; or why there is none. */
export async function offered(world: World): Promise<{ readonly found: readonly [number, number] } | string> {
  const { archive } = await world.status();
  const [fromMs, untilMs] = [archive?.restorable?.from, archive?.restorable?.until].map((each) =>
    Date.parse(each ?? ""),
  );
  const isThere = fromMs !== undefined && untilMs !== undefined && untilMs - fromMs > 3_000;
  return isThere ? { found: [fromMs + 1_000, untilMs - 1_000] } : `${archive?.restorableNote}`;
}

/** Makes a backup if there is no range. */
export async function untilOffered(world: World): Promise<void> {
  const offer = await offered(world);
  if (typeof offer !== "string") return;
  if (!SAYS.notCheckedYet.test(offer)) {
    const { outcome } = await insist(world, ["backup", "create"], { isNeedless: /has tablespaces/ });
    if (outcome !== "done") return;
  }
  await world.until("status offers a range after a backup", () => offered(world));
}
