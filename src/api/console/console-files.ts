/**
 * The console's HTML, script and style sheet, as they are served to browsers. This module is loaded at the
 * first request for one of them.
 */
import { bundleConsole } from "./bundle-console.ts" with { type: "macro" };

export const PAGE = `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="referrer" content="no-referrer">
<title>guacamole</title>
<link rel="icon" href="/swagger/icon.svg">
<link rel="stylesheet" href="/console/console.css">
<script type="module" src="/console/console.js"></script>
</head>
<body>
<noscript>The console needs JavaScript. <a href="/">This member's page</a> does not.</noscript>
<div id="console"></div>
</body>
</html>
`;

export const SCRIPT = bundleConsole("main.tsx");
export const STYLE = bundleConsole("style/console.css");
