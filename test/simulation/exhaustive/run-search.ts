/**
 * Runs searches of `searches.ts`, and prints a line for each, or the shortest trace to a broken law. It exits with 0 only if all are safe.
 *
 *   bun test/simulation/exhaustive/run-search.ts three-heal zones-lag [--without "a safeguard of safeguards.ts"] [--states-max 1000]
 */
import { readFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { SAFEGUARDS } from "./safeguards.ts";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  // This many states need about 8 GB.
  options: { without: { type: "string" }, "states-max": { type: "string", default: "12000000" } },
});

/** Changes the text of source files as they are loaded. No file is touched. */
function changeSource(
  changes: readonly { readonly file: string; readonly change: (text: string) => string }[],
): void {
  for (const [file, own] of Map.groupBy(changes, (each) => each.file)) {
    const load = ({ path }: { path: string }) => ({
      loader: "ts" as const,
      contents: own.reduce((text, { change }) => change(text), readFileSync(path, "utf8")),
    });
    Bun.plugin({
      name: file,
      setup: (build) => void build.onLoad({ filter: new RegExp(`/src/${file}$`) }, load),
    });
  }
}

function removalOf(name: string) {
  const safeguard = SAFEGUARDS[name];
  if (safeguard === undefined) throw new Error(`safeguards.ts has no safeguard '${name}'`);
  return safeguard.removal.map(({ file, find, replace }) => {
    const change = (text: string) => {
      if (text.split(find).length !== 2)
        throw new Error(`src/${file} has not exactly one '${find}': update safeguards.ts`);
      return text.replace(find, () => replace);
    };
    return { file, change };
  });
}

changeSource([
  ...(values.without === undefined ? [] : removalOf(values.without)),
  // The watch's fields are a part of the world, so the search must be able to copy them.
  { file: "agent/safety/synchronous-watch.ts", change: (text) => text.replaceAll("#", "") },
]);

// These load the source, and so must come after its changes.
const { explore } = await import("./explore.ts");
const { SEARCHES } = await import("./searches.ts");

const unknown = positionals.filter((name) => !Object.hasOwn(SEARCHES, name));
if (positionals.length === 0 || unknown.length > 0)
  throw new Error(`name some of these searches: ${Object.keys(SEARCHES).join(", ")}`);

for (const [name, bounds] of Object.entries(SEARCHES).filter(([each]) => positionals.includes(each))) {
  const before = process.cpuUsage();
  const { verdict, stateCount, depth, report } = explore(bounds, Number(values["states-max"]));
  const { user, system } = process.cpuUsage(before);
  const seconds = ((user + system) / 1e6).toFixed(1);
  process.stdout.write(
    `${name}: ${verdict}, ${stateCount} states, ${depth} steps deep, ${seconds} s of processor time\n${report}`,
  );
  if (verdict !== "safe") process.exitCode = 1;
}
