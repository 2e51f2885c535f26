/** What changes have done. An outcome outlasts its dialog and its page, and a receipt also a reload. */

import { useEffect, useState } from "preact/hooks";
import type { Outcome } from "../../api.ts";
import { save } from "../download.ts";
import { useAccount } from "../navigation.ts";
import { withLocalTimes } from "../words.ts";
import { Problem } from "./layout.tsx";

/** A longer outcome is folded, since it lies over every page. */
const UNFOLDED_LINES = 4;

/** Without an outcome, the change is still running. */
export interface Notice {
  readonly id: string;
  readonly title: string;
  readonly subject: string;
  readonly outcome?: Outcome;
}

/** Returns the notices, the latest first, and the function that changes them. */
export function useNotices() {
  const { clusterId, user } = useAccount();
  const key = `kaas.receipts ${JSON.stringify([clusterId, user])}`;
  const [notices, setNotices] = useState<Notice[]>(() => JSON.parse(sessionStorage.getItem(key) ?? "[]"));
  useEffect(() => {
    try {
      sessionStorage.setItem(key, JSON.stringify(notices.filter(({ outcome }) => outcome?.receiptName)));
    } catch {
      // A receipt that is too large for the storage can still be downloaded.
    }
  }, [notices]);
  return [notices, setNotices] as const;
}

/** A success has been read by the time of the next change, which may well undo it. */
export function outlastsNextChange({ outcome }: Notice): boolean {
  return !outcome || Boolean(outcome.error ?? outcome.receiptName);
}

export function NoticeCard({ title, subject, outcome, dismiss }: Notice & { dismiss(): void }) {
  return (
    <section class="card stack" role="status" aria-label={`Outcome of ${title}`}>
      <div class="heading">
        <div>
          <strong>{title}{!outcome && " is running…"}</strong>
          <p class="muted">{subject}</p>
        </div>
        <div class="row">
          {outcome?.receiptName && (
            <button type="button" onClick={() => saveReceipt(subject, outcome)}>Download the receipt</button>
          )}
          {outcome && <button type="button" aria-label="Dismiss" onClick={dismiss}>×</button>}
        </div>
      </div>
      {outcome && <OutcomeLines {...outcome} />}
      {outcome?.warnings.map((text) => <p key={text} class="warn">{withLocalTimes(text)}</p>)}
      <Problem error={outcome?.error ? new Error(outcome.error) : undefined} />
    </section>
  );
}

/** A receipt lists the copies that remain, so it is unfolded until the person goes to another page. */
function OutcomeLines({ lines, receiptName }: Outcome) {
  const [firstPage] = useState(location.hash);
  if (lines.length <= UNFOLDED_LINES) return <Lines lines={lines} />;
  const summary = lines.find((line) => line !== "" && !isRow(line));
  return (
    <details open={receiptName !== undefined && location.hash === firstPage}>
      <summary>{withLocalTimes(summary ?? "Details")}</summary>
      <div class="stack">
        <Lines lines={lines.filter((line) => line !== summary)} />
      </div>
    </details>
  );
}

function saveReceipt(subject: string, { receiptName, lines, warnings, error }: Outcome): void {
  save(receiptName!, [[subject, "", ...lines, ...warnings, ...error ? [error] : [], ""].join("\n")]);
}

function isRow(line: string): boolean {
  return line.includes("  ");
}

/** Each paragraph scrolls by itself, so that a long table does not hide the sentence that sums it up. */
export function Lines({ lines }: { lines: readonly string[] }) {
  const paragraphs: string[][] = [[]];
  for (const line of lines) {
    if (line === "") paragraphs.push([]);
    else paragraphs.at(-1)!.push(line);
  }
  // The row of a table must not wrap, or its values would stand under other titles.
  const shown = (line: string, at: number) => [
    at > 0 && "\n",
    <span key={at} class={isRow(line) ? "cells" : ""}>{withLocalTimes(line)}</span>,
  ];
  return (
    <>
      {paragraphs.map((own, at) => own.length > 0 && <pre key={at} class="lines" tabIndex={0}>{own.map(shown)}</pre>)}
    </>
  );
}
