/**
 * `make build` compiles the version and the commit into the binary. Both are undefined when guacamole runs
 * from the sources.
 */
declare const GUACAMOLE_VERSION: string | undefined;
declare const GUACAMOLE_COMMIT: string | undefined;

export const VERSION = typeof GUACAMOLE_VERSION === "string" ? GUACAMOLE_VERSION : "0.0.0-source";
const COMMIT = typeof GUACAMOLE_COMMIT === "string" ? GUACAMOLE_COMMIT : "unknown";

/**
 * The name of this build. Two builds with the same name are treated as the same release. Builds with
 * uncommitted changes (`-dirty`), and runs from the sources, cannot be distinguished if they have the same
 * commit, so they do not replace each other's supervisors.
 */
export const RELEASE = `${VERSION} (${COMMIT})`;
