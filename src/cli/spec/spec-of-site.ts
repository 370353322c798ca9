/**
 * Derives from a spec file what it asks of one cluster. The cluster's block in `sites` is merged over the
 * shared sections, and each reference `{file: PATH}` is replaced by the text of that file.
 */
import { basename, dirname, normalize, resolve } from "node:path";
import type { ProblemDocument } from "../../api/http/problem.ts";
import type { SourceBody } from "../../api/site/site-documents.ts";
import type { SpecFileValidator } from "../../api/spec/spec-form.ts";
import { isRecord, ownProperty, valueAt } from "../../base/records.ts";
import { err, type Result } from "../../base/result.ts";
import { isScramVerifier } from "../../base/scram.ts";
import { hasSecretName, MASK } from "../../cluster/spec/secrets.ts";
import { decodeInput, readTextFile } from "../../disk/text-file.ts";
import { CliError, EXIT } from "../client/exit-code.ts";
import { readSource } from "../site/read-source.ts";
import { coerceToSchema, type FileReferenceReader, type Path } from "./coerce-to-schema.ts";
import { pathOfField, pathsMentionedIn } from "./find-line.ts";
import { EMPTY_YAML_VALUE, type SpecFile, type SpecSections } from "./read-spec.ts";

export interface SiteSpec {
  /** The body of `PUT /v1/spec`. If it is empty, there is nothing to send. */
  readonly sections: SpecSections;
  /**
   * True if the sections contain passwords that were read from files, so that the request needs
   * `?passwords=true`.
   */
  readonly hasPasswords: boolean;
  /** Those passwords, each with its place in the sections and the absolute path of its file. */
  readonly passwords: readonly { readonly path: Path; readonly file: string; readonly value: string }[];
  /**
   * The value of the request's `?fromFiles`: the settings that were read from files, and whose names do not
   * already make them secrets. Undefined if there are none.
   */
  readonly fromFiles: string | undefined;
  /** The body of `POST /v1/cluster/initialize`. */
  readonly initialize: InitializeBlock;
  readonly follow: FollowedSite | FollowedServer | null;
  /** The sites in the file that replicate from this cluster. There is at most one. */
  readonly followers: readonly LinkedSite[];
  /** The paths of the files that hold this cluster's secrets. */
  readonly files: readonly string[];
  /**
   * Returns the file and the line to which a member's refusal of the sections refers, such as "spec.yaml:
   * line 7". Returns only the file's name if the line is not known.
   */
  locationOf(refusal: Pick<ProblemDocument, "detail" | "errors">): string;
}

interface InitializeBlock {
  readonly encoding?: string;
  readonly locale?: string;
  readonly walSegmentMb?: number;
  readonly tune?: string;
  readonly primary?: string;
}

/**
 * The other site of a link. The link's secret is read only when it is needed, so `guacamole apply` also works
 * on a host that does not have the secret's file.
 */
interface LinkedSite {
  readonly site: string;
  /** Reads the link's shared secret from its file. @throws {CliError} */
  readSecret(): string;
}

export interface FollowedSite extends LinkedSite {
  readonly kind: "site";
  /** The addresses of the other site's APIs, as `host:port`. */
  readonly hosts: readonly string[];
}

export interface FollowedServer {
  readonly kind: "server";
  /** Reads the connection settings of the source, with the files to which they refer. @throws {CliError} */
  readSource(): Promise<SourceBody>;
}

type FileReference = { readonly file: string };
type SourceBlock = { readonly source: string; readonly password?: FileReference; readonly slot?: string };
type FollowBlock =
  { readonly site: string; readonly hosts: readonly string[]; readonly secret: FileReference } | SourceBlock;

const API_PORT = 8008;
const SECRET_LENGTH_MIN = 20;
const SITES_MAX = 20;
const ERRORS_SHOWN_MAX = 20;
const EMPTY_VALUE_HINT =
  "Write its value ({} for an entry without settings) to keep it, or null to remove it.";
/**
 * Matches the paths of parameters, of the settings of roles and databases, and of the options of
 * `pg_hba.conf` rules. The keys of a path are joined with NUL characters.
 */
const SETTING_PATH =
  /^(?:postgres\0parameters|declared\0\w+\0[^\0]+\0(?:settings|databaseSettings)|access\0rules\0\d+\0options)\0/;
const PASSWORD_HINT = "Put it into a file of its own, and write {file: PATH} here.";

/** Checks whether the file has a `sites` section. Only then does `specOfSite` need the cluster's name. */
export function hasSites({ content }: SpecFile): boolean {
  return content["sites"] !== undefined;
}

/**
 * Returns what the file asks of the cluster with the name `cluster`.
 *
 * The blocks of all sites are validated, so that an error is not first found after one site has applied the
 * file. In a file without `sites`, the spec's sections are validated only if `isStrict` is set. Otherwise
 * that is left to the member, which may run a later release.
 * @throws {CliError} with the line of the error.
 */
export function specOfSite(
  file: SpecFile,
  form: SpecFileValidator,
  cluster: string,
  isStrict = false,
): SiteSpec {
  const sites = requireValidSites(file, form, cluster, isStrict);
  const site = sites.find(({ name }) => name === cluster) as Site;
  const { initialize = {}, follow: _, ...sections } = site.resolveReferences();
  const followers = sites.flatMap(({ name, follow }) =>
    follow?.kind === "site" && follow.site === cluster ? [{ site: name, readSecret: follow.readSecret }] : [],
  );
  return {
    sections,
    hasPasswords: site.hasPasswords(),
    passwords: site.passwordFiles.map((each) => ({ ...each, value: String(valueAt(sections, each.path)) })),
    fromFiles: site.fromFiles.join() || undefined,
    initialize: initialize as InitializeBlock,
    follow: site.follow,
    followers,
    files: [
      ...site.referencedFiles,
      ...sites.flatMap((each) =>
        each === site || each.followedSiteName === cluster ? each.followFiles : [],
      ),
    ],
    locationOf: (refusal) => site.locationOf(refusal),
  };
}

/**
 * Runs those checks of `specOfSite` that need no other file, and returns the file's sites.
 * @throws {CliError} with the line of the error.
 */
export function requireValidSites(
  file: SpecFile,
  form: SpecFileValidator,
  cluster: string,
  isStrict: boolean,
): readonly Site[] {
  const sites = siteNames(file, cluster).map((name) => new Site(file, form, name));
  for (const site of sites) site.requireValid(isStrict || hasSites(file));
  if (hasSites(file)) requireConsistentSites(sites);
  return sites;
}

function siteNames(file: SpecFile, cluster: string): readonly string[] {
  if (!hasSites(file)) return [cluster];
  const { sites } = file.content;
  const errorAt = (path: Path, what: string, hint: string) =>
    new CliError(EXIT.refused, `${file.name}: line ${file.find(["sites", ...path]).line}: ${what}`, hint);
  const formatHint = "Write a block for each site, under its cluster's name: sites: {east: {…}, west: {…}}";
  if (!isRecord(sites)) throw errorAt([], "sites must be a map", formatHint);
  const names = Object.keys(sites);
  if (names.length > SITES_MAX) throw errorAt([], `a file has at most ${SITES_MAX} sites`, "Split it.");
  const invalidName = names.find(
    (name) => (sites[name] ?? EMPTY_YAML_VALUE) !== EMPTY_YAML_VALUE && !isRecord(sites[name]),
  );
  if (invalidName !== undefined)
    throw errorAt([invalidName], `sites.${invalidName} must be a map`, formatHint);
  if (names.includes(cluster)) return names;
  throw errorAt(
    [],
    `this cluster is called ${cluster}, and the file is for ${names.join(", ") || "no site"}`,
    `If it is the right cluster, add the block '${cluster}:' to sites.`,
  );
}

/**
 * Checks the sites against each other.
 * @throws {CliError} unless each link joins one standby cluster to one primary site of the file, and no two
 * sites share a WAL archive.
 */
function requireConsistentSites(sites: readonly Site[]): void {
  for (const [at, site] of sites.entries()) {
    const earlierSites = sites.slice(0, at);
    const { archive, followedSiteName } = site;
    const siteWithSameArchive = earlierSites.find(
      (other) => archive !== null && other.archive?.value === archive.value,
    );
    if (archive !== null && siteWithSameArchive !== undefined)
      throw site.errorAt(
        archive.path,
        `${siteWithSameArchive.name} and ${site.name} would share an archive, and a restore could mix their WAL`,
        `Give each site a stanza or directory of its own, in its block: sites.${site.name}.${archive.path.join(".")}`,
      );
    if (followedSiteName === null) continue;
    const source = sites.find(({ name }) => name === followedSiteName);
    const errorAt = (what: string, hint: string) => site.errorAt(["follow", "site"], what, hint);
    if (source === undefined)
      throw errorAt(
        `the file has no site ${followedSiteName}`,
        `Correct the name, or add the block '${followedSiteName}:' to sites.`,
      );
    if (source.follow !== null)
      throw errorAt(
        `${followedSiteName} is a standby cluster itself, so no site can replicate from it`,
        "Write 'follow' only in the block of the standby cluster.",
      );
    if (earlierSites.some((other) => other.followedSiteName === followedSiteName))
      throw errorAt(
        `two sites replicate from ${followedSiteName}`,
        "A cluster can be linked to only one other site.",
      );
  }
}

/** The spec file as it applies to one site: the shared sections, with the site's block merged over them. */
class Site {
  readonly name: string;
  /** The absolute paths of the files whose texts replace references in this site's sections. */
  readonly referencedFiles: string[] = [];
  /** Those of the files that hold the password of a role or a subscription. */
  readonly passwordFiles: { readonly path: Path; readonly file: string }[] = [];
  readonly #file: SpecFile;
  readonly #form: SpecFileValidator;
  readonly #rawSections: SpecSections;
  /**
   * The site's sections with each file reference replaced by its own path instead of the file's text. Only
   * the site's hosts need to have those files.
   */
  readonly #unresolvedSections: SpecSections;
  readonly #referencePaths: Path[] = [];
  readonly #emptyPaths: Path[] = [];

  constructor(file: SpecFile, form: SpecFileValidator, name: string) {
    const { sites, ...common } = file.content;
    [this.#file, this.#form, this.name] = [file, form, name];
    const block = valueAt(sites, [name]);
    this.#rawSections = mergeOver(common, isRecord(block) ? block : {}) as SpecSections;
    const recordReference: FileReferenceReader = (reference, path) => {
      this.#referencePaths.push(path);
      this.referencedFiles.push(resolve(file.directory, reference));
      if (path[0] === "declared" && path.at(-1) === "password")
        this.passwordFiles.push({ path, file: resolve(file.directory, reference) });
      return reference;
    };
    this.#unresolvedSections = coerceToSchema(this.#rawSections, form.schema, recordReference, (path) =>
      this.#emptyPaths.push(path),
    ) as SpecSections;
  }

  get follow(): SiteSpec["follow"] {
    const block = this.#unresolvedSections["follow"] as FollowBlock | undefined;
    if (block === undefined) return null;
    if ("source" in block) return { kind: "server", readSource: () => this.#readSource() };
    const hosts = block.hosts.map((host) => (/:\d+$/.test(host) ? host : `${host}:${API_PORT}`));
    const readSecret = () => {
      const secret = this.#readReferencedFile(block.secret.file, ["follow", "secret"]).trim();
      if (secret.length >= SECRET_LENGTH_MIN) return secret;
      const what = `${block.secret.file} has fewer than ${SECRET_LENGTH_MIN} characters`;
      throw this.errorAt(["follow", "secret"], what, "Make the secret with 'openssl rand -hex 32'.");
    };
    return { kind: "site", site: block.site, hosts, readSecret };
  }

  /** Reads the connection settings in the `follow` block. @throws {CliError} with the line of the error. */
  async #readSource(): Promise<SourceBody> {
    const { source, password, slot } = this.resolveReferences()["follow"] as SourceBlock;
    const { directory } = this.#file;
    const passwordFile = password && resolve(directory, password.file);
    const options = {
      directory,
      ...(slot === undefined ? {} : { slot }),
      ...(passwordFile && { passwordFile }),
    };
    const sourceBody = await readSource(source, options).catch((error: unknown) => {
      if (!(error instanceof CliError)) throw error;
      throw new CliError(
        error.exitCode,
        `${this.#formatLocation([["follow"]])}: ${error.message}`,
        error.hint,
      );
    });
    const isInline = typeof valueAt(this.#rawSections, ["follow", "source"]) === "string";
    if (!isInline || password !== undefined || sourceBody.password === undefined) return sourceBody;
    throw this.errorAt(
      ["follow", "source"],
      "a spec cannot contain a password",
      "Put it into a file of its own, and write password: {file: PATH} beside source.",
    );
  }

  get followFiles(): readonly string[] {
    return ["secret", "password"].flatMap((key) => {
      const file = valueAt(this.#unresolvedSections, ["follow", key, "file"]);
      return typeof file === "string" ? resolve(this.#file.directory, file) : [];
    });
  }

  get fromFiles(): readonly string[] {
    const names = this.#referencePaths.flatMap((path) =>
      SETTING_PATH.test(path.join("\0")) ? path.slice(-1) : [],
    );
    return [...new Set(names)].filter((name) => !hasSecretName(name));
  }

  /** The name of the site from which this site replicates. Null if it does not replicate from a site. */
  get followedSiteName(): string | null {
    const { follow } = this;
    return follow?.kind === "site" ? follow.site : null;
  }

  /**
   * The setting that identifies the site's WAL archive, with a normalized value for comparisons. Null if the
   * file gives the site no archive.
   */
  get archive(): { readonly path: Path; readonly value: string } | null {
    const archivePaths = [
      ["backups", "archive", "stanza"],
      ["backups", "archive", "directory"],
      ["postgres", "parameters", "cluster", "archive_command"],
      ["postgres", "parameters", "primary", "archive_command"],
    ];
    const path = archivePaths.find((each) => valueAt(this.#unresolvedSections, each));
    return path === undefined
      ? null
      : { path, value: `${path.at(-1)} ${normalize(`${valueAt(this.#unresolvedSections, path)}/`)}` };
  }

  /**
   * Refuses empty values where null would remove something, and values that violate the schema. Without
   * `shouldCheckSections`, only `initialize` and `follow` are checked against the schema.
   * @throws {CliError}
   */
  requireValid(shouldCheckSections: boolean): void {
    const [empty, ...moreEmpty] = this.#emptyPaths
      .slice(0, ERRORS_SHOWN_MAX)
      .map(
        (path) =>
          `${this.#formatLocation([path])}: ${path.join(".")} has no value, which YAML reads as null, and null would remove it`,
      );
    if (empty !== undefined) throw new CliError(EXIT.refused, empty, EMPTY_VALUE_HINT, null, moreEmpty);
    const { initialize, follow } = this.#unresolvedSections;
    const checkedPart = shouldCheckSections ? this.#unresolvedSections : { initialize, follow };
    const referenceFields = this.#referencePaths.map((path) => path.join("."));
    const [first, ...others] = this.#form
      .schemaErrorsIn(checkedPart)
      .filter(({ field }) => !referenceFields.includes(field))
      .map(
        ({ field, message }) =>
          `${this.#formatLocation([pathOfField(this.#unresolvedSections, field)])}: ${field}: ${message}`,
      );
    if (first !== undefined)
      throw new CliError(
        EXIT.refused,
        first,
        "docs/reference/spec.md lists the fields.",
        null,
        others.slice(0, ERRORS_SHOWN_MAX),
      );
  }

  /** Returns the site's sections with each file reference replaced by the file's text. @throws {CliError} */
  resolveReferences(): SpecSections {
    if (this.#referencePaths.length === 0) return this.#unresolvedSections;
    return coerceToSchema(this.#rawSections, this.#form.schema, (file, path) =>
      this.#readReferencedFile(file, path),
    ) as SpecSections;
  }

  /**
   * Checks whether any password of a role or a subscription comes from a referenced file.
   * @throws {CliError} if the spec file then also contains a plain-text password itself, because a member
   * could not distinguish that password from the referenced ones.
   */
  hasPasswords(): boolean {
    if (this.passwordFiles.length === 0) return false;
    const childPathsOf = (path: Path) =>
      Object.keys(valueAt(this.#rawSections, path) ?? {}).map((key) => [...path, key]);
    const subscriptions = childPathsOf(["declared", "databases"]).flatMap((each) =>
      childPathsOf([...each, "subscriptions"]),
    );
    for (const owner of [...childPathsOf(["declared", "roles"]), ...subscriptions]) {
      const path = [...owner, "password"];
      const value = valueAt(this.#rawSections, path) ?? MASK;
      if (!isRecord(value) && value !== MASK && !isScramVerifier(String(value)))
        throw this.errorAt(path, "a spec cannot contain a password", PASSWORD_HINT);
    }
    return true;
  }

  locationOf({ detail, errors = [] }: Pick<ProblemDocument, "detail" | "errors">): string {
    const fieldPath = pathOfField(this.#unresolvedSections, errors[0]?.field ?? "");
    return this.#formatLocation(
      fieldPath.length > 0 ? [fieldPath] : pathsMentionedIn(this.#unresolvedSections, detail),
    );
  }

  errorAt(path: Path, what: string, hint: string): CliError {
    return new CliError(EXIT.refused, `${this.#formatLocation([path])}: ${what}`, hint);
  }

  /**
   * Reads a referenced file. The final line break is removed, because editors and `echo` add one. An empty
   * file is refused, because it is usually the output of a command that failed.
   */
  #readReferencedFile(file: string, path: Path): string {
    const result = readReference(this.#file, file);
    const text = result.ok ? result.value.replace(/\n\s*$/, "") : "";
    if (path.at(-1) === "password" && /[\r\n]/.test(text))
      throw new CliError(
        EXIT.usage,
        `${this.#formatLocation([path])}: ${file} has several lines, and a password has one`,
        "Leave only the password in it. Is the file still encrypted, or was a long password wrapped?",
      );
    if (text.trim() !== "") return text;
    throw new CliError(
      EXIT.usage,
      `${this.#formatLocation([path])}: ${result.ok ? `${file} is empty` : result.error}`,
      "The file is read on the same host and by the same user as the spec. A relative path starts at the spec's directory.",
    );
  }

  /**
   * Formats the file's name with the lines of up to three paths. A line in the site's block is preferred to a
   * line in the shared sections.
   */
  #formatLocation(paths: readonly Path[]): string {
    if (paths.length === 0 || paths.length > 3) return this.#file.name;
    const lines = paths.map((path) => {
      const [common, inSiteBlock] = [this.#file.find(path), this.#file.find(["sites", this.name, ...path])];
      return inSiteBlock.lacking <= common.lacking && inSiteBlock.lacking < path.length
        ? inSiteBlock.line
        : common.line;
    });
    return `${this.#file.name}: line ${[...new Set(lines)].join(" or ")}`;
  }
}

function readReference({ directory, readFile }: SpecFile, file: string): Result<string, string> {
  const path = resolve(directory, file);
  if (readFile === undefined || dirname(path) !== directory) return readTextFile(path);
  const contents = readFile(basename(path));
  return contents === undefined ? err(`${path} does not exist`) : decodeInput(contents, path);
}

/**
 * Merges `above` over `below`. Maps are merged field by field. Any other value in `above`, including a list,
 * replaces the value in `below`.
 */
function mergeOver(below: unknown, above: unknown): unknown {
  if (!isRecord(below) || !isRecord(above)) return above;
  const merged = Object.entries(above).map(([key, value]) => [
    key,
    mergeOver(ownProperty(below, key), value),
  ]);
  return Object.fromEntries([...Object.entries(below), ...merged]);
}
