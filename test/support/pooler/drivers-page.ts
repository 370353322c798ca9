/** The tables of docs/reference/drivers.md, from the results of the drivers' clients. */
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

/** A row for each driver, and a column for each step. Only results that differ name their ways. */
export function expectResultsOnPage(clients: readonly DriverClient[]): void {
  const steps = [...new Set(clients.flatMap(({ results }) => [...results.keys()]))];
  const cell = (driver: Driver, step: string) => {
    const groups = grouped(
      clients.flatMap((client) => {
        const result = client.results.get(step);
        return client.driver === driver && result !== undefined ? [[client.way, result] as const] : [];
      }),
    );
    return groups.map(([ways, text]) => (groups.length === 1 ? text : `*${ways}:* ${text}`)).join("; ");
  };
  const rows = DRIVERS.map((driver) => [driver.name, ...steps.map((step) => cell(driver, step))]);
  expectGenerated(PAGE, "results", markdownTable(["driver", ...steps], rows), RECORDING);
}

/** @param stringOf with the manual's names and addresses. */
export function expectStringsOnPage(
  clients: readonly DriverClient[],
  stringOf: (client: DriverClient) => Printed,
): void {
  const rows = DRIVERS.flatMap((driver) => {
    const texts = clients
      .filter((client) => client.driver === driver)
      .map((client) => {
        const { dsn, options } = stringOf(client);
        return [client.way, `\`${dsn}\`${options === undefined ? "" : ` with \`${options}\``}`] as const;
      });
    return grouped(texts).map((group, at) => [
      ...(at === 0 ? [driver.name, `\`${driver.format}\``] : ["", ""]),
      ...group,
    ]);
  });
  const header = ["driver", "`--format`", "way", "string and options"];
  expectGenerated(PAGE, "strings", markdownTable(header, rows), RECORDING);
}
