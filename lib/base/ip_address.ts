/** IP addresses and CIDR ranges as numbers, so that all spellings of one address compare equal. Imports nothing. */

const IPV4 = /^(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(?:\.(?!$)|$)){4}$/;
/** IPv4 addresses are kept as their IPv4-mapped IPv6 addresses. */
const MAPPED = 0xffffn;

/** Returns the 128 bits of an address, or null if the text is none. A zone (`%eth0`) is ignored. */
export function parseAddress(text: string): bigint | null {
  if (IPV4.test(text)) return text.split(".").reduce((bits, byte) => bits << 8n | BigInt(byte), MAPPED);
  const [address] = text.split("%");
  const url = /^[\da-f:.]+$/i.test(address) ? URL.parse(`http://[${address}]`) : null;
  if (url === null) return null;
  const [front, back = []] = url.hostname.slice(1, -1).split("::").map((half) => half.split(":").filter(Boolean));
  const groups = [...front, ...new Array<string>(8 - front.length - back.length).fill("0"), ...back];
  return groups.reduce((bits, group) => bits << 16n | BigInt(`0x${group}`), 0n);
}

/** Like {@link parseAddress}, for the host in `HOST:NUMBER`, which may be in brackets. */
export function parseHostAddress(host: string): bigint | null {
  return parseAddress(host.replace(/^\[(.*)\]$/, "$1"));
}

/** Returns a test for an address or a CIDR range, or null if the text is neither. A range has one address family. */
export function parseRange(text: string): ((address: bigint) => boolean) | null {
  const [, spelled = "", length] = /^([^/]*)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  // As in Kafka, the numbers of an IPv4 range are decimal even with leading zeros.
  const host = length !== undefined && /^(\d{1,3}\.){3}\d{1,3}$/.test(spelled)
    ? spelled.split(".").map(Number).join(".")
    : spelled;
  const base = parseAddress(host);
  const freeBits = length === undefined ? 0n : (IPV4.test(host) ? 32n : 128n) - BigInt(length);
  if (base === null || freeBits < 0n) return null;
  // As in Kafka, an IPv4 range cannot be written in IPv6 form.
  if (length !== undefined && isIpv4(base) && !IPV4.test(host)) return null;
  return (address) => address >> freeBits === base >> freeBits && isIpv4(address) === isIpv4(base);
}

function isIpv4(address: bigint): boolean {
  return address >> 32n === MAPPED;
}

export interface HostAndPort {
  readonly host: string;
  readonly port: number;
}

/** Formats an address: `localhost:9092`, `[::1]:9092`. */
export function formatAddress({ host, port }: HostAndPort): string {
  return host.includes(":") && !host.startsWith("[") ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Returns whether a host to listen on stands for all addresses of the machine. */
export function isWildcard(host: string): boolean {
  return host === "" || host === "0.0.0.0" || host === "::";
}

/** Returns an IPv4 address in its own form, also if it has reached an IPv6 socket. */
export function unmappedHost(host: string): string {
  return host.replace(/^::ffff:(?=\d+\.)/, "");
}

/** Returns whether only this machine can reach the host. */
export function isLoopback(host: string): boolean {
  return /^(localhost|127\.[\d.]+|::1)$/i.test(host);
}

/** Returns whether a URL's host may be a name that an attacker has pointed here (DNS rebinding). No address can be. */
export function isForeignHost(url: string, ownNames: readonly string[] = []): boolean {
  const name = URL.parse(url)?.hostname ?? "";
  return !/^(localhost|\d+(\.\d+){3}|\[[\da-f:.]+\])$/.test(name) && !ownNames.includes(name);
}
