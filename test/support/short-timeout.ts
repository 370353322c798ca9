/**
 * The heartbeat timeout of simulated histories and of fault tests. It is the shortest one with which an isolated primary still disconnects its
 * clients before a successor serves, as it does in a new cluster.
 */
export const SHORT_HEARTBEAT_TIMEOUT_MS = 2_300;
