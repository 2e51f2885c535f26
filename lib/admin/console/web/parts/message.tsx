/** Shows one message. A bounded part of the content is rendered, and only as text nodes. */

import { useEffect, useMemo, useState } from "preact/hooks";
import type { Message, Payload } from "../../api.ts";
import { save } from "../download.ts";
import { consumeLine, produceLine } from "../kcat.ts";
import { useAccount } from "../navigation.ts";
import { query, type QueryResult } from "../server.ts";
import { bytes, dateTime } from "../words.ts";
import { Action } from "./action.tsx";
import { Dialog } from "./forms.tsx";
import { Badge, Loaded } from "./layout.tsx";
import { Table } from "./table.tsx";

const MAX_SHOWN = 32 * 1024;
const MAX_INDENT = 40;

/** Returns all of a message that may have been shortened for a list. */
function whole(topic: string, topicId: string | undefined, message: Message): Promise<Message> {
  const { partition, offset, isCut } = message;
  return isCut ? query("message", { topic, topicId, partition, offset }) : Promise.resolve(message);
}

function isJson({ format }: Payload): boolean {
  return format !== "text" && format !== "binary";
}

function bytesOf(base64: string) {
  const text = atob(base64);
  return new Uint8Array(text.length).map((_, at) => text.charCodeAt(at));
}

/** Indents and colours JSON by its tokens. Parsing it would round large numbers, and fail on a shortened text. */
function prettyJson(text: string) {
  let depth = 0;
  const line = (step: number) => `\n${"  ".repeat(Math.min(MAX_INDENT, depth += step))}`;
  return (text.match(/"(?:[^"\\]|\\.)*"?|\{\}|\[\]|[\w.+-]+|\S/g) ?? []).map((token, at, all) => {
    if (token === "{" || token === "[") return token + line(1);
    if (token === "}" || token === "]") return line(-1) + token;
    if (token === ",") return token + line(0);
    if (token === ":") return ": ";
    return all[at + 1] === ":" ? token : <span key={at} class={token[0] === '"' ? "good" : "literal"}>{token}</span>;
  });
}

function hexOf(data: Uint8Array): string {
  return Array.from(data, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

function hexDump(data: Uint8Array): string {
  const hex = (value: number, digits: number) => value.toString(16).padStart(digits, "0");
  return Array.from({ length: Math.ceil(data.length / 16) }, (_, row) => {
    const part = [...data.subarray(row * 16, row * 16 + 16)];
    const text = String.fromCharCode(...part).replace(/[^ -~]/g, ".");
    return `${hex(row * 16, 6)}  ${part.map((byte) => hex(byte, 2)).join(" ").padEnd(47)}  ${text}`;
  }).join("\n");
}

export function Preview({ payload, length = 200 }: { payload: Payload | null; length?: number }) {
  if (payload === null || payload.size === 0) return <em class="muted">{payload ? "empty" : "null"}</em>;
  const { format, text } = payload;
  return (
    <>
      {format !== "text" && format !== "JSON" && <Badge>{format}</Badge>}{" "}
      <code>{text.slice(0, length)}{text.length > length && "…"}</code>
    </>
  );
}

function Copy({ label, text }: { label: string; text(): string }) {
  const [isCopied, setCopied] = useState(false);
  const copy = async () => {
    // Browsers offer the clipboard only on localhost and over HTTPS.
    if (!isSecureContext) return void prompt(label, text());
    await navigator.clipboard.writeText(text());
    setCopied(true);
  };
  return <button type="button" onClick={copy} onBlur={() => setCopied(false)}>{label}{isCopied && " ✓"}</button>;
}

function PayloadView({ title, payload, file }: { title: string; payload: Payload; file: string }) {
  const { format, text, size, base64, problem } = payload;
  const views = isJson(payload) ? ["JSON", "Text", "Hex"] : format === "text" ? ["Text", "Hex"] : ["Hex", "Text"];
  const [view, setView] = useState(views[0]);
  const content = useMemo(() => {
    if (view === "JSON") return prettyJson(text.slice(0, MAX_SHOWN));
    const start = bytesOf(base64.slice(0, 2 * MAX_SHOWN)).subarray(0, MAX_SHOWN);
    return view === "Hex" ? hexDump(start) : new TextDecoder().decode(start);
  }, [view, payload]);
  return (
    <section class="stack small" aria-label={title}>
      <div class="heading">
        <div class="row">
          <h3>{title}</h3>
          <Badge>{format}</Badge>
          <small>{bytes(size)}</small>
        </div>
        <div class="row">
          <div class="segments">
            {views.map((one) => (
              <button
                key={one}
                type="button"
                aria-pressed={one === view}
                onClick={() => setView(one)}
              >
                {one}
              </button>
            ))}
          </div>
          <Copy
            label="Copy"
            text={() =>
              view === "JSON"
                ? text
                : view === "Hex"
                ? hexOf(bytesOf(base64))
                : new TextDecoder().decode(bytesOf(base64))}
          />
          <button type="button" onClick={() => save(file, [bytesOf(base64)])}>Download</button>
        </div>
      </div>
      {problem && <p class="problem">{problem}</p>}
      <pre class={view === "Hex" ? "hex" : ""} tabIndex={0}>{content}</pre>
      {(view === "JSON" ? text.length : size) > MAX_SHOWN && (
        <small>The first {bytes(MAX_SHOWN)} are shown. Copy or download to get everything.</small>
      )}
    </section>
  );
}

/** Shows `opened`, and steps to its neighbours in `messages`. `open(null)` closes it. */
export function MessageDialog({ topic, topicId, messages, opened, open }: {
  topic: string;
  topicId: string | undefined;
  messages: Message[];
  opened: Message;
  open(message: Message | null): void;
}) {
  const title = `${topic}/${opened.partition} at offset ${opened.offset}`;
  const at = messages.findIndex(({ partition, offset }) => partition === opened.partition && offset === opened.offset);
  const step = (label: string, to?: Message) => (
    <button
      type="button"
      aria-disabled={!to}
      onClick={() => to && open(to)}
    >
      {label}
    </button>
  );
  return (
    <Dialog title={title} isWide onClose={() => open(null)}>
      <div class="heading small">
        <p class="muted">{dateTime(opened.timestamp)}</p>
        <div class="row">
          {step("Previous", messages[at - 1])}
          {step("Next", at < 0 ? undefined : messages[at + 1])}
          <Action
            label="Erase"
            subject={title}
            isDangerous
            needs={{ operation: "Delete", type: "topic", name: topic }}
            name="eraseRecords"
            input={() => ({ targets: [{ topic, topicId, partition: opened.partition, offsets: [opened.offset] }] })}
            onDone={() => open(null)}
          />
        </div>
      </div>
      <MessageView key={title} topic={topic} topicId={topicId} listed={opened} />
    </Dialog>
  );
}

function MessageView({ topic, topicId, listed }: { topic: string; topicId: string | undefined; listed: Message }) {
  const { kcat } = useAccount();
  const [answer, setAnswer] = useState<QueryResult<Message>>({});
  useEffect(
    () => void whole(topic, topicId, listed).then((data) => setAnswer({ data }), (error) => setAnswer({ error })),
    [],
  );
  const { partition, offset } = listed;
  const read = consumeLine(kcat, topic, listed);
  const again = useMemo(() => answer.data && produceLine(kcat, topic, answer.data), [answer]);
  const part = (title: string, payload: Payload | null) =>
    payload === null
      ? (
        <div class="row">
          <h3>{title}</h3>
          <Preview payload={null} />
        </div>
      )
      : <PayloadView title={title} payload={payload} file={`${topic}-${partition}-${offset}.${title.toLowerCase()}`} />;
  return (
    <Loaded answer={answer}>
      {({ key, value, headers }) => (
        <>
          {part("Key", key)}
          {part("Value", value)}
          {headers.length > 0 && (
            <Table
              name="headers"
              rows={headers.map(([name, value], at) => ({ name, value, at }))}
              keyOf={(one) => one.at}
              columns={[
                { title: "Header", show: (one) => one.name.slice(0, 200), class: "quarter" },
                { title: "Value", show: (one) => <Preview payload={one.value} length={2000} /> },
              ]}
            />
          )}
          <div class="row">
            {read && <Copy label="Copy kcat line to read it" text={() => read} />}
            {again && <Copy label="Copy kcat line to produce it" text={() => again} />}
          </div>
        </>
      )}
    </Loaded>
  );
}
