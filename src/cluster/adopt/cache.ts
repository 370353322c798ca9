/** Plans whether the standbys of an adopted server are warmed. */
import type { PlanPart } from "./part.ts";

/**
 * Turns off the warming with which a new cluster starts, because it would change what the adopted standbys read
 * and cache. Warming that an operator has asked for stays.
 */
export function planCache(): PlanPart {
  return {
    spec: (spec) => {
      const { cache, ...withoutCache } = spec;
      return cache?.ifPossible === true ? withoutCache : spec;
    },
  };
}
