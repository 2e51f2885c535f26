/** Certificates made by openssl, so that tests do not depend on kaas's own issuing. */

import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { membersOf, parseDer, toDer, toPem } from "../../../lib/security/tls/der.ts";
import { isAvailable, succeeds } from "../processes/programs.ts";
import { temporaryFolder } from "../volumes/temporary_folder.ts";

export const hasOpenssl = () => isAvailable("openssl", succeeds("openssl", "version"));

/** The extensions of a CA. */
export const CA_EXTENSIONS = ["basicConstraints=critical,CA:TRUE", "keyUsage=keyCertSign,cRLSign"];
const LEAF = ["basicConstraints=CA:FALSE", "subjectAltName=DNS:localhost,IP:127.0.0.1"];

/** A folder with `NAME.key`, `NAME.crt` and `NAME.pem` (chain and key), at first for `ca`, `broker` and `alice`. */
export class Pki implements Disposable {
  readonly #temporary = temporaryFolder();
  readonly folder = this.#temporary.path;

  constructor() {
    this.issue("ca", { issuer: "ca", extensions: CA_EXTENSIONS });
    this.issue("broker");
    this.issue("alice");
  }

  path(file: string): string {
    return `${this.folder}/${file}`;
  }

  read(file: string): string {
    return Deno.readTextFileSync(this.path(file));
  }

  /** Replaces a file atomically, and returns its path. */
  write(file: string, text: string): string {
    Deno.writeTextFileSync(this.path("new"), text);
    Deno.renameSync(this.path("new"), this.path(file));
    return this.path(file);
  }

  issue(
    name: string,
    {
      issuer = "ca",
      subject = `/CN=${name}`,
      extensions = LEAF,
      key = "ec -pkeyopt ec_paramgen_curve:P-256",
      signing = "-days 2",
    } = {},
  ): void {
    this.openssl(`req -newkey ${key} -nodes -utf8 -keyout ${name}.key -out request -subj`, subject);
    const signer = issuer === name ? `-key ${name}.key` : `-CA ${issuer}.crt -CAkey ${issuer}.key`;
    const extended = extensions.length > 0 ? ["-extfile", this.write("extensions", extensions.join("\n"))] : [];
    const own = this.openssl(`x509 -req -in request ${signer} ${signing}`, ...extended);
    this.write(`${name}.crt`, own + (issuer === name || issuer === "ca" ? "" : this.read(`${issuer}.crt`)));
    this.write(`${name}.pem`, this.read(`${name}.crt`) + this.read(`${name}.key`));
  }

  /** Like {@link issue} by `ca`, but of X.509 version 1, which openssl no longer makes since 3.2. */
  issueVersion1(name: string, options: { subject?: string; key?: string } = {}): void {
    this.issue(name, options);
    const whole = parseDer(new X509Certificate(this.read(`${name}.crt`)).raw);
    const [signed, , signature] = membersOf(whole);
    signed.value = membersOf(signed).slice(1, -1);
    Deno.writeFileSync(this.path("signed"), toDer(signed));
    this.openssl("dgst -sha256 -sign ca.key -out signature signed");
    signature.value = `\0${String.fromCharCode(...Deno.readFileSync(this.path("signature")))}`;
    this.write(`${name}.crt`, toPem("CERTIFICATE", toDer(whole)));
    this.write(`${name}.pem`, this.read(`${name}.crt`) + this.read(`${name}.key`));
  }

  /** Writes the revocation list of `ca`, and returns its path. */
  revoke(...names: string[]): string {
    this.write("index", "");
    this.write("ca.conf", "[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=2\n");
    const ca = "ca -config ca.conf -cert ca.crt -keyfile ca.key";
    for (const name of names) this.openssl(`${ca} -revoke ${name}.crt`);
    return this.write("ca.crl", this.openssl(`${ca} -gencrl`));
  }

  openssl(words: string, ...more: string[]): string {
    return this.run("openssl", ...words.split(" "), ...more);
  }

  /** Runs a program in the folder, and returns its output. */
  run(program: string, ...args: string[]): string {
    const { success, stdout, stderr } = new Deno.Command(program, { args, cwd: this.folder }).outputSync();
    assert.ok(success, new TextDecoder().decode(stderr));
    return new TextDecoder().decode(stdout);
  }

  [Symbol.dispose](): void {
    this.#temporary.remove();
  }
}
