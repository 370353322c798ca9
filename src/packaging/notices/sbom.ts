/** Describes what the executables are made of, as a software bill of materials (SBOM) in CycloneDX's format. */
import type { Component } from "./component.ts";

interface Entry {
  readonly component: Component;
  /** It begins with the container's reference, because two bundles may contain the same package. */
  readonly reference: string;
  readonly parts: readonly Entry[];
}

/** Scanners find nothing inside a compiled executable, so this is their only source. */
export function sbomOf(product: Component, description: string | undefined): object {
  const { name, version, license } = product;
  const parts = product.parts.map((part) => entryOf(part, ""));
  // The list is flat, because some scanners skip nested components. `dependencies` says what contains what.
  const entries = parts.flatMap(flatten);
  return {
    bomFormat: "CycloneDX",
    specVersion: "1.5",
    version: 1,
    metadata: {
      component: {
        ...{ type: "application", "bom-ref": name, name, version, description },
        licenses: [{ expression: license }],
      },
    },
    components: entries.map(describe),
    dependencies: [{ reference: name, parts }, ...entries]
      .filter((entry) => entry.parts.length > 0)
      .map((entry) => ({ ref: entry.reference, dependsOn: entry.parts.map((part) => part.reference) })),
  };
}

function entryOf(component: Component, prefix: string): Entry {
  const reference = prefix + packageUrl(component);
  return { component, reference, parts: component.parts.map((part) => entryOf(part, `${reference}|`)) };
}

function flatten(entry: Entry): readonly Entry[] {
  return [entry, ...entry.parts.flatMap(flatten)];
}

function packageUrl({ name, version, website, isOwn }: Component): string {
  const path =
    website === null && !isOwn ? `npm/${name.replace("@", "%40")}` : `generic/${name.toLowerCase()}`;
  return version === null ? `pkg:${path}` : `pkg:${path}@${version}`;
}

function describe({ component, reference }: Entry): object {
  const { name, version, license, website } = component;
  return {
    // Bun is listed as a library too, because Syft skips a component of the type `platform`.
    type: "library",
    "bom-ref": reference,
    name,
    ...(version === null ? {} : { version }),
    purl: packageUrl(component),
    licenses: [{ expression: license }],
    ...(website === null ? {} : { externalReferences: [{ type: "website", url: website }] }),
  };
}
