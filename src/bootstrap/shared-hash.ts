import { createHmac } from "node:crypto";
import type { SharingSite } from "./founder-options.ts";

/** By this the cluster state knows the secret of a link, whichever site follows with it. */
export function sharedHashOf({ secret }: Pick<SharingSite, "secret">): string {
  return createHmac("sha256", secret).update("guacamole spent").digest("hex");
}
