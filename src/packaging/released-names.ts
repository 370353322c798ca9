/** Writes a release's address, version and images into texts that have placeholders or local names in the repository. */

/** A registry's host has a dot or a port, or is localhost. Docker takes anything else for a user of Docker Hub. */
const IMAGE_NAME =
  /^(?:localhost|[a-z0-9-]+(?=:)|[a-z0-9-]+(?:\.[a-z0-9-]+)+)(?::\d+)?(?:\/[a-z0-9]+(?:(?:\.|__?|-+)[a-z0-9]+)*)+$/;
const IMAGE_NAME_LENGTH_MAX = 255;

/** npm, Helm and image tags mark a version before a release with a hyphen, where dpkg and rpm have a tilde. */
export const semanticVersion = (version: string): string => version.replace("~", "-");

/** Returns the name of the images without a tag. @throws {Error} if no registry would take it. */
export function parseRegistry(text: string): string {
  if (text.length > IMAGE_NAME_LENGTH_MAX || !IMAGE_NAME.test(text))
    throw new Error(
      `REGISTRY is ${JSON.stringify(text)}, which is no name for images. Write REGISTRY=HOST/PATH, in lower case, without a tag, and with at most ${IMAGE_NAME_LENGTH_MAX} characters.`,
    );
  return text;
}

/** Makes `compose.yaml`, `values.yaml` or `Chart.yaml` name the release's images. Without a registry, the local names stay. */
export function nameImages(text: string, version: string, registry: string | null): string {
  if (registry === null) return text;
  return text
    .replaceAll(/(?<=\{GUACAMOLE_IMAGE:-)[^}]+/g, `${registry}:${semanticVersion(version)}`)
    .replace(/(?<=^ +repository: )guacamole$/m, registry)
    .replace(/(?<=^appVersion: ).*/m, semanticVersion(version));
}

/** Fills in `$RELEASE_URL`, and `VERSION` in the names of the release's files and images. */
export function fillManualPage(text: string, address: string, version: string, registry: string): string {
  return nameImages(text, version, registry)
    .replaceAll("$RELEASE_URL", address)
    .replaceAll("REGISTRY:VERSION", `${registry}:${semanticVersion(version)}`)
    .replaceAll(/(?<=guacamole[_-])VERSION(?=_|-1\.)/g, version)
    .replaceAll(/(?<=guacamole-)VERSION/g, semanticVersion(version));
}
