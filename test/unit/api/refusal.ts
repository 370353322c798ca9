import { ApiProblem } from "../../../src/api/http/problem.ts";

/** The problem with which a check refuses its caller, or null if it admits the caller. */
export async function refusalOf(check: () => unknown): Promise<ApiProblem["parts"] | null> {
  try {
    await check();
  } catch (error) {
    if (error instanceof ApiProblem) return error.parts;
    throw error;
  }
  return null;
}
