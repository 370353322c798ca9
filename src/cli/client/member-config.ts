/** The option of the commands that work on a member's host. It stands alone, so that `run` and `supervise` load no client. */
export const MEMBER_CONFIG = [
  "--config <file>",
  "the member's configuration file (default: /etc/guacamole/guacamole.toml if it exists)",
] as const;
