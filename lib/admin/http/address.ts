/** The flags that the console and the schema registry have in common. */

const ADDRESS = /^(?:\[([\da-f:.]+)\]|([^[\]:/\s=]+)):(\d{1,5})$/i;

export interface HttpAddress {
  readonly hostname: string;
  readonly port: number;
}

/** Returns null unless the text is `HOST:PORT`. */
export function httpAddressOf(text = ""): HttpAddress | null {
  const match = ADDRESS.exec(text);
  return match && Number(match[3]) <= 65535 ? { hostname: match[1] ?? match[2], port: Number(match[3]) } : null;
}

export const listenFlag = {
  form: "HOST:PORT",
  repeatable: false,
  convert: (text: string) => text === "none" || httpAddressOf(text) ? { text } : { wanted: "HOST:PORT or none" },
};

export const hostFlag = {
  form: "NAME",
  repeatable: true,
  absent: "none",
  convert: (text: string) => /^[\w.-]+$/.test(text) ? { text } : { wanted: "a host name without a port" },
};
