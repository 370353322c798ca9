/** A company's CA with an intermediate one, made by `openssl` as companies do. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

export interface Issued {
  /** With the intermediate CA after it. */
  readonly certificateFile: string;
  readonly keyFile: string;
}

const EC = ["ec", "-pkeyopt", "ec_paramgen_curve:P-256"];

export interface Kind {
  /** Arguments of `-newkey`. */
  readonly key?: readonly string[];
  /** More arguments for the signature. */
  readonly signature?: readonly string[];
  readonly days?: number;
  /** Its `subjectAltName`. */
  readonly names?: string;
}

export class CompanyCa {
  readonly #directory: string;
  readonly rootFile: string;
  #count = 0;

  /** @param key of the CAs, as in `Kind`. */
  constructor(directory: string, key: readonly string[] = EC) {
    this.#directory = directory;
    mkdirSync(directory, { recursive: true });
    this.rootFile = this.#path("root.crt");
    const isCa = ["-addext", "basicConstraints=critical,CA:TRUE"];
    this.#request("root", "Company Root", { key }, isCa);
    this.#request("issuing", "Company Issuing", { key }, [...isCa, "-CA", "root.crt", "-CAkey", "root.key"]);
    for (const name of ["root", "issuing"]) {
      writeFileSync(this.#path(`${name}.index`), "");
      const section = [
        `database=${name}.index`,
        `certificate=${name}.crt`,
        `private_key=${name}.key`,
        "default_md=default",
      ];
      writeFileSync(this.#path(`${name}.cnf`), ["[ca]", "default_ca=it", "[it]", ...section, ""].join("\n"));
    }
  }

  /** For clients, and for servers on this host. */
  issue(commonName: string, kind: Kind = {}): Issued {
    this.#count += 1;
    const name = `issued-${this.#count}`;
    const extensions = [
      "basicConstraints=CA:FALSE",
      `subjectAltName=${kind.names ?? "DNS:db.company.example"}`,
    ];
    const by = ["-CA", "issuing.crt", "-CAkey", "issuing.key"];
    this.#request(name, commonName, kind, [...extensions.flatMap((each) => ["-addext", each]), ...by]);
    const certificateFile = this.#path(`${name}.crt`);
    writeFileSync(certificateFile, this.#read(`${name}.crt`) + this.#read("issuing.crt"));
    return { certificateFile, keyFile: this.#path(`${name}.key`) };
  }

  revoke({ certificateFile }: Issued): void {
    this.#openssl("ca", "-config", "issuing.cnf", "-revoke", certificateFile);
  }

  /** The revocation lists, in PEM. */
  lists(of: readonly ("root" | "issuing")[] = ["root", "issuing"]): string {
    return of
      .map((name) => this.#openssl("ca", "-config", `${name}.cnf`, "-gencrl", "-crldays", "30"))
      .join("");
  }

  #request(
    name: string,
    commonName: string,
    { key = EC, signature = [], days = 90 }: Kind,
    more: readonly string[],
  ): void {
    const files = ["-keyout", `${name}.key`, "-out", `${name}.crt`];
    const what = ["-subj", `/CN=${commonName}`, "-days", String(days)];
    this.#openssl("req", "-x509", "-noenc", "-newkey", ...key, ...what, ...files, ...signature, ...more);
  }

  #openssl(...args: readonly string[]): string {
    const run = Bun.spawnSync(["openssl", ...args], { cwd: this.#directory });
    if (!run.success) throw new Error(`openssl ${args.join(" ")} failed: ${run.stderr.toString()}`);
    return run.stdout.toString();
  }

  #path(name: string): string {
    return join(this.#directory, name);
  }

  #read(name: string): string {
    return readFileSync(this.#path(name), "utf8");
  }
}
