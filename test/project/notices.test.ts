/** The licences and the SBOM name everything in the executable, and a scanner finds it in a package. */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { generatePackageContents } from "../../src/packaging/contents.ts";
import { runtimeDependencies } from "../../src/packaging/dependencies.ts";
import { buildDebianPackage } from "../../src/packaging/make-debian.ts";
import { bundledComponent, licenceSource, npmComponent } from "../../src/packaging/notices/component.ts";
import { licences } from "../../src/packaging/notices/licences.ts";
import { makeNotices } from "../../src/packaging/notices/make-notices.ts";
import { run } from "../../src/packaging/package-tree.ts";
import { compileHoldCancel } from "../../src/postgres/failover/compile-hold-cancel.ts";
import { flawsOf, Page } from "../manual/runner/page.ts";
import { listFiles, ROOT } from "../support/source-tree.ts";
import { verbatim } from "../support/wording/wording.ts";
import { SYFT, whyNoSyft } from "./tools.ts";

interface Sbom {
  readonly components: readonly { "bom-ref": string; name: string; version?: string; purl: string }[];
  readonly dependencies: readonly { ref: string; dependsOn: readonly string[] }[];
}

const SWAGGER_UI = join(ROOT, "node_modules/swagger-ui-dist");
const notices = makeNotices("1.2.3");
const sbom = JSON.parse(notices.sbom) as Sbom;
const directory = mkdtempSync(join(tmpdir(), "guacamole-notices-"));
afterAll(() => rmSync(directory, { recursive: true }));

const componentNamed = (name: string) => sbom.components.find((each) => each.name === name);
const textOf = (...path: readonly string[]) => readFileSync(join(...path), "utf8").trimEnd();

function partsOf(name: string): readonly string[] {
  const references = sbom.dependencies.find(
    ({ ref }) => ref === componentNamed(name)?.["bom-ref"],
  )?.dependsOn;
  return sbom.components.filter((each) => references?.includes(each["bom-ref"])).map((each) => each.name);
}

describe("the SBOM", () => {
  test("has each runtime dependency with its version", () => {
    const listed = sbom.components.map(({ name, version }) => `${name}@${version}`);
    const wanted = runtimeDependencies(ROOT).map(({ name, version }) => `${name}@${version}`);
    expect(wanted.length).toBeGreaterThan(30);
    expect(listed).toEqual(expect.arrayContaining(wanted));
  });

  test("has what Bun links and embeds, with the versions that Bun reports", () => {
    expect(partsOf("bun")).toEqual(expect.arrayContaining(["JavaScriptCore", "tinycc", "ICU", "acorn"]));
    expect(partsOf("bun")).toContain("@types/node");
    expect(componentNamed("SQLite")?.version).toBe(process.versions["sqlite"] ?? "none");
    expect(componentNamed("BoringSSL")?.version).toBe(process.versions["boringssl"] ?? "none");
  });

  test("has each package in Swagger UI, with a version only where the bundle states one", () => {
    const reported = textOf(SWAGGER_UI, "log.bundle-sizes.swagger-ui.txt")
      .split("\n")
      .map((line) => line.trim().split(":")[0])
      .filter((name) => name !== "<self>");
    expect(reported.length).toBeGreaterThan(90);
    expect(partsOf("swagger-ui-dist")).toEqual(expect.arrayContaining([...reported, "tachyons-sass"]));
    const banners = textOf(SWAGGER_UI, "swagger-ui-bundle.js.LICENSE.txt");
    expect(banners).toContain(`DOMPurify ${componentNamed("dompurify")?.version} `);
    expect(componentNamed("ramda")).not.toHaveProperty("version");
  });

  test("has the C module under the name that it gives PostgreSQL, and the module links nothing else", () => {
    const name = "guacamole_hold_cancel";
    expect(componentNamed(name)).toMatchObject({
      purl: `pkg:generic/${name}@1.2.3`,
      licenses: [{ expression: "Apache-2.0" }],
    });
    const file = join(directory, "module.so");
    writeFileSync(file, compileHoldCancel(), "base64");
    expect(readFileSync(file).includes(name)).toBe(true);
    expect(run(["readelf", "--dynamic", file])).not.toContain("NEEDED");
  });

  test("has a reference of its own for each component, which exactly one other contains", () => {
    const references = sbom.components.map((each) => each["bom-ref"]);
    expect(new Set(references).size).toBe(references.length);
    expect(sbom.dependencies.flatMap(({ dependsOn }) => dependsOn).toSorted()).toEqual(references.toSorted());
  });
});

describe("the licences", () => {
  test("begin with guacamole's, and have a section for each component of the SBOM", () => {
    expect(notices.licences).toStartWith("guacamole 1.2.3: Apache-2.0\n");
    const titles = sbom.components.map(({ name, version }) => (version ? `${name} ${version}` : name));
    expect(titles.filter((title) => !notices.licences.includes(`---\n${title}: `))).toEqual([]);
  });

  test("name each source file in C", () => {
    const sources = listFiles().flatMap(({ path }) => (/^src\/.*\.c$/.test(path) ? path : []));
    expect(sources).not.toBeEmpty();
    expect(sources.filter((path) => !notices.licences.includes(path))).toEqual([]);
  });

  test.each([
    join(SWAGGER_UI, "NOTICE"),
    join(SWAGGER_UI, "swagger-ui-bundle.js.LICENSE.txt"),
    join(licenceSource("react"), "LICENSE"),
    join(licenceSource("@swagger-api/apidom-core"), "NOTICE"),
    join(ROOT, "node_modules/elysia/LICENSE"),
    join(ROOT, "src/packaging/notices/texts/icu.licence"),
  ])("have the whole of %s", (file) => expect(notices.licences.includes(textOf(file))).toBe(true));

  test("have both versions of the LGPL, and the commits of the libraries that they cover", () => {
    const wanted = [
      verbatim("GNU LIBRARY GENERAL PUBLIC LICENSE"),
      verbatim("GNU LESSER GENERAL PUBLIC LICENSE"),
      `WebKit/tree/${process.versions["webkit"]}`,
      `tinycc/tree/${process.versions["tinycc"]}`,
    ];
    expect(wanted.filter((text) => !notices.licences.includes(text))).toEqual([]);
  });

  test("are refused for a package that is not at hand, or has no licence or an unknown one", () => {
    expect(() => bundledComponent("newly-bundled")).toThrow("newly-bundled");
    writeFileSync(join(directory, "package.json"), '{ "name": "silent", "version": "1.0.0" }');
    expect(() => npmComponent(directory)).toThrow("silent");
    expect(() => licences({ ...npmComponent(ROOT), license: "MIT OR Homemade" })).toThrow("Homemade");
  });
});

const noScanner = whyNoSyft() ?? (Bun.which("dpkg-deb") === null ? "dpkg-deb is not installed" : null);
test.skipIf(noScanner !== null)(
  `the manual's scan lists each component of the Debian package${noScanner === null ? "" : ` (${noScanner})`}`,
  () => {
    const executable = join(directory, "small");
    writeFileSync(executable, "#!/bin/sh\n");
    const contents = generatePackageContents(() => "", notices);
    buildDebianPackage({ version: "1.2.3", architecture: "amd64", executable, contents, output: directory });
    const script = new Page("docs/guide/install.md").text("scan", { fill: { VERSION: "1.2.3" } });
    const variables = [`PATH=${join(SYFT, "..")}:${process.env["PATH"]}`, `XDG_CACHE_HOME=${directory}`];
    const table = run(
      ["env", ...variables, "SYFT_CHECK_FOR_APP_UPDATE=false", "sh", "-ec", script],
      directory,
    );
    const found = table.split("\n").map((line) => line.split(" ")[0]);
    expect(sbom.components.map(({ name }) => name).filter((name) => !found.includes(name))).toEqual([]);
    expect(flawsOf("project/notices")).toEqual([]);
  },
);
