/** The oldest release that works side by side with this one. Its feature level is `OLDEST_LEVEL`. */
export const PREVIOUS_RELEASE = "0.9.0";

/**
 * Checks whether a name begins with a version before `PREVIOUS_RELEASE`. A run from the sources has the version
 * 0.0.0, and counts as this release, like a name without a version.
 */
export function isBeforePreviousRelease(name: string): boolean {
  const rank = rankOf(name);
  return rank > 0 && rank < rankOf(PREVIOUS_RELEASE);
}

function rankOf(name: string): number {
  const [, major = 0, minor = 0] = /^(\d+)\.(\d+)\.\d/.exec(name) ?? [];
  return Number(major) * 1_000 + Number(minor);
}
