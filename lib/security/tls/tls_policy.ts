/**
 * What `ssl.enabled.protocols` and `ssl.cipher.suites` mean on this runtime. The runtime can be told the versions, but
 * always takes the client's first suite that it has. So the suites select the versions, and are checked afterwards.
 */

const CIPHERS = ["AES_128_GCM_SHA256", "AES_256_GCM_SHA384", "CHACHA20_POLY1305_SHA256"];

export class TlsPolicy {
  readonly versions: { readonly minVersion: "TLSv1.2" | "TLSv1.3"; readonly maxVersion: "TLSv1.2" | "TLSv1.3" };
  /** The suites that the runtime may agree on although they are not listed. */
  readonly unwanted: readonly string[];

  /**
   * @param keyTypes the types that the server's key may have
   * @throws {Error} if no handshake could succeed
   */
  constructor(protocols: readonly string[], suites: readonly string[], keyTypes = ["RSA", "ECDSA"]) {
    const available = {
      "TLSv1.2": keyTypes.flatMap((type) => CIPHERS.map((cipher) => `TLS_ECDHE_${type}_WITH_${cipher}`)),
      "TLSv1.3": CIPHERS.map((cipher) => `TLS_${cipher}`),
    };
    const isListed = (suite: string) => suites.length === 0 || suites.includes(suite);
    const enabled = (["TLSv1.2", "TLSv1.3"] as const).filter((one) => protocols.includes(one));
    if (enabled.length === 0) throw new Error("ssl.enabled.protocols needs TLSv1.2 or TLSv1.3");
    const usable = enabled.filter((one) => available[one].some(isListed));
    if (usable.length === 0) {
      throw new Error(`ssl.cipher.suites needs one of ${enabled.flatMap((one) => available[one]).join()}`);
    }
    this.versions = { minVersion: usable[0], maxVersion: usable.at(-1)! };
    this.unwanted = usable.flatMap((one) => available[one]).filter((suite) => !isListed(suite));
  }

  /** Whether the runtime's defaults would allow more. */
  get isRestricted(): boolean {
    return this.versions.minVersion === this.versions.maxVersion || this.unwanted.length > 0;
  }

  /** @throws {Error} unless a negotiated suite is allowed */
  check(suite: string): void {
    if (this.unwanted.includes(suite)) throw new Error(`${suite} is not in ssl.cipher.suites`);
  }
}
