/** The manual's site, served by a plain file server below a path, and read in a real browser. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { existsSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { write } from "../../src/packaging/package-tree.ts";
import { makeSite } from "../../src/packaging/site/make-site.ts";
import { listen, whyNoBrowser, withBrowser } from "../support/browser.ts";
import { judgePage } from "../support/console/judge-page.ts";
import { NARROW, newTab } from "../support/console/open-console.ts";
import { listFiles, ROOT } from "../support/source-tree.ts";
import { deadLinks, fileAt } from "./dead-links.ts";
import { openSearch } from "./open-search.ts";
import { SEARCHES } from "./searches.ts";
import { whyNoGenerator } from "./tools.ts";

const BASE = "/guacamole/manual/";
const TOP_PAGES = ["README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"];
const FOLDERS = ["../../docs", "../../roadmap"].map((folder) => join(import.meta.dir, folder));
const lack = whyNoGenerator() ?? whyNoBrowser();

const scratch = mkdtempSync(join(tmpdir(), "guacamole-site-"));
afterAll(() => rmSync(scratch, { recursive: true, force: true }));

function runMakeSite(...args: readonly string[]): { exitCode: number | null; stderr: string } {
  const done = Bun.spawnSync([process.execPath, join(ROOT, "src/packaging/site/make-site.ts"), ...args]);
  return { exitCode: done.exitCode, stderr: `${done.stderr}` };
}

/** Fails if a page logs an error, or asks for anything that the site does not have. */
async function visit(
  site: string,
  use: (page: Page, open: (path: string) => Promise<void>) => Promise<void>,
): Promise<void> {
  await using server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    async fetch({ url }) {
      const path = fileAt(new URL(url).pathname, BASE);
      const file = path === null ? null : Bun.file(join(site, path));
      return (await file?.exists()) ? new Response(file) : new Response(null, { status: 404 });
    },
  });
  await withBrowser(async (browser) => {
    const page = await newTab(browser);
    const complaints = listen(page, server.url.origin);
    await use(page, async (path) => {
      await page.goto(`${server.url.origin}${BASE}${path}`);
      // Buttons work only once Vue has taken the page over.
      await page.waitForFunction("document.querySelector('#app').__vue_app__ !== undefined");
    });
    expect(complaints).toEqual([]);
  });
}

/** Searches, and follows the result, which must be among the first five. */
async function find(page: Page, query: string, target: string): Promise<void> {
  await page.getByRole("button", { name: "Search", exact: true }).click();
  await page.locator("#localsearch-input").fill(query);
  await page.locator(`#localsearch-list > li:nth-child(-n+5) > a[href="${BASE}${target}"]`).click();
  await page.waitForURL(`**${BASE}${target}`);
  const heading = `document.getElementById(${JSON.stringify(target.split("#")[1])})`;
  await page.waitForFunction(
    `(top => top >= 0 && top < innerHeight)(${heading}?.getBoundingClientRect().top)`,
  );
}

describe.skipIf(lack !== null)(`the manual's site (${lack ?? "in Chromium"})`, () => {
  const site = join(scratch, "manual");
  beforeAll(() => expect(runMakeSite(site, BASE)).toEqual({ exitCode: 0, stderr: "" }));

  const pages = listFiles()
    .filter(
      ({ path, absolutePath }) =>
        TOP_PAGES.includes(path) ||
        (path.endsWith(".md") && FOLDERS.some((folder) => absolutePath.startsWith(`${folder}/`))),
    )
    .map(({ path }) => path.replace("README.md", "index.md").replace(/\.md$/, ".html"));

  test("has every page, and no dead link", () => {
    expect(pages.length).toBeGreaterThan(50);
    expect(pages.filter((page) => !existsSync(join(site, page)))).toEqual([]);
    expect(deadLinks(site, BASE)).toEqual([]);
  });

  test("has every page of the manual in its sidebar", () =>
    visit(site, async (page, open) => {
      await open("");
      const listed = await page.evaluate<string[]>(
        "[...document.querySelectorAll('.VPSidebar a')].map((link) => link.pathname)",
      );
      const manual = pages.filter((path) => path.startsWith("docs/") && path !== "docs/index.html");
      expect(manual.filter((path) => !listed.includes(`${BASE}${path}`))).toEqual([]);
      expect(await page.locator(".VPSidebar h2").allTextContents()).toEqual([
        "Start",
        "Deploy",
        "Operate",
        "Automate",
        "Look up",
        "The project",
      ]);
    }));

  test("finds a command, a key, a warning and an environment variable", () =>
    visit(site, async (page, open) => {
      await open("");
      await find(page, "switchover", "docs/reference/commands.html#switchover");
      await find(page, "data-dir", "docs/reference/configuration.html#postgres");
      await find(page, "pages-damaged", "docs/reference/warnings.html#pages-damaged");
      await page.setViewportSize(NARROW);
      await find(page, "GUACAMOLE_CLIENT_KEY", "docs/reference/commands.html#shared-options");
    }));

  test("has the answer to each of a DBA's questions among the first four results", async () => {
    const search = await openSearch(site);
    const unanswered = Object.entries(SEARCHES).flatMap(([question, answers]) => {
      const results = search(question)
        .slice(0, 4)
        .map((url) => url.replace(`${BASE}docs/`, "").replace(".html", ""));
      return answers.some((answer) => results.includes(answer)) ? [] : [{ question, results }];
    });
    expect(unanswered).toEqual([]);
  });

  test("passes axe, light and dark", () =>
    visit(site, async (page, open) => {
      for (const path of ["", "docs/", "docs/guide/backups.html", "docs/reference/configuration.html"]) {
        await open(path);
        // The theme fades from light to dark, and axe would measure the colours in between.
        await page.addStyleTag({ content: "* { transition: none !important }" });
        expect({ path, findings: await judgePage(page) }).toEqual({ path, findings: [] });
      }
    }));

  test("has no table that is cut off on a desktop", () =>
    visit(site, async (page, open) => {
      const cutOff: string[] = [];
      for (const path of pages) {
        await open(path);
        const headers = await page.evaluate<string[]>(
          "[...document.querySelectorAll('main table')].filter((table) => table.scrollWidth > table.clientWidth + 1).map((table) => table.rows[0].innerText)",
        );
        cutOff.push(...headers.map((header) => `${path}: ${header}`));
      }
      expect(cutOff).toEqual([]);
    }));

  test("has no page that is wider than a phone, or that logs an error", () =>
    visit(site, async (page, open) => {
      await page.setViewportSize(NARROW);
      const wider: string[] = [];
      for (const path of pages) {
        await open(path);
        if ((await page.evaluate<number>("document.documentElement.scrollWidth")) > NARROW.width)
          wider.push(path);
      }
      expect(wider).toEqual([]);
    }));
});

describe.skipIf(lack !== null)(`a site of planted pages (${lack ?? "in Chromium"})`, () => {
  const root = join(scratch, "planted");
  const site = join(scratch, "planted-site");
  const TEXTS = ["a <name> and {{ 1 + 1 }} b", "a set {one}", "<script>alert(1)</script>"];

  beforeAll(() => {
    for (const name of TOP_PAGES) write(join(root, name), `# ${name}\n`);
    write(join(root, "src/values.yaml"), "image: {{ .Values.image }}\n");
    write(
      join(root, "docs/README.md"),
      [
        "# Planted",
        "<!-- a comment -->",
        ...TEXTS,
        "`{{ code }}`",
        "## 0.6.0: `pg_hba.conf` & `<name>`",
        "## Twice",
        "## Twice",
        "[a](#060-pg_hbaconf--name) [b](#twice-1) [dead](#thrice) [a file](../src/values.yaml) [a folder](../src)",
      ].join("\n\n"),
    );
    makeSite(root, site, BASE);
  });

  test("has GitHub's anchors, and its one dead link is found", () =>
    expect(deadLinks(site, BASE)).toEqual(["docs/index.html: #thrice"]));

  test("shows text as it is written, and a linked file as a page", () =>
    visit(site, async (page, open) => {
      await open("docs/");
      const text = await page.locator("main").textContent();
      for (const expected of [...TEXTS, "{{ code }}", "a folder"]) expect(text).toContain(expected);
      expect(text).not.toContain("a comment");
      await page.locator("main").getByRole("link", { name: "a file" }).click();
      await page.getByText("image: {{ .Values.image }}").waitFor();
    }));

  test("replaces an earlier site", () => {
    write(join(site, "outdated.html"), "");
    makeSite(root, site, "/");
    expect(existsSync(join(site, "outdated.html"))).toBe(false);
    expect(deadLinks(site, "/")).toEqual(["docs/index.html: #thrice"]);
  });
});

test("a directory with other files and a wrong base path are refused, and nothing changes", () => {
  const taken = join(scratch, "taken");
  write(join(taken, "notes.txt"), "");
  expect(runMakeSite(taken)).toEqual({ exitCode: 1, stderr: expect.stringContaining(taken) });
  expect(runMakeSite(join(taken, "new"), "manual")).toEqual({
    exitCode: 1,
    stderr: expect.stringContaining("'manual'"),
  });
  expect(readdirSync(taken)).toEqual(["notes.txt"]);
});
