// The application of ../application.ts with node-postgres.
import pg from "pg";
import { runWorkers } from "./run-workers.mjs";

const options = new Function("ca", `return ${process.env.OPTIONS}`)(process.env.CA);
const pool = new pg.Pool({ connectionString: process.env.DSN, ...options });
// `guacamole dsn` asks for both handlers.
pool.on("error", console.error);
pool.on("connect", (client) => client.on("error", console.error));

// The transaction has the form that the driver's documentation shows.
runWorkers("node-postgres", "pg", async (reference) => {
  const client = await pool.connect();
  try {
    await client.query("BEGIN");
    const { rows } = await client.query("INSERT INTO orders (reference) VALUES ($1) RETURNING id", [reference]);
    await client.query("SELECT reference FROM orders WHERE id = $1", [rows[0].id]);
    await client.query("COMMIT");
  } catch (error) {
    await client.query("ROLLBACK");
    throw error;
  } finally {
    client.release();
  }
});
