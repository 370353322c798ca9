import type { FoundWarning } from "../../decision/monitoring/watched-warnings.ts";

/** A warning as the checks for `guacamole status` return it. */
export type Warning = FoundWarning;
