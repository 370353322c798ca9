/** Describes what the executables are made of, as a software bill of materials (SBOM) in CycloneDX's format. */
import { manifestAt, runtimeDependencies } from "../dependencies.ts";

/** Scanners find nothing inside a compiled executable, so this is their only source. */
export function sbomOf(root: string, version: string): object {
  const { name, description, license } = manifestAt(root);
  // The Bun that runs this script has also compiled the executables, which contain it.
  const bun = { ...npmComponent("bun", Bun.version, "MIT"), type: "platform" };
  const libraries = runtimeDependencies(root).map((each) =>
    npmComponent(each.name, each.version, each.license),
  );
  return {
    bomFormat: "CycloneDX",
    specVersion: "1.5",
    version: 1,
    metadata: {
      component: { type: "application", name, version, description, licenses: [{ expression: license }] },
    },
    components: [bun, ...libraries],
  };
}

function npmComponent(name: string, version: string, license: string): object {
  const purl = `pkg:npm/${name.replace("@", "%40")}@${version}`;
  return { type: "library", "bom-ref": purl, name, version, purl, licenses: [{ expression: license }] };
}
