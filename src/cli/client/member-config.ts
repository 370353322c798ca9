/**
 * The `--config` option of the commands that work on a member's host. The option has a file to itself, so
 * that `run` and `supervise` do not load the API client.
 */
export const MEMBER_CONFIG_OPTION = [
  "--config <file>",
  "the member's configuration file (default: /etc/guacamole/guacamole.toml if it exists)",
] as const;
