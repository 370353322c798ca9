/**
 * The abbreviations of time zones that PostgreSQL's log and `date` write, which are those of the tz database.
 * A test compares the table with that database.
 *
 * No library has this table. `Intl` has other abbreviations, which differ by language, and PostgreSQL's
 * `pg_timezone_abbrevs` picks one meaning of each: it reads China's `CST` as Chicago's, 14 hours later.
 */

/** An abbreviation, its offset from UTC, and one zone that uses it so. */
type Meaning = readonly [abbreviation: string, offset: string, zone: string];

export const ZONE_ABBREVIATIONS: readonly Meaning[] = [
  ["ACDT", "+10:30", "Australia/Adelaide"],
  ["ACST", "+09:30", "Australia/Adelaide"],
  ["ADT", "-03:00", "America/Halifax"],
  ["AEDT", "+11:00", "Australia/Sydney"],
  ["AEST", "+10:00", "Australia/Sydney"],
  ["AKDT", "-08:00", "America/Anchorage"],
  ["AKST", "-09:00", "America/Anchorage"],
  ["AST", "-04:00", "America/Halifax"],
  ["AWST", "+08:00", "Australia/Perth"],
  ["BST", "+01:00", "Europe/London"],
  ["CAT", "+02:00", "Africa/Maputo"],
  ["CDT", "-05:00", "America/Chicago"],
  ["CDT", "-04:00", "America/Havana"],
  ["CEST", "+02:00", "Europe/Berlin"],
  ["CET", "+01:00", "Europe/Berlin"],
  ["ChST", "+10:00", "Pacific/Guam"],
  ["CST", "-06:00", "America/Chicago"],
  ["CST", "+08:00", "Asia/Shanghai"],
  ["CST", "-05:00", "America/Havana"],
  ["EAT", "+03:00", "Africa/Nairobi"],
  ["EDT", "-04:00", "America/New_York"],
  ["EEST", "+03:00", "Europe/Athens"],
  ["EET", "+02:00", "Europe/Athens"],
  ["EST", "-05:00", "America/New_York"],
  ["HDT", "-09:00", "America/Adak"],
  ["HKT", "+08:00", "Asia/Hong_Kong"],
  ["HST", "-10:00", "Pacific/Honolulu"],
  ["IDT", "+03:00", "Asia/Jerusalem"],
  ["IST", "+05:30", "Asia/Kolkata"],
  ["IST", "+02:00", "Asia/Jerusalem"],
  ["IST", "+01:00", "Europe/Dublin"],
  ["JST", "+09:00", "Asia/Tokyo"],
  ["KST", "+09:00", "Asia/Seoul"],
  ["MDT", "-06:00", "America/Denver"],
  ["MSK", "+03:00", "Europe/Moscow"],
  ["MST", "-07:00", "America/Denver"],
  ["NDT", "-02:30", "America/St_Johns"],
  ["NST", "-03:30", "America/St_Johns"],
  ["NZDT", "+13:00", "Pacific/Auckland"],
  ["NZST", "+12:00", "Pacific/Auckland"],
  ["PDT", "-07:00", "America/Los_Angeles"],
  ["PKT", "+05:00", "Asia/Karachi"],
  ["PST", "-08:00", "America/Los_Angeles"],
  ["PST", "+08:00", "Asia/Manila"],
  ["SAST", "+02:00", "Africa/Johannesburg"],
  ["SST", "-11:00", "Pacific/Pago_Pago"],
  ["WAT", "+01:00", "Africa/Lagos"],
  ["WEST", "+01:00", "Europe/Lisbon"],
  ["WET", "+00:00", "Europe/Lisbon"],
  ["WIB", "+07:00", "Asia/Jakarta"],
  ["WIT", "+09:00", "Asia/Jayapura"],
  ["WITA", "+08:00", "Asia/Makassar"],
  // No log has the following meanings, but people in these places type them.
  ["AST", "+03:00", "Asia/Riyadh"],
  ["BST", "+06:00", "Asia/Dhaka"],
  ["SST", "+08:00", "Asia/Singapore"],
];
