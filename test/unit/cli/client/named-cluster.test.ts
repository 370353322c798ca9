import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { chmod, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type ConnectionOptions, resolveConnection } from "../../../../src/cli/client/connection.ts";
import { CliError } from "../../../../src/cli/client/exit-code.ts";
import type { CliPorts } from "../../../../src/cli/client/ports.ts";
import { readClusters } from "../../../../src/config/clusters-file.ts";
import { wording } from "../../../support/wording/wording.ts";
import { selfSigned } from "../../api/certificates.ts";

let directory: string;
let file: string;
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), "clusters-"));
  file = join(directory, "clusters.toml");
});
afterEach(() => rm(directory, { recursive: true, force: true }));

async function resolved(text: string, options: ConnectionOptions, more: CliPorts["env"] = {}) {
  await writeFile(file, text, { mode: 0o600 });
  const env = { GUACAMOLE_CLUSTERS: file, ...more };
  const ports = { env, readClusters: async () => readClusters(env) } as unknown as CliPorts;
  return resolveConnection(ports, options);
}

const refusal = async (text: string, options: ConnectionOptions) => {
  const error = await resolved(text, options).catch((thrown: unknown) => thrown);
  return error instanceof CliError ? `${error.message} ${error.hint ?? ""}` : "nothing was refused";
};

const ORDERS =
  '[orders]\nendpoint = ["10.0.0.1", "10.0.0.2:8018"]\nca = "orders.crt"\ntoken = "gcm_orders"\n';

describe("a file of clusters", () => {
  test("gives a name its endpoints, its token and its CA, which lies beside it", async () => {
    await writeFile(join(directory, "orders.crt"), (await selfSigned("orders")).cert);
    const { targets, token } = await resolved(ORDERS, { cluster: "orders" });
    expect(token).toBe("gcm_orders");
    expect(targets).toMatchObject([{ origin: "https://10.0.0.1:8008" }, { origin: "https://10.0.0.2:8018" }]);
    expect(targets[0]).toHaveProperty("caPem", expect.stringContaining("BEGIN CERTIFICATE"));
    const other = await resolved(ORDERS, { token: "gcm_other" }, { GUACAMOLE_CLUSTER: "orders" });
    expect(other.token).toBe("gcm_other");
    const here = await resolved(ORDERS, { socket: "/s" }, { GUACAMOLE_CLUSTER: "orders" });
    expect(here.targets).toEqual([{ kind: "unix", path: "/s" }]);
  });

  test("says what is wrong in it", async () => {
    const unknown = await refusal(ORDERS, { cluster: "billing" });
    expect(unknown).toContain(wording("has-no-cluster", "billing"));
    expect(unknown).toContain(wording("file-has", "orders"));
    expect(await refusal("[a]\nendpoints = 'x'\n", { cluster: "a" })).toContain(
      wording("named-cluster-of", "endpoints", "a", wording("is-unknown-keys-are")),
    );
    expect(await refusal("[a]\ntoken = 'x'\n", { cluster: "a" })).toContain(wording("has-no-endpoint", "a"));
    expect(await refusal("[a]\nendpoint = 3\n", { cluster: "a" })).toContain(wording("must-be-text"));
    expect(await refusal("[a\n", { cluster: "a" })).toContain("line 1");
    expect(await refusal(ORDERS, { cluster: "orders", socket: "/s" })).toContain(
      wording("cannot-be-combined-with-socket"),
    );
  });

  test("is not read while others can read it, too", async () => {
    await writeFile(file, ORDERS);
    await chmod(file, 0o644);
    expect(readClusters({ GUACAMOLE_CLUSTERS: file })).toEqual({
      ok: false,
      error: wording("can-be-read-by-other", file, file),
    });
  });
});
