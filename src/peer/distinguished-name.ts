/** Writes the distinguished names of certificates as text. */
import "reflect-metadata";
import { Name } from "@peculiar/x509";

/** Matches a type and its value, which ends at a comma or a plus sign that is not escaped. */
const ATTRIBUTE = /([\w.]+)=((?:\\.|[^\\,+])*)/gs;
/** The types that the x509 package calls by a name, and guacamole by their OIDs. */
const OIDS_BY_NAME: Readonly<Record<string, string>> = {
  STREET: "2.5.4.9",
  UID: "0.9.2342.19200300.100.1.1",
};

/**
 * Returns a name in the form that every release writes. A caller's name is stored as the author of its
 * changes, and tells who has asked for access from who approves it, so its form must never change. The x509
 * package writes the value of a type without a name in hexadecimal, which also depends on the kind of string.
 */
export function formatDistinguishedName(name: Name): string {
  return name.toString().replace(ATTRIBUTE, (_, type: string, value: string) => {
    const text = /^\d/.test(type) ? new Name(`CN=${value}`).toString().slice("CN=".length) : value;
    return `${OIDS_BY_NAME[type] ?? type}=${text}`;
  });
}
