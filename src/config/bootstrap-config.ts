/** Reads the bootstrap settings of the host's configuration file: `init` and `[cluster]`. */
import type { BootstrapConfig } from "../bootstrap/bootstrapper-options.ts";
import type { ConfigKeyReader } from "./config-keys.ts";
import { formatHostPort, type HostPort, parseHostPort } from "./host-port.ts";

/** A shorter secret could be guessed from captured network traffic. */
const SECRET_LENGTH_MIN = 20;

/**
 * Builds the bootstrap settings. Returns null unless `init` is "auto", because an operator forms the cluster
 * then.
 */
export function buildBootstrapConfig(reader: ConfigKeyReader, apiPort: number): BootstrapConfig | null {
  const init = reader.text("init") ?? "manual";
  const hasSpecFile = reader.text("cluster.spec-file") !== null;
  if (init !== "auto") {
    if (hasSpecFile)
      reader.fail("cluster.spec-file", `needs init = "auto". Without that, run 'guacamole apply -f FILE'`);
    if (init !== "manual") reader.fail("init", 'must be "manual" or "auto"');
    return null;
  }
  const memberTexts = reader.list("cluster.members");
  const members = memberTexts.flatMap((each) => parseApiAddress(each, apiPort) ?? []);
  if (memberTexts.length === 0)
    reader.fail("cluster.members", 'is needed with init = "auto": the hosts of the cluster, this one too');
  else if (members.length < memberTexts.length)
    reader.fail(
      "cluster.members",
      'has hosts, with or without a port, for instance ["10.0.0.1", "db2:8008"]',
    );
  const size = reader.number("cluster.size", 0);
  if (size < 0) reader.fail("cluster.size", "cannot be negative");
  if (size === 0 && members.length === 1)
    reader.fail(
      "cluster.size",
      "is needed where 'cluster.members' has one name: the number of members behind that name",
    );
  const secret = reader.text("cluster.secret") ?? "";
  if (secret.length < SECRET_LENGTH_MIN)
    reader.fail(
      "cluster.secret",
      `must have ${SECRET_LENGTH_MIN} characters or more, the same on every host: 'openssl rand -hex 32' makes one`,
    );
  const clusterName = reader.text("cluster.name") ?? "main";
  if (!/^[A-Za-z][A-Za-z0-9_.-]{0,62}$/.test(clusterName))
    reader.fail(
      "cluster.name",
      "must be 1 to 63 letters, digits, dots, dashes or underscores, a letter first",
    );
  const backup = reader.text("cluster.backup");
  const specFileField = hasSpecFile ? { specFile: reader.path("cluster.spec-file", "") } : {};
  return { clusterName, members, size: size === 0 ? members.length : size, secret, backup, ...specFileField };
}

/** Parses the address of a host's API, with or without a port. Returns null if the text is no valid host. */
function parseApiAddress(text: string, defaultPort: number): HostPort | null {
  return parseHostPort(text) ?? parseHostPort(formatHostPort({ host: text, port: defaultPort }));
}
