/** One running primary of each PostgreSQL that is asked for, and a connection to its catalogs, for the tests of a file. */
import { afterAll, beforeAll, describe } from "bun:test";
import { join } from "node:path";
import type { ManagedSettings } from "../../../src/cluster/managed-settings.ts";
import { Catalog } from "../../../src/postgres/roles/catalog.ts";
import type { Installation } from "../../../src/postgres/versions.ts";
import { realClock } from "./postgres-clock.ts";
import { PostgresFarm, type TestServer } from "./postgres-farm.ts";
import { postgresMajors } from "./postgres-majors.ts";

export class OnePrimary {
  readonly installation: Installation;
  #farm: PostgresFarm | null = null;
  #started: { readonly server: TestServer; readonly catalog: Catalog } | null = null;

  constructor(installation: Installation) {
    this.installation = installation;
  }

  get server(): TestServer {
    return this.#running().server;
  }

  get catalog(): Catalog {
    return this.#running().catalog;
  }

  async start(settings: Partial<ManagedSettings>): Promise<void> {
    this.#farm = await PostgresFarm.create(this.installation);
    const server = await this.#farm.addPrimary("m1", settings);
    const { socketDirectory, port } = server;
    const home = () => server.probe.home;
    this.#started = { server, catalog: new Catalog({ socketDirectory, port, home, clock: realClock }) };
  }

  async remove(): Promise<void> {
    await this.#started?.catalog.close();
    await this.#farm?.remove();
  }

  /** As the superuser in one database. @returns what psql printed, errors too. */
  sqlIn(database: string, text: string): string {
    const { socketDirectory, port } = this.server;
    return this.#psql(text, `host=${socketDirectory} port=${port} user=postgres dbname=${database}`);
  }

  /** Over TCP, with a password. @returns what psql printed, errors too. */
  logIn(user: string, password: string, text = "SELECT current_user", database = "postgres"): string {
    const place = `host=127.0.0.1 port=${this.server.port} user=${user} dbname=${database} sslmode=require`;
    return this.#psql(text, place, { PGPASSWORD: password });
  }

  #psql(text: string, place: string, environment: Readonly<Record<string, string>> = {}): string {
    const run = Bun.spawnSync([join(this.server.binDirectory, "psql"), "-XAtwqc", text, place], {
      env: { PATH: process.env["PATH"] ?? "", ...environment },
    });
    return `${run.stdout.toString()}${run.stderr.toString()}`.trim();
  }

  #running() {
    if (this.#started === null) throw new Error("the primary runs only while tests do");
    return this.#started;
  }
}

/** `tests` makes a story: each goes on where the one before it ended. */
export function describePrimary(
  tests: (primary: OnePrimary) => void,
  settingsOf: (installation: Installation) => Partial<ManagedSettings> = () => ({}),
): void {
  const majors = postgresMajors().map((installation) => [installation.major, installation] as const);
  describe.each(majors)("PostgreSQL %d", (_major, installation) => {
    const primary = new OnePrimary(installation);
    beforeAll(() => primary.start(settingsOf(installation)));
    afterAll(() => primary.remove());
    tests(primary);
  });
}
