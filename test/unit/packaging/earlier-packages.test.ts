/** A release takes over earlier packages only from a directory that its own key has signed. */
import { afterAll, describe, expect, test } from "bun:test";
import { appendFileSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { run, write, writeChecksums } from "../../../src/packaging/package-tree.ts";
import {
  downloadPackages,
  fromVersion,
  listPackages,
} from "../../../src/packaging/release/earlier-packages.ts";
import { parsePrevious } from "../../../src/packaging/release/release-inputs.ts";
import { signWithMinisign } from "../../../src/packaging/release/signing-key.ts";

const PACKAGES = ["0.10.0", "0.9.0", "0.9.0~1.gabc"].map((version) => `guacamole_${version}_amd64.deb`);
const [NEWEST = ""] = PACKAGES;
const missing = ["minisign", "curl", "dpkg"].find((program) => Bun.which(program) === null);

const scratch = mkdtempSync(join(tmpdir(), "guacamole-earlier-"));
afterAll(() => rmSync(scratch, { recursive: true }));
const newDirectory = () => mkdtempSync(join(scratch, "a place-"));

function newKey(): string {
  const key = newDirectory();
  run(["minisign", "-G", "-W", "-s", "minisign.key", "-p", "minisign.pub"], key);
  return key;
}

/** Returns a signed directory, and a function that takes its packages over. */
function publish() {
  const [key, previous, next] = [newKey(), newDirectory(), newDirectory()];
  for (const name of [...PACKAGES, "install.sh", `manual/${NEWEST}`]) write(join(previous, name), name);
  write(join(previous, "minisign.pub"), readFileSync(join(key, "minisign.pub")));
  writeChecksums(previous);
  signWithMinisign(key, join(previous, "SHA256SUMS"), "previous");
  const takeOver = ({ oldest = "", ownKey = key } = {}) => {
    const listed = listPackages(parsePrevious(previous, "") ?? "", ownKey);
    downloadPackages(fromVersion(listed, oldest), next);
    return readdirSync(next).toSorted();
  };
  return { previous, next, takeOver };
}

describe.skipIf(missing !== undefined)(`earlier packages (${missing ? `no ${missing}` : "signed"})`, () => {
  test("are taken over, and no other file is", () => {
    const { next, takeOver } = publish();
    expect(takeOver()).toEqual(PACKAGES.toSorted());
    for (const name of PACKAGES) expect(readFileSync(join(next, name), "utf8")).toBe(name);
  });

  test("begin with the version that OLDEST names, in dpkg's order", () => {
    const { takeOver } = publish();
    expect(() => takeOver({ oldest: "9.0" })).toThrow("OLDEST");
    expect(takeOver({ oldest: "0.9.0" })).toEqual(PACKAGES.slice(0, 2));
  });

  test("are refused with another key's signature, although that key lies beside them", () => {
    const { next, takeOver } = publish();
    expect(() => takeOver({ ownKey: newKey() })).toThrow("PREVIOUS=none");
    expect(readdirSync(next)).toEqual([]);
  });

  test.each(["SHA256SUMS", "SHA256SUMS.minisig", NEWEST])("are refused without %s", (name) => {
    const { previous, takeOver } = publish();
    rmSync(join(previous, name));
    expect(takeOver).toThrow(name);
  });

  test.each(["SHA256SUMS", NEWEST])("are refused with a changed %s", (name) => {
    const { previous, takeOver } = publish();
    appendFileSync(join(previous, name), "\n");
    expect(takeOver).toThrow("PREVIOUS=DIRECTORY");
  });

  test("may have the release's own version only with the same bytes", () => {
    const { next, takeOver } = publish();
    write(join(next, NEWEST), NEWEST);
    expect(takeOver()).toEqual(PACKAGES.toSorted());
    write(join(next, NEWEST), "rebuilt");
    expect(takeOver).toThrow("a new version");
  });
});
