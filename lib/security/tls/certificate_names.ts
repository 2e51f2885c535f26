/** Matches the names of a certificate against a host (RFC 2818, as Java does) and against name constraints (RFC 5280). */

import { parseAddress } from "../../base/ip_address.ts";
import { type Asn1, contentOf, hasTag, membersOf } from "./der.ts";
import { distinguishedName } from "./principal_names.ts";

/** The tags of GeneralName. */
const Kind = { dns: 2, directory: 4, address: 7 } as const;

interface Named {
  readonly subject: string;
  readonly commonName: string | null;
  readonly alternativeNames: readonly Asn1[];
}

/** Returns the host names of a certificate, in lower case. The common name counts only if there is no other. */
export function hostNamesOf({ commonName, alternativeNames }: Named): string[] {
  const names = alternativeNames.filter((one) => hasTag(one, Kind.dns)).map((one) => `${contentOf(one)}`);
  return (names.length === 0 && commonName !== null ? [commonName] : names).map((name) => name.toLowerCase());
}

export function isForHost(certificate: Named, host: string): boolean {
  const address = parseAddress(host);
  if (address !== null) {
    return certificate.alternativeNames.filter((one) => hasTag(one, Kind.address)).map(contentOf)
      .some((bytes) => address === BigInt(`0x${bytes.length === 4 ? "ffff" : "0"}${bytes.toString("hex")}`));
  }
  const name = host.toLowerCase().replace(/\.$/, "");
  return hostNamesOf(certificate).some((own) => own === name || own === name.replace(/^[^.]+(?=\.)/, "*"));
}

/** Returns whether all names are permitted and none is excluded. A constrained name of another kind never passes. */
export function meetsConstraints(certificate: Named, constraints: Asn1, isServer: boolean): boolean {
  const { subject, alternativeNames } = certificate;
  const hasHostNames = isServer || alternativeNames.some((one) => hasTag(one, Kind.dns));
  /** Each name's kind, and whether the name is within a subtree; undefined if that is not known. */
  const names: [kind: number, isWithin: (base: Asn1) => boolean | undefined][] = [
    [Kind.directory, (base) => endsWithParts(subject, distinguishedName(membersOf(base)[0]))],
  ];
  for (const host of hostNamesOf(certificate).filter((one) => hasHostNames || /^[\w*-]+(\.[\w-]+)+$/.test(one))) {
    names.push([Kind.dns, (base) => isInDomain(host, `${contentOf(base)}`.toLowerCase())]);
  }
  for (const name of alternativeNames.filter((one) => !hasTag(one, Kind.dns))) {
    names.push([
      name.type,
      (base) => hasTag(name, Kind.address) ? isInRange(contentOf(name), contentOf(base)) : undefined,
    ]);
  }
  return membersOf(constraints).every((subtrees) =>
    names.every(([kind, isWithin]) => {
      const verdicts = membersOf(subtrees).map((one) => membersOf(one)[0]).filter((base) => hasTag(base, kind)).map(
        isWithin,
      );
      return hasTag(subtrees, 0)
        ? verdicts.length === 0 || verdicts.includes(true)
        : verdicts.every((one) => one === false);
    })
  );
}

function endsWithParts(name: string, base: string): boolean {
  const [own, wanted] = [name, base].map((text) => [...text.toLowerCase().match(/(\\.|[^\\,])+/gs) ?? []].reverse());
  return wanted.every((part, at) => part === own[at]);
}

function isInDomain(host: string, domain: string): boolean | undefined {
  if (domain === "" || host === domain || host.endsWith(domain.replace(/^\.?/, "."))) return true;
  return host.startsWith("*.") && domain.endsWith(host.slice(1)) ? undefined : false;
}

/** @param range an address and its mask */
function isInRange(address: Uint8Array, range: Uint8Array): boolean {
  return range.length === 2 * address.length &&
    address.every((byte, at) => ((byte ^ range[at]) & range[address.length + at]) === 0);
}
