/** The parts of a release that need no build. `test/packages/release.test.ts` makes a whole one, and installs it. */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Ajv } from "ajv";
import { parse } from "yaml";
import { generatePackageContents } from "../../../src/packaging/contents.ts";
import { notesOf, TRIAL_NOTICE } from "../../../src/packaging/release/notes.ts";
import {
  parseAddress,
  parseKeyDirectory,
  parsePrevious,
  parseUntested,
} from "../../../src/packaging/release/release-inputs.ts";
import { specFileSchema } from "../../../src/packaging/release/spec-schema.ts";
import { fillManualPage, parseRegistry } from "../../../src/packaging/released-names.ts";
import { blocksIn, DOCUMENTS } from "../../support/documents.ts";
import { listFiles, ROOT, readSource } from "../../support/source-tree.ts";

const directory = mkdtempSync(join(tmpdir(), "guacamole-release-"));
afterAll(() => rmSync(directory, { recursive: true }));

test("the packages install each page that the sources cite, as it is", () => {
  const cited = listFiles()
    .filter(({ path }) => path.startsWith("src/") && !path.startsWith("src/packaging/site/"))
    .flatMap((file) => readSource(file).text.match(/(?<![\w/.])docs\/[\w/-]+\.md\b/g) ?? []);
  const installed = new Map(generatePackageContents(() => "", { licences: "", sbom: "" }).files);
  expect(cited.length).toBeGreaterThan(10);
  expect(cited.filter((page) => !installed.has(`usr/share/doc/guacamole/${page}`))).toEqual([]);
  for (const page of new Set(cited))
    expect(installed.get(`usr/share/doc/guacamole/${page}`)).toEqual(readFileSync(join(ROOT, page)));
});

describe("the inputs of a release", () => {
  test.each([
    ["https://example.org", "https://example.org"],
    ["https://Example.org:8443/a/b_c-1.0/", "https://example.org:8443/a/b_c-1.0"],
    ["https://[::1]/a", "https://[::1]/a"],
  ])("take the address %s", (text, address) => expect(parseAddress(text, false)).toBe(address));

  test.each([
    ...["", "example.org", "ftp://example.org", "https://", "https://example.org:99999"],
    ...["https://me:secret@example.org", "https://example.org//a", "https://example.org\n"],
    ...["'", '"', " b", "$b", "$&", "`b`", "\\", ";", "?b", "#b", "%20", "\nSuites: b", "é"].map(
      (end) => `https://example.org/a${end}`,
    ),
  ])("refuse the address %j", (text) => expect(() => parseAddress(text, true)).toThrow("ADDRESS"));

  test("take an address without TLS only for a trial", () => {
    expect(parseAddress("http://example.org", true)).toBe("http://example.org");
    expect(() => parseAddress("http://example.org", false)).toThrow("https://");
  });

  test("refuse a key inside the clone, also behind a link", () => {
    symlinkSync(ROOT, join(directory, "link"));
    for (const text of ["", "~/key", ROOT, join(ROOT, "dist/release/key"), join(directory, "link/new/key")])
      expect(() => parseKeyDirectory(text)).toThrow("KEY");
    expect(parseKeyDirectory(`${ROOT}-key`)).toEndWith("-key");
  });

  test.each(["registry.example/a", "registry.example:5000/a-b/c_d.e", "localhost/a", "registry:5000/a"])(
    "take the registry %s",
    (text) => expect(parseRegistry(text)).toBe(text),
  );

  test.each([
    ...["", "guacamole", "user/guacamole", "registry.example", "https://registry.example/a"],
    ...["A", "/", ":1", "@sha256", " b", "$&", "}", "\n", "..b", "b".repeat(255)].map(
      (end) => `registry.example/a${end}`,
    ),
  ])("refuse the registry %j", (text) => expect(() => parseRegistry(text)).toThrow("REGISTRY"));

  test.each([
    ["", "https://example.org/r"],
    ["none", null],
    ["https://example.org/old/", "https://example.org/old"],
    ["/srv/a b/", "file:///srv/a%20b"],
  ])("take %j for the previous release", (text, url) =>
    expect(parsePrevious(text, "https://example.org/r")).toBe(url),
  );

  test("take no other value than 1 for a trial", () => {
    expect(["", "0", "1"].map(parseUntested)).toEqual([false, false, true]);
    expect(() => parseUntested("no")).toThrow("UNTESTED");
  });
});

describe("the notes of a release", () => {
  const changelog =
    "# Changelog\n\n## 1.2.30\n\nlater\n\n## 1.2.3 (today)\n\n### Added\n\n[a](docs/a.md#b) [c](https://example.org/c.md) [d](docs/README.md)\n\n## 1.2.2\n\nearlier\n";
  const release = {
    version: "1.2.3",
    commit: "abc",
    address: "https://example.org/r",
    registry: "example.org/i",
    isTrial: false,
  };

  test("are its section, with links to the manual's site", () => {
    const notes = notesOf(changelog, release);
    expect(notes).toContain(
      "\n## Added\n\n[a](https://example.org/r/manual/docs/a.html#b) [c](https://example.org/c.md) [d](https://example.org/r/manual/docs/index.html)\n",
    );
    for (const absent of ["later", "earlier", TRIAL_NOTICE]) expect(notes).not.toContain(absent);
  });

  test("name the images, and the command that rebuilds the chart with them", () => {
    const notes = notesOf(changelog, { ...release, version: "1.2.3~4.gabc" });
    expect(notes).toContain("`example.org/i:1.2.3-4.gabc-sidecar`");
    expect(notes).toContain("PACKAGE_VERSION=1.2.3~4.gabc REGISTRY=example.org/i`");
  });

  test("mark a trial", () => {
    expect(notesOf(changelog, { ...release, version: "1.2.3~0.untested", isTrial: true })).toContain(
      TRIAL_NOTICE,
    );
  });

  test("need a section", () => {
    expect(() => notesOf(changelog, { ...release, version: "1.2.4" })).toThrow("## 1.2.4");
  });
});

describe("the manual of a release", () => {
  const fill = (text: string) => fillManualPage(text, "https://example.org/r", "1.2.3~4", "example.org/i");

  test.each([
    ["$RELEASE_URL/guacamole_VERSION_amd64.deb", "https://example.org/r/guacamole_1.2.3~4_amd64.deb"],
    ["guacamole-VERSION-1.x86_64.rpm", "guacamole-1.2.3~4-1.x86_64.rpm"],
    ["helm-guacamole-VERSION.tgz", "helm-guacamole-1.2.3-4.tgz"],
    ["guacamole-VERSION-sidecar-amd64.oci.tar", "guacamole-1.2.3-4-sidecar-amd64.oci.tar"],
    ["FROM REGISTRY:VERSION-postgres", "FROM example.org/i:1.2.3-4-postgres"],
    ["ADDRESS  VERSION", "ADDRESS  VERSION"],
  ])("has %s as %s", (text, filled) => expect(fill(text)).toBe(filled));

  test("has no placeholder left", () => {
    const left = DOCUMENTS.filter(({ path }) => path !== "docs/releasing.md").flatMap(
      ({ text }) => fill(text).match(/\S*(?:RELEASE_URL|guacamole[_:-]VERSION|REGISTRY:)\S*/g) ?? [],
    );
    expect(left).toEqual([]);
  });
});

describe("the JSON Schema of the spec", () => {
  const ajv = new Ajv({ strictTypes: false, code: { optimize: false } });
  const validate = ajv.compile(JSON.parse(JSON.stringify(specFileSchema())));
  const errorsIn = (yaml: string) =>
    validate(parse(yaml, { merge: true })) ? "" : ajv.errorsText(validate.errors);

  test("accepts the spec files of the manual", () => {
    const specs = DOCUMENTS.flatMap((page) => blocksIn(page, "yaml")).filter((block) =>
      /^(?:durability|declared|backups|sites):/m.test(block),
    );
    expect(specs.length).toBeGreaterThan(2);
    for (const spec of specs) expect(errorsIn(spec), spec).toBe("");
  });

  test.each([
    "declared: {roles: {app: {login: true, password: {file: secrets/app}}}}",
    "x-common: &common {work_mem: 4MB}\npostgres: {parameters: {cluster: *common}}",
    "consensus: {}\nsites: {east: {consensus: {votersMax: 3}}}",
  ])("accepts %j", (spec) => expect(errorsIn(spec)).toBe(""));

  test.each([
    "durabilty: {mode: async}",
    "pooler: {poolSise: 30}",
    "pooler: {poolSize: many}",
    "durability: {mode: quorom}",
    "consensus: {}",
    "sites: {east: {pooler: {poolSise: 30}}}",
  ])("refuses %j", (spec) => expect(errorsIn(spec)).not.toBe(""));
});
