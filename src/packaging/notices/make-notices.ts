/**
 * Makes the two files that accompany each copy of the executable: its licences and its SBOM.
 *
 * Usage: `make-notices.ts VERSION DIRECTORY`, with which `make image` puts them into its build context.
 */
import { join } from "node:path";
import { manifestAt, runtimeDependencies } from "../dependencies.ts";
import { write } from "../package-tree.ts";
import { runTarget } from "../release/release-inputs.ts";
import { bunComponent } from "./bun-runtime.ts";
import { type Component, installLicenceSources, npmComponent, ROOT } from "./component.ts";
import { licences } from "./licences.ts";
import { sbomOf } from "./sbom.ts";
import { swaggerUiComponent } from "./swagger-ui.ts";

export interface Notices {
  readonly licences: string;
  readonly sbom: string;
}

/** @throws {Error} if a component's licence is unknown, or the list of Bun's libraries is for another Bun. */
export function makeNotices(version: string): Notices {
  installLicenceSources();
  const packages = runtimeDependencies(ROOT).map(({ name, directory }) =>
    name === "swagger-ui-dist" ? swaggerUiComponent(directory) : npmComponent(directory),
  );
  const own = { ...npmComponent(ROOT), version };
  const product = { ...own, parts: [moduleComponent(own), bunComponent(), ...packages] };
  const sbom = sbomOf(product, manifestAt(ROOT).description);
  return { licences: licences(product), sbom: `${JSON.stringify(sbom, null, 2)}\n` };
}

/** The module becomes a file of its own on each host, where it has the name by which PostgreSQL lists it. */
function moduleComponent(own: Component): Component {
  const notice = `This is the module hold-cancel.so, which guacamole loads into PostgreSQL. It is
compiled from guacamole's src/postgres/failover/hold-cancel.c, and links no library.`;
  return { ...own, name: "guacamole_hold_cancel", isOwn: true, texts: [["notice", notice], ...own.texts] };
}

export function writeNotices(directory: string, notices: Notices): void {
  write(join(directory, "LICENCES.txt"), notices.licences);
  write(join(directory, "sbom.cdx.json"), notices.sbom);
}

if (import.meta.main) {
  const [version = "", directory = ""] = process.argv.slice(2);
  runTarget("image", () => writeNotices(directory, makeNotices(version)));
}
