/** The results and the strings of docs/reference/drivers.md, from the results of the drivers' clients. */
import { expectGenerated, markdownTable } from "../generated.ts";
import { DRIVERS, type Driver, type Printed } from "../status/drivers.ts";
import type { DriverClient, Way } from "./driver-client.ts";

const PAGE = "docs/reference/drivers.md";
const RECORDING = "make record TESTS=test/e2e/pooler/both-ports.test.ts";

const WAY_NAMES: Readonly<Record<Way, string>> = {
  direct: "direct",
  session: "session",
  transaction: "transaction",
  uncured: "transaction without the workaround",
};

/** The ways that have each text, in their order. */
function grouped(
  texts: readonly (readonly [Way, string])[],
): readonly (readonly [ways: string, text: string])[] {
  return [...Map.groupBy(texts, ([, text]) => text)].map(([text, all]) => [
    all.map(([way]) => WAY_NAMES[way]).join(", "),
    text,
  ]);
}

/** The drivers' versions, and a row for each result other than "works", with the drivers that have it. */
export function expectResultsOnPage(clients: readonly DriverClient[]): void {
  const resultsOf = (driver: Driver, step: string) =>
    grouped(
      clients.flatMap((client) => {
        const result = client.results.get(step);
        return client.driver === driver && result !== undefined ? [[client.way, result] as const] : [];
      }),
    );
  const steps = new Set(clients.flatMap(({ results }) => [...results.keys()]));
  steps.delete("version");
  const rows = [...steps].flatMap((step) => {
    const found = DRIVERS.flatMap((driver) => {
      const groups = resultsOf(driver, step);
      return groups
        .filter(([, result]) => result !== "works")
        .map(([ways, result]) => ({ name: driver.name, ways: groups.length === 1 ? "any" : ways, result }));
    });
    return [...Map.groupBy(found, ({ ways, result }) => `${ways}\n${result}`)].map(([cells, all]) => [
      step,
      all.length === DRIVERS.length ? "all" : all.map(({ name }) => name).join(", "),
      ...cells.split("\n"),
    ]);
  });
  const versions = DRIVERS.flatMap((driver) =>
    resultsOf(driver, "version").map(([, version]) => `${driver.name} ${version}`),
  );
  const table = markdownTable(["test", "drivers", "connection", "result"], rows);
  expectGenerated(PAGE, "results", `${table}\n\nThe tested versions are ${versions.join(", ")}.`, RECORDING);
}

/**
 * A section for each driver, because the strings are too long for a table.
 *
 * @param stringOf with the manual's names and addresses.
 */
export function expectStringsOnPage(
  clients: readonly DriverClient[],
  stringOf: (client: DriverClient) => Printed,
): void {
  const sections = DRIVERS.map((driver) => {
    const texts = clients
      .filter((client) => client.driver === driver)
      .map((client) => {
        const { dsn, options } = stringOf(client);
        return [client.way, `\`${dsn}\`${options === undefined ? "" : ` with \`${options}\``}`] as const;
      });
    const items = grouped(texts).map(([ways, text]) => `- **${ways}:** ${text}`);
    return `### ${driver.name}\n\nUse \`--format ${driver.format}\`.\n\n${items.join("\n")}`;
  });
  expectGenerated(PAGE, "strings", sections.join("\n\n"), RECORDING);
}
