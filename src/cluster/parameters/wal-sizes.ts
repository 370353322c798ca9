import type { ClusterSpec } from "../spec/spec.ts";
import { normalizeValue } from "./parameter-value.ts";

const SIZE_IN_MEGABYTES = { type: "integer", unit: "MB", min: null, max: null, choices: null } as const;

/** Converts a parameter value to megabytes. Returns null if the value is not a size. */
export function megabytesOf(value: string): number | null {
  const size = normalizeValue(value, SIZE_IN_MEGABYTES);
  return size.ok ? Number(size.value) : null;
}

/**
 * Checks `min_wal_size` and `max_wal_size` in all layers against the WAL segment size, because PostgreSQL
 * does not start with less than two segments. Parameters that are set before the cluster has data were tested
 * without knowing that size.
 * @returns the cause and the remedy, each without a full stop, or null if all sizes are large enough.
 */
export function whyWalSizesTooSmall(
  spec: ClusterSpec,
  segmentMb: number,
): { readonly cause: string; readonly wayOut: string } | null {
  const { members = {}, ...sharedLayers } = spec.postgres?.parameters ?? {};
  for (const layer of [...Object.values(sharedLayers), ...Object.values(members)])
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
