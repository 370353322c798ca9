import { plainValue } from "../base/plain-text.ts";
import { type LogFormat, type LogLevel, type ProcessLog, processLog } from "./process-log.ts";

/**
 * Opens this process's log, with the level and format that GUACAMOLE_LOG_LEVEL and GUACAMOLE_LOG_FORMAT
 * specify.
 * @param bound the fields that are added to every line.
 */
export function openLog(bound: Readonly<Record<string, unknown>>): ProcessLog {
  return processLog(logLevel(), logFormat(), bound);
}

function logLevel(): LogLevel {
  const wanted = plainValue(process.env["GUACAMOLE_LOG_LEVEL"] ?? "");
  return wanted === "debug" || wanted === "warn" || wanted === "error" ? wanted : "info";
}

function logFormat(): LogFormat {
  return plainValue(process.env["GUACAMOLE_LOG_FORMAT"] ?? "") === "text" ? "text" : "json";
}
