import { trimPastedValue } from "../base/plain-text.ts";
import { type LogFormat, type LogLevel, type ProcessLog, processLog } from "./process-log.ts";

/**
 * Opens this process's log, with the level and format that GUACAMOLE_LOG_LEVEL and GUACAMOLE_LOG_FORMAT
 * specify.
 * @param commonFields the fields that are added to every line.
 */
export function openLog(commonFields: Readonly<Record<string, unknown>>): ProcessLog {
  return processLog(logLevel(), logFormat(), commonFields);
}

function logLevel(): LogLevel {
  const requested = trimPastedValue(process.env["GUACAMOLE_LOG_LEVEL"] ?? "");
  return requested === "debug" || requested === "warn" || requested === "error" ? requested : "info";
}

function logFormat(): LogFormat {
  return trimPastedValue(process.env["GUACAMOLE_LOG_FORMAT"] ?? "") === "text" ? "text" : "json";
}
