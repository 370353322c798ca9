/** Compiled in by `make build`. A run from the sources has neither. */
declare const GUACAMOLE_VERSION: string | undefined;
declare const GUACAMOLE_COMMIT: string | undefined;

export const VERSION = typeof GUACAMOLE_VERSION === "string" ? GUACAMOLE_VERSION : "0.0.0-source";
const COMMIT = typeof GUACAMOLE_COMMIT === "string" ? GUACAMOLE_COMMIT : "unknown";

/**
 * Names this build: two builds with the same name count as the same. Builds with uncommitted changes (`-dirty`) and runs from the
 * sources cannot be told apart if they have the same commit, so they do not replace each other's supervisors.
 */
export const RELEASE = `${VERSION} (${COMMIT})`;
