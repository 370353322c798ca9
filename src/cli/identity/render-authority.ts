import type { AuthorityDocument } from "../../api/identity/authority-documents.ts";
import { renderTable, withoutControls } from "../client/render-table.ts";

/** People compare only the beginning of a fingerprint. */
const SHOWN = 16;

/** The CA, and the progress of its replacement. */
export function renderAuthority({ trusted, change }: AuthorityDocument): string {
  const table = renderTable(
    ["ca", "", "until"],
    trusted.map(({ fingerprint, isSigning, endsAt }) => [
      fingerprint.slice(0, SHOWN),
      isSigning ? "signs" : "trusted",
      endsAt ?? "-",
    ]),
  );
  return change === null ? table : `${table}\n${renderChange(change)}`;
}

function renderChange(change: NonNullable<AuthorityDocument["change"]>): string {
  const { operation, step, isHeld, isGoingBack, members, endingRoleCertificates } = change;
  const what =
    step === "trust"
      ? "every member must trust both CAs"
      : "every member must get a certificate of the signing CA";
  const held = isHeld ? "; HELD until 'guacamole certificates resume'" : "";
  const head = `${isGoingBack ? "Returning to the old CA after a cancellation" : "Replacing the CA"}: ${what}${held} (operation ${operation})`;
  const rows = members.map(({ member, trusted, issuer, waitsFor }) => [
    member,
    trusted.map((each) => each.slice(0, SHOWN)).join(" "),
    issuer?.slice(0, SHOWN) ?? "-",
    waitsFor ?? "ready",
  ]);
  const ending =
    endingRoleCertificates.length === 0
      ? ""
      : `\nThese role certificates stop working when the old CA is removed. Issue them again when every member is ready
('guacamole role certificate issue ROLE'). 'guacamole certificates hold' keeps both CAs until then:\n\n${renderTable(
          ["role", "serial", "until"],
          endingRoleCertificates.map(({ role, serial, expiresAt }) => [
            withoutControls(role),
            serial.slice(0, SHOWN),
            expiresAt,
          ]),
        )}`;
  return `${withoutControls(head)}\n\n${renderTable(["member", "trusts", "uses", "next step"], rows)}${ending}`;
}
