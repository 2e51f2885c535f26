/** The tokens of a `.proto` file: "Lexical Elements" in Protobuf's language specification. */

import { fromText } from "@bufbuild/protobuf/txtpb";
import { StringValueSchema } from "@bufbuild/protobuf/wkt";
import { MAX_DEPTH, SchemaError, SchemaLimitError } from "../parsed_schema.ts";

const TOKEN =
  /(\s+|\/\/.*|\/\*[^]*?(?:\*\/|$))|"[^"\\\n]*(?:\\.[^"\\\n]*)*"?|'[^'\\\n]*(?:\\.[^'\\\n]*)*'?|\.?\d(?:[eE][+-]|[\w.])*|\w+|[^]/y;

/** Returns the value of one or more string literals. */
export function unquoted(literals: string): string {
  return fromText(StringValueSchema, `value: ${literals}`).value;
}

/** Methods throw {@link SchemaError} with the line. */
export class Tokens {
  /** The next token; "" at the end. */
  next = "";
  #end = 0;
  #depth = 0;

  constructor(private readonly text: string) {
    this.#advance();
  }

  /** Takes the next token if it is `token`. */
  accept(token: string): boolean {
    if (this.next !== token) return false;
    this.#advance();
    return true;
  }

  expect(token: string): void {
    if (!this.accept(token)) this.fail(`"${token}"`);
  }

  name(): string {
    return this.#take(/^[a-z_]/i, "a name");
  }

  /** Takes a name with dots. */
  fullName(): string {
    let name = (this.accept(".") ? "." : "") + this.name();
    while (this.accept(".")) name += `.${this.name()}`;
    return name;
  }

  integer(min: number, max: number): number {
    const sign = this.accept("-") ? -1 : 1;
    const value = sign * Number(this.next.replace(/^0(?=\d)/, "0o"));
    const wanted = `a number from ${min} to ${max}`;
    if (!(value >= min && value <= max)) this.fail(wanted);
    this.#take(/^(\d+|0x[\da-f]+)$/i, wanted);
    return value;
  }

  get isAtString(): boolean {
    return /^["']/.test(this.next);
  }

  string(): string {
    return this.isAtString ? unquoted(this.value()) : this.fail("a string");
  }

  /** Takes the value of an option, and returns it in Protobuf's text format. */
  value(): string {
    const outerDepth = this.#depth;
    this.accept("+");
    let text = (this.accept("-") ? "-" : "") + this.#take(/^[\w.{"']/, "a value");
    for (let last = ""; this.#depth > outerDepth || this.isAtString;) {
      const isJoined = /^[-./[]$/.test(last) || /^[.,:/\]]$/.test(this.next);
      last = this.#take(/./, '"}"');
      text += isJoined ? last : ` ${last}`;
    }
    return text;
  }

  fail(wanted: string): never {
    const line = this.text.slice(0, this.#end).split("\n").length;
    throw new SchemaError(`line ${line}: expected ${wanted}, found ${this.next.slice(0, 80) || "the end"}`);
  }

  #take(form: RegExp, wanted: string): string {
    const token = this.next;
    if (!form.test(token)) this.fail(wanted);
    this.#advance();
    return token;
  }

  #advance(): void {
    if (this.next === "}") this.#depth--;
    if (this.next === "{" && ++this.#depth > MAX_DEPTH) {
      throw new SchemaLimitError(`nested more than ${MAX_DEPTH} levels deep`);
    }
    TOKEN.lastIndex = this.#end;
    let match = TOKEN.exec(this.text);
    while (match?.[1]) match = TOKEN.exec(this.text);
    this.next = match?.[0] ?? "";
    this.#end = match ? TOKEN.lastIndex : this.text.length;
  }
}
