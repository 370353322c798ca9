/**
 * A request header that lets a client ask its user before a harmful change. With the value `true`, the member
 * refuses a change that would turn off a data protection such as archiving, lock a role out of the poolers,
 * or harm the users of a published table.
 */
export const KEEP_PROTECTIONS_HEADER = "x-keep-protections";
