import { PROBLEM_DEFINITIONS } from "../../cluster/monitoring/warning-codes.ts";
import { pageResponse } from "../http/page.ts";

/**
 * Returns the HTML page that explains each warning and alert, with its remedy. The page is the same for every
 * cluster, so it needs no token.
 */
export function remediesPage(): Response {
  const sections = Object.entries(PROBLEM_DEFINITIONS)
    .toSorted(([one], [other]) => one.localeCompare(other))
    .map(
      ([code, { severity, meaning, remedy }]) => `<section id="${code}">
<h2>${code} <small>${severity}</small></h2>
<p>${Bun.escapeHTML(meaning)}</p>
<p>${Bun.escapeHTML(remedy).replaceAll(/`([^`]*)`/g, "<code>$1</code>")}</p>
</section>`,
    );
  const html = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Remedies · guacamole</title>
<link rel="icon" href="/swagger/icon.svg">
<style>
body { font: 16px/1.5 system-ui, sans-serif; max-width: 44em; margin: 3em auto 100vh; padding: 0 1em; }
section { padding: .1em 1em; border-left: 4px solid transparent; } section:target { border-color: #5a9231; background: #5a92311a; }
h2 { font-size: 1.1em; } small { font-weight: normal; margin-left: .5em; } code { background: #8882; padding: 0 .2em; }
</style>
</head>
<body>
<h1>Remedies</h1>
<p>Run the commands on a member's host. <code>guacamole status</code> there has the names and the details; <a href="/">this member's page</a> shows who is primary.</p>
${sections.join("\n")}
</body>
</html>
`;
  return pageResponse(html, "text/html; charset=utf-8");
}
