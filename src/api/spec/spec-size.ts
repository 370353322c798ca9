/**
 * The size limit for a whole spec, both as a file and as a request body. It is several times the size of a
 * spec with the maximum number of roles.
 */
export const SPEC_BYTES_MAX = 16 * 1024 * 1024;
