/** The site's configuration, as VitePress takes it. */
import { readFileSync } from "node:fs";
import { githubMarkdown } from "./github-markdown.ts";
import { sidebarOf } from "./pages.ts";
import { MINI_SEARCH, SEARCHED } from "./search.ts";

interface Renderer {
  render(text: string, page: object): string;
}

/** @param root is the repository. */
export function vitepressConfig(root: string, base: string) {
  return {
    base,
    title: "guacamole",
    description: "High availability for PostgreSQL in one binary",
    lang: "en",
    head: [
      // Without an icon, browsers ask for one outside of the base path.
      ["link", { rel: "icon", href: "data:," }],
      ["style", {}, readFileSync(new URL("site.css", import.meta.url), "utf8")],
    ],
    // Otherwise each page has its own copy of this configuration.
    metaChunk: true,
    // Pages that are indexed at the same time enter the search index in an order that differs between builds.
    buildConcurrency: 1,
    markdown: {
      ...githubMarkdown(root),
      theme: { light: "github-light-high-contrast", dark: "github-dark-high-contrast" },
      languageAlias: { haproxy: "ini" },
    },
    themeConfig: {
      nav: [
        { text: "Manual", link: "/docs/" },
        { text: "Changelog", link: "/CHANGELOG" },
        { text: "Contributing", link: "/CONTRIBUTING" },
        { text: "Security policy", link: "/SECURITY" },
      ],
      sidebar: sidebarOf(root),
      outline: [2, 3],
      search: {
        provider: "local",
        options: {
          detailedView: true,
          miniSearch: MINI_SEARCH,
          // The link to the next page says nothing about the section that it ends.
          _render: (text: string, page: { readonly relativePath: string }, renderer: Renderer) =>
            SEARCHED.test(page.relativePath) ? renderer.render(text.replace(/^Next: .*/m, ""), page) : "",
        },
      },
    },
  };
}
