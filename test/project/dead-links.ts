/** Reads a built site as a browser would resolve its links, without asking the generator. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

const ORIGIN = "http://site.invalid";

/** Returns the file that a static server sends for the path, or null if the path is outside of the site. */
export function fileAt(pathname: string, base: string): string | null {
  if (!pathname.startsWith(base)) return null;
  return decodeURIComponent(pathname.slice(base.length)) + (pathname.endsWith("/") ? "index.html" : "");
}

/** Returns each link, anchor, image or script that leads nowhere, and whatever is loaded from another host. */
export function deadLinks(directory: string, base: string): readonly string[] {
  const files = new Set(readdirSync(directory, { recursive: true, encoding: "utf8" }));
  const pages = new Map(
    [...files]
      .filter((file) => file.endsWith(".html"))
      .map((file) => [file, readPage(join(directory, file))]),
  );
  return [...pages].flatMap(([page, { references }]) =>
    references
      .filter(({ tag, target }) => {
        const url = new URL(target, `${ORIGIN}${base}${page}`);
        if (url.origin !== ORIGIN) return tag !== "a" && url.protocol !== "data:";
        const file = fileAt(url.pathname, base);
        if (file === null || !files.has(file)) return true;
        return url.hash !== "" && !pages.get(file)?.ids.has(decodeURIComponent(url.hash.slice(1)));
      })
      .map(({ target }) => `${page}: ${target}`),
  );
}

function readPage(path: string) {
  const ids = new Set<string | null>();
  const references: { tag: string; target: string }[] = [];
  new HTMLRewriter()
    .on("*", {
      element(element) {
        ids.add(element.getAttribute("id"));
        const target = element.getAttribute("href") ?? element.getAttribute("src");
        if (target !== null) references.push({ tag: element.tagName, target });
      },
    })
    .transform(readFileSync(path, "utf8"));
  return { ids, references };
}
