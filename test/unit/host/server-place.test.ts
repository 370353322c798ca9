import { expect, test } from "bun:test";
import { parseMemberConfig } from "../../../src/config/config.ts";
import { ListenLocations, whyNewListenLocationFails } from "../../../src/host/members/listen-locations.ts";
import { addressesToRecord } from "../../../src/host/members/membership.ts";
import { RUNNING_POSTMASTER } from "../../support/supervisor-report.ts";
import { wording } from "../../support/wording/wording.ts";

const KNOWN = { apiAddress: "10.0.0.1:8008", peerAddress: "10.0.0.1:8009", postgresAddress: "10.0.0.1:5432" };
const RUNNING = { listenAddresses: "0.0.0.0", port: 5432, socketDirectory: "/run/postgresql" };

function configOf(lines: string) {
  const facts = { hostName: "m1", firstAddress: "10.9.9.9" };
  const config = parseMemberConfig(`[postgres]\ndata-dir = "/nowhere/data"\n${lines}`, {}, facts);
  if (!config.ok || config.value.postgres === null) throw new Error("the file is valid");
  return { ...config.value, postgres: config.value.postgres };
}

test.each([
  ['listen = "0.0.0.0:5433"', "0.0.0.0", "10.0.0.1:5432", "10.0.0.1:5433"],
  ['advertise = "10.0.1.1:5432"', "0.0.0.0", "10.0.1.1:5432", "10.0.1.1:5432"],
  ['listen = "10.0.1.1:5433"', "0.0.0.0", "10.0.1.1:5432", "10.0.1.1:5433"],
  ['listen = "10.0.1.1:5432"', "10.0.0.1", "10.0.0.1:5432", "10.0.1.1:5432"],
])(
  "with %s, a server on %s keeps the address %s, and the next one gets %s",
  (lines, listenAddresses, now, next) => {
    const config = configOf(lines);
    const places = new ListenLocations(config.postgres, true, null);
    const address = () => addressesToRecord(config, KNOWN, places).postgresAddress;
    expect(address()).toBe(KNOWN.postgresAddress);
    places.update({ postmaster: { ...RUNNING_POSTMASTER, place: { ...RUNNING, listenAddresses } } });
    expect(address()).toBe(now);
    places.update({ postmaster: null });
    expect(address()).toBe(next);
  },
);

test("the server that was found at the start counts while the supervisor does not say where it listens", () => {
  const found = { pid: 7, place: { ...RUNNING, socketDirectory: "/old" } };
  const places = new ListenLocations(configOf('socket-dir = "/nowhere/run"').postgres, false, found);
  places.update({ postmaster: { ...RUNNING_POSTMASTER, pid: 7 } });
  expect(places.withSocket({}).socketDirectory).toBe("/old");
  expect(places.afterNextStart.socketDirectory).toBe("/old");
});

test("a server does not move away from the port that its file still advertises", () => {
  const { postgres } = configOf('listen = "0.0.0.0:5433"\nadvertise = "10.0.0.1:5432"');
  expect(whyNewListenLocationFails(postgres, RUNNING)).toContain(wording("advertise-still", "5432"));
});

test("an address that is guessed keeps its host, and takes the port of listen", () => {
  const config = configOf('[peer]\nlisten = "0.0.0.0:9009"');
  expect(addressesToRecord(config, KNOWN)).toEqual({ ...KNOWN, peerAddress: "10.0.0.1:9009" });
});
