/** Implements `make release-key`. The Makefile passes KEY as `RELEASE_KEY`. */
import { parseKeyDirectory, requirePrograms, runTarget } from "./release-inputs.ts";
import { createKey } from "./signing-key.ts";

runTarget("release-key", () => {
  const directory = parseKeyDirectory(process.env["RELEASE_KEY"] ?? "");
  requirePrograms("minisign", "gpg", "gpg-agent");
  createKey(directory);
  process.stdout.write(`release-key: ${directory} has the key. Keep it secret, and keep a copy.\n`);
});
