// The application of ../application.ts with postgres.js.
import postgres from "postgres";
import { runWorkers } from "./run-workers.mjs";

const sql = postgres(process.env.DSN);

runWorkers("postgres.js", "postgres", (reference) =>
  sql.begin(async (inside) => {
    const [{ id }] = await inside`INSERT INTO orders (reference) VALUES (${reference}) RETURNING id`;
    await inside`SELECT reference FROM orders WHERE id = ${id}`;
  }),
);
