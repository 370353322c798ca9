// The verbs of ../drivers.ts, with node-postgres. Its options are code that returns a pool.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import pg from "pg";
import { answerVerbs, endOf, readLine } from "./answer-verbs.mjs";

let pool;
/** The pool replaces an idle connection that has ended. `commit` tells of it, as the drivers without a pool do. */
let hasEnded = false;
const names = new Map();

async function transaction(work) {
  const client = await pool.connect();
  try {
    await client.query("BEGIN");
    const result = await work(client).catch(async (error) => {
      await client.query("ROLLBACK");
      throw error;
    });
    await client.query("COMMIT");
    return result;
  } finally {
    client.release();
  }
}

async function close() {
  await pool?.end();
  pool = undefined;
  return "ok";
}

await answerVerbs({
  version: async () => createRequire(import.meta.url)("pg/package.json").version,
  close,
  async connect(connectionString, code) {
    await close();
    pool = new Function("pg", "connectionString", "ca", code)(pg, connectionString, process.env.CA);
    pool.on("connect", (client) =>
      client.on("error", () => {
        hasEnded = true;
      }),
    );
    (await pool.connect()).release();
    hasEnded = false;
    return "ok";
  },
  value: async (text) => (await pool.query({ text, rowMode: "array" })).rows[0][0],
  async commit(text, value, times) {
    if (hasEnded) throw new Error("the session has ended");
    if (!names.has(text)) names.set(text, `statement ${names.size}`);
    return transaction(async (client) => {
      let result;
      for (let done = 0; done < Number(times); done++)
        result = await client.query({ name: names.get(text), text, values: [value] });
      return result.fields.length;
    });
  },
  copy: (table, path) =>
    transaction((client) => {
      // The driver leaves COPY to pg-copy-streams, which answers the server in this method too.
      return new Promise((resolve, reject) => {
        const query = new pg.Query(`COPY ${table} FROM STDIN`, (error) => (error ? reject(error) : resolve()));
        query.handleCopyInResponse = (connection) => {
          connection.sendCopyFromChunk(readFileSync(path));
          connection.endCopyFrom();
        };
        client.query(query);
      });
    }),
  async cancel(text) {
    const client = await pool.connect();
    const end = endOf(client.query(text));
    await readLine();
    new pg.Client({ host: client.host, port: client.port }).cancel(client, client.activeQuery);
    return end.finally(() => client.release());
  },
});
