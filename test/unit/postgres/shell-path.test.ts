import { expect, test } from "bun:test";
import { substitutePathPlaceholder } from "../../../src/postgres/backup/shell-path.ts";

const PATHS = ["/var/lib/data.restored", `/a b/it's "$(x)" \\ \`y\` ü`];

test.each(["%p", '"%p"', "'%p'", `"it's"#%p`, `'a\\'#%p`, `\\'#"%p"`, `"\\""#'%p'`])(
  "a real shell gets the path for %s",
  (word) => {
    for (const path of PATHS) {
      const said = Bun.spawnSync([
        "/bin/sh",
        "-c",
        substitutePathPlaceholder(`printf %s ${word}`, path),
      ]).stdout.toString();
      expect(said.split("#").at(-1)).toBe(path);
    }
  },
);
