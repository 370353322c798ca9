/**
 * A stateful firewall before one port of a host in a `NamespaceNetwork`. It forgets an idle connection, and then drops
 * its packets without a word, as many cloud networks do. It goes with the host's namespace.
 */
import type { MemberHost } from "../../../src/demo/local-cluster.ts";

const SETTINGS = "/proc/sys/net/netfilter";

export class ForgetfulFirewall {
  readonly #host: MemberHost;
  readonly #port: number;

  /** Why there can be none here; null if there can. */
  static refusal(): string | null {
    if (Bun.which("nft") === null) return "nft is not installed";
    const rule = "table ip wall { chain tried { ct state established accept; }; }";
    const script = `nft '${rule}' && cat /proc/net/nf_conntrack`;
    const { success, stderr } = Bun.spawnSync(["unshare", "--net", "sh", "-c", script]);
    return success ? null : `this kernel tracks no connections: ${stderr.toString().trim()}`;
  }

  /** The firewall stands between the host and this process, so members reach each other as before. */
  constructor(host: MemberHost, port: number, forgetsAfterSeconds: number) {
    this.#host = host;
    this.#port = port;
    this.#run(
      "nft",
      `table ip wall {
        set blocked { type inet_service; }
        chain in {
          type filter hook input priority 0
          iifname tests tcp dport ${port} tcp sport @blocked drop
          iifname tests tcp dport ${port} ct state invalid drop
        }
        chain out {
          type filter hook output priority 0
          oifname tests tcp sport ${port} ct state invalid drop
        }
      }`,
    );
    // Without the first setting, Linux would take up a forgotten connection again at its next packet.
    this.#run("sh", "-c", `echo 0 > ${SETTINGS}/nf_conntrack_tcp_loose`);
    this.#run("sh", "-c", `echo ${forgetsAfterSeconds} > ${SETTINGS}/nf_conntrack_tcp_timeout_established`);
  }

  /** Whether the firewall still knows the connection that comes from this port. */
  knows(clientPort: number): boolean {
    return this.#run("cat", "/proc/net/nf_conntrack").includes(` sport=${clientPort} dport=${this.#port} `);
  }

  /** Whether the client has acknowledged all that the host has sent on this connection. */
  isSettled(clientPort: number): boolean {
    const line = this.#run("ss", "-Htn", `sport = :${this.#port} and dport = :${clientPort}`);
    return /^ESTAB +\d+ +0 /.test(line);
  }

  /** From now on the host gets nothing from this client, as if the client's host had died. */
  block(clientPort: number): void {
    this.#run("nft", `add element ip wall blocked { ${clientPort} }`);
  }

  #run(...command: readonly string[]): string {
    const { success, stdout, stderr } = Bun.spawnSync([...this.#host.enter, ...command]);
    if (!success) throw new Error(`${command.join(" ")}: ${stderr.toString().trim()}`);
    return stdout.toString();
  }
}
