/**
 * The limit for a whole spec, as a file and as a body: several times the size of one with the maximum number of
 * roles.
 */
export const SPEC_BYTES_MAX = 16 * 1024 * 1024;
