/** A member's address can pass to a stranger, as the addresses of pods and cloud hosts do. */
import { expect } from "bun:test";
import { join } from "node:path";
import { CompanyCa } from "../../identity/company-ca.ts";
import { APP } from "../application.ts";
import { startPlainServer } from "../plain-server.ts";
import type { Laws } from "./law.ts";

const STRANGER_PORT = 5498;

export const printedStringLaws: Laws = (law) => {
  law(
    "the printed string refuses a server without TLS, and with --ca-file one of another CA",
    async (cluster) => {
      const { application } = cluster;
      const refusalOf = async (options: string) =>
        (await application.attempt(await cluster.dsn(options), "SELECT")).stderr;
      await startPlainServer(cluster, STRANGER_PORT);
      expect(await refusalOf(`--address ${application.address}:${STRANGER_PORT}`)).toContain(
        "SSL was required",
      );

      const caFile = application.write("the ca.crt", await cluster.operate("guacamole certificates ca"));
      expect(await application.query(await cluster.dsn(`--ca-file '${caFile}'`), "SELECT user")).toBe(
        APP.user,
      );
      const other = new CompanyCa(join(application.directory, "other-ca"));
      expect(await refusalOf(`--ca-file ${other.rootFile}`)).toContain("certificate verify failed");
    },
  );
};
