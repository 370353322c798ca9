import axe from "axe-core";
import type { Page } from "playwright-core";
import { NARROW, WIDE } from "./open-console.ts";

/** axe-core's findings, and whether the page is wider than its window: wide and light, then narrow and dark. */
export async function judgePage(page: Page): Promise<readonly string[]> {
  // The page's policy does not apply to the debugger.
  if (await page.evaluate("typeof axe === 'undefined'")) await page.evaluate(axe.source);
  const found: string[] = [];
  for (const [size, colorScheme] of [
    [NARROW, "dark"],
    [WIDE, "light"],
  ] as const) {
    await page.setViewportSize(size);
    await page.emulateMedia({ colorScheme });
    await page.evaluate("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))");
    const { violations } = await page.evaluate<axe.AxeResults>(
      "axe.run({ preload: false, rules: { 'target-size': { enabled: true } } })",
    );
    found.push(
      ...violations.flatMap(({ id, nodes }) =>
        nodes.map(({ html, failureSummary }) => `${colorScheme} ${id}: ${html} ${failureSummary}`),
      ),
    );
    if ((await page.evaluate<number>("document.documentElement.scrollWidth")) > size.width)
      found.push(`it is wider than ${size.width}`);
  }
  return found;
}
