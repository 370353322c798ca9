import type { ClusterSpec } from "../spec/spec.ts";
import { normalizeValue } from "./parameter-value.ts";

const MEGABYTES = { type: "integer", unit: "MB", min: null, max: null, choices: null } as const;

/** In MB. Null: it is no size. */
export function megabytesOf(value: string): number | null {
  const size = normalizeValue(value, MEGABYTES);
  return size.ok ? Number(size.value) : null;
}

/**
 * Parameters that are set before there is data are tried without knowing the size of its WAL segments, and PostgreSQL does not start with
 * less than two. Both texts lack their full stop. Null: all sizes fit.
 */
export function whyWalTooSmall(
  spec: ClusterSpec,
  segmentMb: number,
): { readonly cause: string; readonly wayOut: string } | null {
  const { members = {}, ...others } = spec.postgres?.parameters ?? {};
  for (const layer of [...Object.values(others), ...Object.values(members)])
    for (const name of ["min_wal_size", "max_wal_size"]) {
      const size = megabytesOf(layer?.[name] ?? "");
      if (size !== null && size < 2 * segmentMb)
        return {
          cause: `${name} is ${size}MB, and PostgreSQL needs at least two WAL segments of ${segmentMb} MB`,
          wayOut: `Set ${name} to ${2 * segmentMb}MB or more`,
        };
    }
  return null;
}
