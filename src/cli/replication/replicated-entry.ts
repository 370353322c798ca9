/** Shared by `guacamole publication` and `guacamole subscription`. */

import { type OutputFormat, openClient, printResult } from "../client/client-command.ts";
import type { CliPorts } from "../client/ports.ts";
import { renderTable, withoutControls } from "../client/render-table.ts";
import { awaitDeclared, type DeclaredDocument, lookUntil } from "../roles/await-declared.ts";

export interface Entry extends DeclaredDocument {
  readonly database: string;
  readonly name: string;
}

export interface Place {
  /** Of the list. */
  readonly path: string;
  readonly database: string;
  readonly name: string;
}

type Connected = Parameters<typeof openClient>[1] & { readonly output: OutputFormat };

export function pathOf({ path, database, name }: Place): string {
  return `${path}/${encodeURIComponent(database)}/${encodeURIComponent(name)}`;
}

/** Sends the declaration, waits for it unless `--no-wait` was given, and prints the result. */
export async function saveEntry<One extends Entry>(
  ports: CliPorts,
  options: Connected & { readonly wait: boolean },
  noun: "publication" | "subscription",
  place: Place,
  wish: object,
  render: (one: One) => string,
): Promise<void> {
  const client = await openClient(ports, options);
  const saved = await client.put<One>(pathOf(place), wish, { idempotencyKey: ports.newId() });
  const shown = options.wait ? await awaitDeclared<One>(ports, client, pathOf(place), noun) : saved;
  printResult(ports, options.output, shown, render);
}

/** Drops it, and prints those that are left. It waits for the primary, so that the same name can be set anew. */
export async function dropEntry<One extends Entry>(
  ports: CliPorts,
  options: Connected,
  place: Place,
  render: (all: readonly One[]) => string,
): Promise<void> {
  const client = await openClient(ports, options);
  const isDropped = (all: readonly One[]) =>
    !all.some(
      ({ database, name, state }) =>
        database === place.database && name === place.name && state === "pending",
    );
  const first = await client.delete<One[]>(pathOf(place), { idempotencyKey: ports.newId() });
  const left = isDropped(first)
    ? first
    : await lookUntil(ports, () => client.get<One[]>(place.path), isDropped);
  printResult(ports, options.output, left, render);
}

/** A table, with the reason where something is not as declared. */
export function renderEntries<One extends Entry>(
  noun: string,
  heads: readonly string[],
  entries: readonly One[],
  cellsOf: (one: One) => readonly string[],
): string {
  if (entries.length === 0) return `No ${noun} is declared.\n`;
  const rows = entries.map((one) => [
    one.database,
    one.name,
    one.state,
    ...cellsOf(one),
    withoutControls(one.reason ?? ""),
  ]);
  return renderTable(["database", noun, "state", ...heads, ""], rows);
}
