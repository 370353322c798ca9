/** Writes the notes of a release from its section of the changelog. */
import { semanticVersion } from "../released-names.ts";

export interface Release {
  /** The version of the packages: `0.9.0`, or one with a tilde for a trial or a commit without the tag. */
  readonly version: string;
  readonly commit: string;
  /** The URL at which the release's directory is served, without a slash at its end. */
  readonly address: string;
  /** The name of the images, without a tag. */
  readonly registry: string;
  readonly isTrial: boolean;
}

export const TRIAL_NOTICE =
  "This is a trial: it was made with UNTESTED=1, so its tests may not have passed. Do not use it in production.";

/** @throws {Error} if the changelog has no section for the version. */
export function notesOf(changelog: string, { version, commit, address, registry, isTrial }: Release): string {
  const [number = ""] = version.split("~");
  const section = changelog.split(/^## /m).find((each) => each.split(/\s/)[0] === number);
  if (section === undefined)
    throw new Error(`CHANGELOG.md has no section '## ${number}'. Write it, and commit it.`);
  const changes = section
    .slice(section.indexOf("\n"))
    .trim()
    .replaceAll(/^#(?=##)/gm, "")
    // The notes are also read away from the repository, so their links lead to the manual's site.
    .replaceAll("](#", "](CHANGELOG.md#")
    .replaceAll(/\]\(([^):#]+?)(?:\.md)?(?=[#)])/g, (_, path: string) => {
      return `](${address}/manual/${path.replace(/(?<=^|\/)README$/, "index")}.html`;
    });
  const image = `${registry}:${semanticVersion(version)}`;
  const paragraphs = [
    `# guacamole ${version}`,
    ...(isTrial ? [`**${TRIAL_NOTICE}**`] : []),
    changes,
    "## Images",
    `\`${image}-sidecar\` and \`${image}-postgres\` are for x86-64 only.`,
    "## Source",
    `Built from commit \`${commit}\`. There, \`make package PACKAGE_VERSION=${version} REGISTRY=${registry}\` rebuilds the executables and packages.`,
  ];
  return `${paragraphs.join("\n\n")}\n`;
}
