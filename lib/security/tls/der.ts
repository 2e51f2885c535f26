/** Reads DER and PEM. Everything here throws if its input is malformed. */

import { Buffer } from "node:buffer";
// @ts-types="npm:@types/node-forge@1.3.14"
import forge from "node-forge";

export type Asn1 = forge.asn1.Asn1;

/** Parses DER. Bit strings stay bytes. */
export function parseDer(bytes: Uint8Array): Asn1 {
  // The type definitions lack the options.
  return forge.asn1.fromDer(Buffer.from(bytes).toString("latin1"), { decodeBitStrings: false } as never);
}

export function toDer(node: Asn1): Buffer {
  return Buffer.from(forge.asn1.toDer(node).getBytes(), "latin1");
}

/** Returns the members of a sequence, set or explicit tag. */
export function membersOf(node: Asn1 | undefined): Asn1[] {
  if (!Array.isArray(node?.value)) throw new Error("malformed ASN.1: expected a sequence");
  return node.value;
}

/** Returns the content of a primitive value. */
export function contentOf(node: Asn1 | undefined): Buffer {
  if (typeof node?.value !== "string") throw new Error("malformed ASN.1: expected a primitive value");
  return Buffer.from(node.value, "latin1");
}

/** Returns an integer that is not negative. */
export function integerOf(node: Asn1): number {
  return parseInt(contentOf(node).toString("hex"), 16);
}

/** Returns an object identifier in dotted form. */
export function oidOf(node: Asn1): string {
  return forge.asn1.derToOid(contentOf(node).toString("latin1"));
}

/** Returns whether a value has a universal type, or the context-specific tag with this number. */
export function hasTag(node: Asn1, tag: keyof typeof forge.asn1.Type | number): boolean {
  const { Class, Type } = forge.asn1;
  return typeof tag === "number"
    ? node.tagClass === Class.CONTEXT_SPECIFIC && node.type === tag
    : node.tagClass === Class.UNIVERSAL && node.type === Type[tag];
}

/** Returns the blocks whose label ends with `label`. A block may be on one line, as in a properties file. */
export function pemBlocks(text: string, label: string): { label: string; der: Buffer; text: string }[] {
  const blocks = [...text.replaceAll("\\n", "\n").matchAll(/-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END \1-----/gs)];
  if (blocks.length !== text.split("-----BEGIN ").length - 1) throw new Error("a PEM block is incomplete");
  return blocks.filter((block) => block[1].endsWith(label))
    .map(([text, label, body]) => ({ text, label, der: Buffer.from(body.replace(/\s/g, ""), "base64") }));
}

export function toPem(label: string, der: Uint8Array): string {
  const lines = Buffer.from(der).toString("base64").replace(/.{1,64}/g, "$&\n");
  return `-----BEGIN ${label}-----\n${lines}-----END ${label}-----\n`;
}
