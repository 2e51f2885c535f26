/** Numbers as they were written, which may have more digits than a double. */

const DECIMAL = /^(-?)(\d+)(?:\.(\d+))?(?:e([+-]?\d+))?$/i;
/** No integer type has more digits. */
const MAX_INTEGER_DIGITS = 20;
/** The limit of `toExponential`. */
const MAX_PRINTED_DIGITS = 100;

/** Returns the number `digits` × 10^`exponent`, whose digits neither begin nor end with 0. Null for any other text. */
export function decimalOf(text: string): { sign: string; digits: string; exponent: number } | null {
  const [, sign, whole, fraction = "", exponent = 0] = DECIMAL.exec(text) ?? [];
  if (whole === undefined) return null;
  const all = whole + fraction;
  const digits = /[1-9](?:\d*[1-9])?/.exec(all);
  if (digits === null) return { sign: "", digits: "", exponent: 0 };
  return { sign, digits: digits[0], exponent: Number(exponent) + whole.length - digits.index - digits[0].length };
}

/** Returns the integer that a text such as `12`, `12.0` or `1.2e1` means, or null. */
export function integerOf(text: string): bigint | null {
  const decimal = decimalOf(text);
  if (decimal === null) return null;
  const { sign, digits, exponent } = decimal;
  const isInteger = exponent >= 0 && digits.length + exponent <= MAX_INTEGER_DIGITS;
  return isInteger ? BigInt(`${sign}0${digits}${"0".repeat(exponent)}`) : null;
}

/** Returns the digits of a decimal, from its units in two's complement and the count of digits after the point. */
export function decimalText(bytes: Uint8Array, scale: number): string {
  const units = BigInt.asIntN(8 * bytes.length, BigInt(`0x0${bytes.toHex()}`));
  if (scale < 0 || scale > MAX_PRINTED_DIGITS) return `${units}e${-scale}`;
  const digits = `${units}`.replace(/\d+/, (all) => all.padStart(scale + 1, "0"));
  return scale === 0 ? digits : `${digits.slice(0, -scale)}.${digits.slice(-scale)}`;
}

/** Returns whether the nearest number of a type agrees with a text in all the digits that the text has. */
export function isExactAs(type: "float" | "double", text: string): boolean {
  if (/^(NaN|-?Infinity)$/.test(text)) return true;
  const given = decimalOf(text);
  if (given === null) return false;
  const stored = type === "float" ? Math.fround(Number(text)) : Number(text);
  const rounded = stored.toExponential(Math.min(MAX_PRINTED_DIGITS, Math.max(0, given.digits.length - 1)));
  return [rounded, `${stored}`].map(decimalOf)
    .some((one) => one?.digits === given.digits && one.exponent === given.exponent);
}

/** Returns the number with the fewest digits that is stored as this float: 0.1 for 0.10000000149011612. */
export function shortestFloat(value: number): number {
  for (let digits = 1; digits < 9; digits++) {
    const short = Number(value.toPrecision(digits));
    if (Math.fround(short) === value) return short;
  }
  return Number(value.toPrecision(9));
}

/** Returns whether a JSON text may have an integer that shares its double with other integers. */
export function mayHaveLongNumbers(json: string): boolean {
  return /\d{16}|\de\+?\d\d/i.test(json);
}

/**
 * Returns a function that converts the numbers of these JSON texts to doubles, and keeps their order: of two integers
 * that round to the same double, the larger gets the next double.
 */
export function orderKeepingDoubles(texts: readonly string[]): (number: string) => number {
  const sizeOf = (number: string) => {
    const rounded = Math.abs(Number(number));
    if (rounded <= Number.MAX_SAFE_INTEGER || !Number.isFinite(rounded)) return 0n;
    return /[.e]/i.test(number) ? BigInt(rounded) : BigInt(number.replace("-", ""));
  };
  const sizes = new Set(texts.flatMap((text) => text.match(/\d[\d.e+]*/gi) ?? []).map(sizeOf));
  sizes.delete(0n);
  const doubles = new Map<bigint, number>();
  let last = 0;
  for (const size of [...sizes].sort((a, b) => Number(a - b))) {
    last = Math.max(Number(size), last * (1 + Number.EPSILON));
    doubles.set(size, last);
  }
  return (number) => Math.sign(Number(number)) * (doubles.get(sizeOf(number)) ?? Math.abs(Number(number)));
}
