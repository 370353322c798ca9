/** A request header. With the value `true`, a change that would end a protection, or put a role out of the poolers, is refused, so that a client can ask its user first. */
export const KEEP_PROTECTIONS = "x-keep-protections";
