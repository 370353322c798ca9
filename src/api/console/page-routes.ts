import { plain } from "../http/endpoint.ts";
import { strictPageResponse } from "../http/page.ts";

/**
 * The routes that serve the console's static files. The files are the same for every cluster, so they need no
 * token.
 */
export const consolePageRoutes = [
  fileRoute("/console", "PAGE", "text/html"),
  fileRoute("/console/", "PAGE", "text/html"),
  fileRoute("/console/console.js", "SCRIPT", "text/javascript"),
  fileRoute("/console/console.css", "STYLE", "text/css"),
];

function fileRoute(path: string, name: keyof typeof import("./console-files.ts"), type: string) {
  return plain(`GET ${path}`, {
    scope: "none",
    group: null,
    summary: "The console",
    handle: async () =>
      strictPageResponse((await import("./console-files.ts"))[name], `${type}; charset=utf-8`),
  });
}
