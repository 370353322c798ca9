/** Asks other hosts what they report about themselves. */
import type { Clock } from "../base/clock.ts";
import { err, ok, type Result } from "../base/result.ts";
import type { BootstrapConfig } from "./bootstrapper-options.ts";
import type { AdmissionEvidence, Newcomer } from "./decide-admission.ts";
import type { HostAnswer } from "./decide-bootstrap.ts";
import type { HostSelfReport } from "./presence.ts";
import type { SharedSecretCipher } from "./sealed.ts";
import { resolveAddresses, sendBootstrapRequest } from "./sealed-questions.ts";

/**
 * How long a member waits for the hosts that it calls because of a newcomer. The newcomer waits five seconds for
 * the member, and must get its token or the reason even while a listed host or DNS is silent.
 */
const EVIDENCE_MS_MAX = 3_000;
const TOO_LATE = `nothing answers within ${EVIDENCE_MS_MAX / 1_000} s`;

type ListedHosts = BootstrapConfig["members"];

export async function fetchSelfReport(
  cipher: SharedSecretCipher,
  address: string,
): Promise<Result<HostSelfReport, string>> {
  const answer = await sendBootstrapRequest(cipher, address, { kind: "presence" });
  if (!answer.ok) return answer;
  if (answer.value.kind === "presence") return ok(answer.value.presence);
  return err(answer.value.kind === "refused" ? answer.value.why : "something else answered");
}

/** Lets a caller of `askListedHosts` stop waiting for hosts that have not answered. */
interface EarlyEnd {
  /** Resolves with the error that stands for each answer that is still missing. */
  readonly cutOff: Promise<Result<never, string>>;
  readonly onReport: (report: HostSelfReport) => void;
}

/** Asks each address to which the listed hosts resolve. */
export async function askListedHosts(
  cipher: SharedSecretCipher,
  hosts: ListedHosts,
  earlyEnd?: EarlyEnd,
): Promise<readonly HostAnswer[]> {
  const cutOffs = earlyEnd === undefined ? [] : [earlyEnd.cutOff];
  const ask = async (address: string): Promise<HostAnswer> => {
    const report = await Promise.race([fetchSelfReport(cipher, address), ...cutOffs]);
    if (!report.ok) return { address, presence: null, problem: report.error };
    earlyEnd?.onReport(report.value);
    return { address, presence: report.value, problem: null };
  };
  const hostAnswers = await Promise.all(
    hosts.map(async ({ host, port }): Promise<readonly HostAnswer[]> => {
      const addresses = await Promise.race([resolveAddresses(host, port), ...cutOffs]);
      if (!addresses.ok) return [{ address: `${host}:${port}`, presence: null, problem: addresses.error }];
      return Promise.all(addresses.value.map(ask));
    }),
  );
  return hostAnswers.flat();
}

/**
 * Calls the newcomer's address and the listed hosts. It stops waiting for the listed hosts once the newcomer has
 * answered as one of them, because another is often down when a new host is needed.
 * @param hosts null if the list cannot be read.
 */
export async function gatherAdmissionEvidence(
  cipher: SharedSecretCipher,
  clock: Clock,
  { instance, address }: Newcomer,
  hosts: ListedHosts | null,
): Promise<AdmissionEvidence> {
  const timeIsUp = clock.sleep(EVIDENCE_MS_MAX).then(() => err(TOO_LATE));
  const found = Promise.withResolvers<Result<never, string>>();
  const earlyEnd: EarlyEnd = {
    cutOff: Promise.race([timeIsUp, found.promise]),
    onReport(report) {
      if (report.instance === instance) found.resolve(err("it was not waited for"));
    },
  };
  const [hostAtAddress, listedHosts] = await Promise.all([
    Promise.race([fetchSelfReport(cipher, address), timeIsUp]),
    hosts === null ? null : askListedHosts(cipher, hosts, earlyEnd),
  ]);
  return { hostAtAddress, listedHosts };
}
