/**
 * The only write routes that accept the bearer token of a console session (a ticket). The browser's code
 * imports this file, so this file must import nothing.
 */
export const CONSOLE_WRITE_ROUTES = [
  "POST /v1/switchover",
  "DELETE /v1/switchover",
  "POST /v1/pause",
  "DELETE /v1/pause",
  "POST /v1/restart",
  "POST /v1/members/:name/restart",
  "POST /v1/members/:name/stop",
  "POST /v1/members/:name/start",
  "POST /v1/backups",
  "POST /v1/operations/:id/pause",
  "POST /v1/operations/:id/resume",
  "POST /v1/operations/:id/cancel",
  "DELETE /v1/console/session",
] as const;

export type ConsoleWriteRoute = (typeof CONSOLE_WRITE_ROUTES)[number];
