/**
 * The sentence for every change of something that `guacamole haproxy` writes into its file. The cluster cannot
 * know whether such a file is in use, or what it contains, so this is never a warning.
 */
export const OUTDATED_HAPROXY_NOTICE =
  "If you use HAProxy, this change outdates its file: run 'guacamole haproxy' again afterwards, and install the result wherever HAProxy runs (see docs/guide/operations.md).";
