import { createHmac } from "node:crypto";
import type { SiteSecret } from "./bootstrapper-options.ts";

/**
 * Returns the hash under which the cluster state records a link's secret as used. The hash does not depend on
 * which site uses the secret.
 */
export function linkSecretHashOf({ secret }: Pick<SiteSecret, "secret">): string {
  return createHmac("sha256", secret).update("guacamole spent").digest("hex");
}
