/** The HTML page that a browser gets at the root of a member's API. */
import type { Verdict } from "../../cluster/status/health.ts";
import type { ClusterSnapshot } from "../../decision/cluster-snapshot.ts";
import { pageResponse } from "../http/page.ts";
import { describeMember } from "../members/describe-member.ts";

/**
 * Checks whether a request comes from a browser. Browsers ask for HTML, whereas load balancers send no
 * `accept` header and curl accepts anything.
 */
export function acceptsHtml(request: Request): boolean {
  return (request.headers.get("accept") ?? "").includes("text/html");
}

interface PageInput {
  readonly member: string;
  /** Null if the member belongs to no cluster yet. */
  readonly snapshot: ClusterSnapshot | null;
  readonly verdict: Verdict;
  /**
   * The HTTP status code. It is the same that other clients get, because some monitoring programs look like a
   * browser.
   */
  readonly status: number;
}

/** How often the page reloads. */
const REFRESH_SECONDS = 5;

/** Renders the page at a member's address, with the state of the cluster and some links. */
export function renderLandingPage({ member, snapshot, verdict, status }: PageInput): Response {
  const name = Bun.escapeHTML(member);
  const clusterClause =
    snapshot === null ? "" : ` of the cluster <b>${Bun.escapeHTML(snapshot.state.name)}</b>`;
  const html = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="refresh" content="${REFRESH_SECONDS}">
<title>${name} · guacamole</title>
<link rel="icon" href="/swagger/icon.svg">
<style>
body { font: 16px/1.5 system-ui, sans-serif; max-width: 40em; margin: 4em auto; padding: 0 1em; color: #3b4151; }
dt { margin-top: 1em; } dd { margin: 0; }
table { border-collapse: collapse; margin: 2em 0; } th, td { padding: .3em 1.5em .3em 0; text-align: left; border-bottom: 1px solid #ddd; }
</style>
</head>
<body>
<h1>guacamole</h1>
<p>This is <b>${name}</b>${clusterClause}. Does it take writes? <b>${verdict.isOk ? "Yes" : "No"}</b>: ${Bun.escapeHTML(verdict.reason)}.</p>
${snapshot === null ? "" : renderMembersTable(snapshot)}<dl>
<dt><a href="/console">/console</a></dt><dd>The console; <code>guacamole console</code> prints a link that signs in</dd>
<dt><a href="/swagger">/swagger</a></dt><dd>The whole API, to read and to try out</dd>
<dt><a href="/cluster">/cluster</a></dt><dd>The same for programs (JSON)</dd>
<dt><a href="/openapi.json">/openapi.json</a></dt><dd>The API's description, for programs</dd>
</dl>
<p>On a member's host, <code>guacamole status</code> says more.</p>
</body>
</html>
`;
  return pageResponse(html, "text/html; charset=utf-8", status);
}

/**
 * Renders the table of members. The page needs no token, so the table must show only what `/cluster` also
 * shows without one.
 */
function renderMembersTable(snapshot: ClusterSnapshot): string {
  const rows = snapshot.state.members.map((each) => {
    const { name, role, state, lagBytes, postgresAddress } = describeMember(snapshot, each);
    const lag = lagBytes === null ? "" : `${lagBytes} bytes`;
    return `<tr>${[name, role, state, lag, postgresAddress ?? ""].map((text) => `<td>${Bun.escapeHTML(text)}</td>`).join("")}</tr>`;
  });
  return `<table>
<tr><th>Member</th><th>Role</th><th>State</th><th>Lag</th><th>Address</th></tr>
${rows.join("\n")}
</table>
`;
}
