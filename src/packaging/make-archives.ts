/** Builds the npm package, and the archives of the Helm chart and of the Ansible role. */
import { cpSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { manifestAt } from "./dependencies.ts";
import type { Notices } from "./notices/make-notices.ts";
import { normalizeTree, run, write } from "./package-tree.ts";
import { nameImages, semanticVersion } from "./released-names.ts";

const ROOT = join(import.meta.dir, "../..");
const REPRODUCIBLE_TAR = [
  ...["tar", "--create", "--format=gnu", "--sort=name", "--owner=0", "--group=0", "--numeric-owner"],
  "--use-compress-program=gzip -9n",
];

/** Builds the npm package. The package has no dependencies, because the executable contains everything. */
export function buildNpmPackage(version: string, executable: string, notices: Notices, output: string): void {
  const tree = join(output, "tree");
  const { name, description, license } = manifestAt(ROOT);
  const manifest = {
    ...{ name, version: semanticVersion(version), description, license },
    ...{ bin: { guacamole: "guacamole" }, os: ["linux"], cpu: [process.arch] },
  };
  write(join(tree, "package.json"), `${JSON.stringify(manifest, null, 2)}\n`);
  for (const each of ["README.md", "LICENSE"]) write(join(tree, each), readFileSync(join(ROOT, each)));
  write(join(tree, "LICENCES"), notices.licences);
  write(join(tree, "sbom.cdx.json"), notices.sbom);
  write(join(tree, "guacamole"), readFileSync(executable), 0o755);
  run(["npm", "pack", tree, "--pack-destination", output]);
  rmSync(tree, { recursive: true });
}

/** Builds what `helm package` builds, with `tar`, so that no Helm is needed and the bytes are reproducible. */
export function buildChart(version: string, output: string, registry: string | null): void {
  const chartVersion = semanticVersion(version);
  packFolder("helm", `helm-guacamole-${chartVersion}.tgz`, output, (folder) => {
    const named = (file: string) => nameImages(readFileSync(join(folder, file), "utf8"), version, registry);
    write(join(folder, "values.yaml"), named("values.yaml"));
    const chart = named("Chart.yaml");
    write(join(folder, "Chart.yaml"), chart.replace(/^version: .*/m, `version: ${chartVersion}`));
  });
}

export function buildRole(version: string, output: string): void {
  packFolder("ansible", `ansible-guacamole-${semanticVersion(version)}.tar.gz`, output);
}

/** Packs a copy of the folder `TOOL/guacamole`, after `adjust` has changed the copy. */
function packFolder(tool: string, name: string, output: string, adjust?: (folder: string) => void): void {
  const tree = join(output, "tree");
  cpSync(join(import.meta.dir, tool), tree, { recursive: true });
  adjust?.(join(tree, "guacamole"));
  normalizeTree(tree);
  run([...REPRODUCIBLE_TAR, `--file=../${name}`, "guacamole"], tree);
  rmSync(tree, { recursive: true });
}
