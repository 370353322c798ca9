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
import { installLicenceSources, npmComponent, ROOT } from "./component.ts";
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
  const product = { ...npmComponent(ROOT), version, parts: [bunComponent(), ...packages] };
  const sbom = sbomOf(product, manifestAt(ROOT).description);
  return { licences: licences(product), sbom: `${JSON.stringify(sbom, null, 2)}\n` };
}

export function writeNotices(directory: string, notices: Notices): void {
  write(join(directory, "LICENCES.txt"), notices.licences);
  write(join(directory, "sbom.cdx.json"), notices.sbom);
}

if (import.meta.main) {
  const [version = "", directory = ""] = process.argv.slice(2);
  runTarget("image", () => writeNotices(directory, makeNotices(version)));
}
