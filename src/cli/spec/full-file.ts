/** Renders the spec file from which the same cluster can be rebuilt, for `guacamole spec export --full`. */
import type { FullSpecDocument } from "../../api/spec/full-spec-routes.ts";
import { isRecord, mapValues } from "../../base/records.ts";
import { quoteConninfoValue } from "../../cluster/conninfo-value.ts";
import { hasMask, MASK } from "../../cluster/spec/secrets.ts";
import { withoutControls } from "../client/render-table.ts";
import { renderYamlWithComments, SECTION_COMMENTS } from "./spec-file.ts";

export interface FullExport {
  readonly content: Readonly<Record<string, unknown>>;
  /** The lines of the comment at the top of the file. */
  readonly head: readonly string[];
}

const COMMENTS = {
  initialize: " How the data is made. It counts only for a cluster that has none.",
  follow: " The server that a cluster without data copies, and follows.",
  sites: " What each of the linked clusters has for itself, by its name.",
  ...SECTION_COMMENTS,
};

const CA_FILE = "source-ca.crt";
/** The length limit for the name of a secret's file, well below the limit of file systems. */
const SECRET_FILE_NAME_LENGTH_MAX = 150;

/**
 * Builds the content of the exported file. Equal clusters give equal files. Each secret is replaced by a
 * reference to a file, and the comment at the top lists these files.
 */
export function fullExportOf({
  name,
  spec,
  initialize,
  link,
  source,
  notices,
}: FullSpecDocument): FullExport {
  const secrets = new SecretFiles();
  const { access, declared, ...siteSections } = secrets.replaceMasks(spec, []) as Record<string, unknown>;
  const sharedSections = { ...(initialize && { initialize }), access, declared };
  const content =
    link === null
      ? { ...sharedSections, ...siteSections, ...(source && { follow: followBlockOf(source, secrets) }) }
      : { ...sharedSections, sites: sitesOf(name, siteSections, link, secrets) };
  const notes = [
    ...(link === null
      ? []
      : [
          `The settings of ${link.other} are not known here: take its block from the same command on that site.`,
        ]),
    ...(spec.backups?.archive == null
      ? []
      : ["Another cluster needs an archive of its own: change backups.archive."]),
    ...(source?.hasCaCertificate === true
      ? [`Write the path of the source's CA in place of ${CA_FILE}.`]
      : []),
    ...notices,
  ];
  const headerLines = [
    "All that builds this cluster again: name it in [cluster] spec-file, or run 'guacamole init --file FILE'.",
    "It has neither the data, nor tokens, nor what is in the hosts' guacamole.toml.",
    ...notes,
    ...secrets.describe(),
  ];
  return { content, head: headerLines };
}

/** Renders the exported file as YAML with comments. */
export function renderFullExport({ content, head: headerLines }: FullExport): string {
  const orderedEntries = Object.keys(COMMENTS).flatMap((key) =>
    content[key] === undefined ? [] : [[key, content[key]]],
  );
  const comment = headerLines.map((line) => ` ${withoutControls(line)}`).join("\n");
  return renderYamlWithComments(Object.fromEntries(orderedEntries), comment, COMMENTS);
}

function sitesOf(
  name: string,
  siteSections: object,
  { other, isFollowing, hosts }: NonNullable<FullSpecDocument["link"]>,
  secrets: SecretFiles,
) {
  const secret = secrets.add(["link"], "the same on both sites; 'openssl rand -hex 32' makes one");
  return isFollowing
    ? { [other]: {}, [name]: { ...siteSections, follow: { site: other, hosts, secret } } }
    : { [name]: siteSections, [other]: { follow: { site: name, hosts, secret } } };
}

function followBlockOf(source: NonNullable<FullSpecDocument["source"]>, secrets: SecretFiles) {
  const { hosts, user, tls, password, hasCaCertificate, slot } = source;
  const addresses = hosts.map((each) => /^\[?(.*?)\]?:(\d+)$/.exec(each) ?? [each, each, "5432"]);
  const pairs = [
    `host=${addresses.map(([, host]) => host).join()}`,
    `port=${addresses.map(([, , port]) => port).join()}`,
    `user=${quoteConninfoValue(user)}`,
    `sslmode=${tls}`,
    ...(hasCaCertificate ? [`sslrootcert=${CA_FILE}`] : []),
  ];
  return {
    source: pairs.join(" "),
    ...(password === null
      ? {}
      : { password: secrets.add(["source"], `the password of ${user} on the source`) }),
    ...(slot === null ? {} : { slot }),
  };
}

/** Collects the files with secrets that the user of the export has to provide. */
class SecretFiles {
  /** Maps each file's path to a description of the secret that belongs in it. */
  readonly #descriptions = new Map<string, string>();

  replaceMasks(value: unknown, path: readonly string[]): unknown {
    if (Array.isArray(value)) return value.map((each, at) => this.replaceMasks(each, [...path, `${at + 1}`]));
    if (isRecord(value)) return mapValues(value, (each, key) => this.replaceMasks(each, [...path, key]));
    if (typeof value !== "string" || (value !== MASK && !hasMask(value))) return value;
    return this.add(path.slice(1), `${value === MASK ? "" : "the whole value of "}${path.join(".")}`);
  }

  /**
   * Registers a file for the secret at `path`, and returns the reference to it. A role's name may contain any
   * character, so two paths may give the same file name. The later file then gets a suffix.
   */
  add(path: readonly string[], description: string): { readonly file: string } {
    const name = `secrets/${path
      .join(".")
      .replace(/[^\w.-]/g, "_")
      .slice(0, SECRET_FILE_NAME_LENGTH_MAX)}`;
    const file = this.#descriptions.has(name) ? `${name}~${this.#descriptions.size}` : name;
    this.#descriptions.set(file, description);
    return { file };
  }

  describe(): readonly string[] {
    const lines = [...this.#descriptions].map(([file, description]) => `  ${file}: ${description}`);
    return lines.length === 0
      ? []
      : ["Secrets are not exported. Provide these files, beside this one:", ...lines];
  }
}
