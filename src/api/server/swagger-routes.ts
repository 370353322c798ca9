import swaggerStyle from "swagger-ui-dist/swagger-ui.css" with { type: "file" };
import swaggerScript from "swagger-ui-dist/swagger-ui-bundle.js" with { type: "file" };
import { plain } from "../http/endpoint.ts";
import { pageResponse } from "../http/page.ts";

const EXTRA_HEAD_HTML = `<link rel="icon" href="/swagger/icon.svg">
<style>
.swagger-ui .info { margin: 30px 0 20px; }
.swagger-ui .scheme-container { padding: 15px 0; }
.swagger-ui .response-col_links { display: none; }
</style>
`;

const SCRIPTS = `<script src="/swagger/swagger-ui-bundle.js"></script>
<script src="/swagger/start.js"></script>
`;

/**
 * The script that starts Swagger UI. It shows requests as examples, and responses as their fields with
 * descriptions.
 */
const START_SCRIPT = `SwaggerUIBundle({
  url: "/openapi.json",
  dom_id: "#swagger-ui",
  deepLinking: true,
  docExpansion: "none",
  filter: true,
  defaultModelsExpandDepth: 0,
  displayRequestDuration: true,
  persistAuthorization: false,
  validatorUrl: null,
  plugins: [
    {
      wrapComponents: {
        response: (Response, { React }) => (props) =>
          React.createElement(Response, {
            ...props,
            getConfigs: () => ({ ...props.getConfigs(), defaultModelRendering: "model", defaultModelExpandDepth: 2 }),
          }),
      },
    },
  ],
});
`;

const ICON = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32">
<path d="M16 1c-4 0-5 4-7 9s-5 6-5 11a12 10 0 0 0 24 0c0-5-3-6-5-11s-3-9-7-9z" fill="#3d6b21"/>
<path d="M16 4c-3 0-4 4-5 7s-5 6-5 10a10 8 0 0 0 20 0c0-4-4-7-5-10s-2-7-5-7z" fill="#cfe08a"/>
<circle cx="16" cy="21" r="5" fill="#7a4a21"/>
</svg>
`;

/**
 * The routes of Swagger UI. All its files are served from the executable, so the page loads nothing from
 * another host. The page itself needs no token, but the API requests that it sends do.
 */
export const swaggerRoutes = [
  staticFileRoute("/swagger", renderPage, "text/html; charset=utf-8"),
  staticFileRoute("/swagger/start.js", START_SCRIPT, "text/javascript; charset=utf-8"),
  staticFileRoute("/swagger/icon.svg", ICON, "image/svg+xml"),
  staticFileRoute("/swagger/swagger-ui-bundle.js", Bun.file(swaggerScript), "text/javascript; charset=utf-8"),
  staticFileRoute("/swagger/swagger-ui.css", Bun.file(swaggerStyle), "text/css; charset=utf-8"),
];

/**
 * Renders the page with `@elysiajs/swagger`, which is imported on demand so that it costs an idle member
 * nothing. The plugin's page has one script from a fixed address on the internet and one inline script. The
 * page's Content Security Policy forbids both, so they are replaced with scripts from the executable. The
 * replacements read `/openapi.json`, because the plugin's own document is not valid OpenAPI.
 */
async function renderPage(): Promise<string> {
  const { swagger } = await import("@elysiajs/swagger");
  const plugin = swagger({
    provider: "swagger-ui",
    theme: "/swagger/swagger-ui.css",
    autoDarkMode: false,
    documentation: { info: { title: "guacamole API", description: "The API of this cluster", version: "1" } },
  });
  const rendered = await plugin.handle(new Request("http://localhost/swagger"));
  return new HTMLRewriter()
    .on("script", { element: (script) => void script.remove() })
    .on("head", { element: (head) => void head.append(EXTRA_HEAD_HTML, { html: true }) })
    .on("body", { element: (body) => void body.append(SCRIPTS, { html: true }) })
    .transform(await rendered.text());
}

function staticFileRoute(path: string, content: string | Blob | (() => Promise<string>), type: string) {
  return plain(`GET ${path}`, {
    scope: "none",
    group: null,
    summary: "Swagger UI",
    handle: async () => pageResponse(typeof content === "function" ? await content() : content, type),
  });
}
