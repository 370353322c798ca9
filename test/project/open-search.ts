/** Searches a built site without a browser, with the index and the options that its pages load. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { GENERATOR_DIRECTORY } from "../../src/packaging/site/generator.ts";

interface SiteData {
  readonly themeConfig: {
    readonly search: {
      readonly options: { readonly miniSearch: { options: object; searchOptions: object } };
    };
  };
}

/** Returns a function that lists the URLs of a query's results, the best first. */
export async function openSearch(site: string): Promise<(query: string) => readonly string[]> {
  const chunks = join(site, "assets/chunks");
  const chunk = (prefix: string): string =>
    join(chunks, readdirSync(chunks).find((name) => name.startsWith(prefix)) ?? prefix);

  const window: { __VP_SITE_DATA__?: SiteData } = {};
  new Function("window", readFileSync(chunk("metadata."), "utf8"))(window);
  const miniSearch = window.__VP_SITE_DATA__?.themeConfig.search.options.miniSearch;

  const { default: MiniSearch } = await import(
    join(GENERATOR_DIRECTORY, "node_modules/minisearch/dist/es/index.js")
  );
  const { default: json } = await import(chunk("@localSearchIndexroot."));
  // These are the arguments of VitePress's search box.
  const index = MiniSearch.loadJSON(json, {
    fields: ["title", "titles", "text"],
    storeFields: ["title", "titles"],
    searchOptions: {
      fuzzy: 0.2,
      prefix: true,
      boost: { title: 4, text: 2, titles: 1 },
      ...miniSearch?.searchOptions,
    },
    ...miniSearch?.options,
  });
  return (query) => index.search(query).map(({ id }: { id: string }) => id);
}
