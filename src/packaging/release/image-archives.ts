/** Takes the OCI archives that podman has saved into a release. */
import { readdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { parseJson } from "../../base/nesting.ts";
import { run, write } from "../package-tree.ts";

interface Descriptor {
  readonly digest: string;
  readonly annotations?: Readonly<Record<string, string>>;
}

const pathOf = ({ digest }: Descriptor): string => `blobs/${digest.replace(":", "/")}`;

/** Each archive also gets Docker's `manifest.json`, without which `docker load` needs containerd's image store. */
export function moveImageArchives(from: string, to: string): void {
  for (const archive of readdirSync(from)) {
    const read = (path: string) => parseJson(run(["tar", "-xOf", archive, path], from));
    const [image] = (read("index.json") as { manifests: [Descriptor] }).manifests;
    const { config, layers } = read(pathOf(image)) as { config: Descriptor; layers: Descriptor[] };
    const name = image.annotations?.["org.opencontainers.image.ref.name"];
    const manifest = { Config: pathOf(config), RepoTags: [name], Layers: layers.map(pathOf) };
    write(join(from, "manifest.json"), JSON.stringify([manifest]));
    run(["tar", "--append", "--owner=root:0", "--group=root:0", "-f", archive, "manifest.json"], from);
    renameSync(join(from, archive), join(to, archive));
  }
  rmSync(from, { recursive: true });
}
