import type { FoundWarning } from "../../decision/monitoring/watched-warnings.ts";

/** A warning of `status`. */
export type Warning = FoundWarning;
