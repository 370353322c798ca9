// The verbs of ../drivers.ts, with postgres.js.
import { createReadStream, readFileSync } from "node:fs";
import { pipeline } from "node:stream/promises";
import postgres from "postgres";
import { answerVerbs, endOf, readLine } from "./answer-verbs.mjs";

let sql;
/** The driver replaces an idle connection that has ended. `commit` tells of it, as the drivers without a pool do. */
let session;

/** The driver tells why a connection was closed only in the cause of its error. */
function query(text) {
  return sql
    .unsafe(text, [], { prepare: true, simple: false })
    .values()
    .catch((error) => Promise.reject(error.cause ?? error));
}

async function close() {
  await sql?.end({ timeout: 0 });
  return "ok";
}

await answerVerbs({
  version: async () => JSON.parse(readFileSync(new URL("../package.json", import.meta.resolve("postgres")))).version,
  close,
  async connect(string) {
    await close();
    const own = { hasEnded: false };
    const onclose = () => {
      own.hasEnded = true;
    };
    // One connection, so that `onclose` tells of this session.
    sql = postgres(string, { max: 1, onclose });
    await query("SELECT 1");
    own.hasEnded = false;
    session = own;
    return "ok";
  },
  value: async (text) => (await query(text))[0][0],
  async commit(text, value, times) {
    if (session.hasEnded) throw new Error("the session has ended");
    return sql.begin(async (inside) => {
      let rows;
      // Prepared, as a tagged template is.
      for (let done = 0; done < Number(times); done++) rows = await inside.unsafe(text, [value], { prepare: true });
      return rows.columns.length;
    });
  },
  copy: (table, path) =>
    sql.begin(async (inside) =>
      pipeline(createReadStream(path), await inside.unsafe(`COPY ${table} FROM STDIN`).writable()),
    ),
  async cancel(text) {
    const running = sql.unsafe(text).execute();
    const end = endOf(running);
    await readLine();
    running.cancel();
    return end;
  },
});
