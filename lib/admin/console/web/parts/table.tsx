/** A table that sorts, filters and pages, so that the document stays small however many rows there are. */

import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { CsvFile } from "../download.ts";
import { count } from "../words.ts";

type Value = string | number | null | undefined;

export interface Column<Row> {
  title: string;
  /** What the column is sorted and filtered by, and exported as. */
  value?(row: Row): Value;
  /** Further text that the filter searches. */
  keywords?(row: Row): Value;
  /** Marks a numeric column, and formats its values. */
  format?: typeof count;
  /** Defaults to the value. */
  show?(row: Row): ComponentChildren;
  /** CSS classes: `number` aligns right, `wide` hides on a phone, `clip` keeps to one line, `actions` has buttons. */
  class?: string;
}

function classesOf<Row>(column: Column<Row>): string {
  return `${column.format ? "number" : ""} ${column.class ?? ""}`;
}

function cell<Row>(column: Column<Row>, row: Row) {
  const { title, show, format, value } = column;
  const content = format ? format(value!(row) as number | null) : (show ?? value)!(row);
  return <td key={title} class={classesOf(column)}>{content ?? "–"}</td>;
}

/** Returns what {@link CsvFile.save} says. */
function exportRows<Row>(name: string, columns: readonly Column<Row>[], rows: readonly Row[]): string {
  const valued = columns.filter(({ value }) => value);
  const csv = new CsvFile();
  csv.add(valued.map(({ title }) => title));
  for (const row of rows) csv.add(valued.map(({ value }) => value!(row)));
  return csv.save(name);
}

const collator = new Intl.Collator("en", { numeric: true });

function compare(a: Value, b: Value): number {
  return typeof a === "string" ? collator.compare(a, String(b)) : Number(b ?? -1) - (a ?? -1);
}

export function Table<Row>(
  { name, rows, columns, keyOf, empty, hasFilter, isPartial, tools, pageSize = 50, onShow, onPick }: {
    /** What the rows are, in the plural. */
    name: string;
    rows: readonly Row[];
    columns: readonly Column<Row>[];
    keyOf(row: Row): string | number;
    empty?: ComponentChildren;
    hasFilter?: boolean;
    /** Whether there may be further rows, which are not loaded. */
    isPartial?: boolean;
    tools?: ComponentChildren;
    pageSize?: number;
    /** Gets the rows of the current page. */
    onShow?(rows: Row[]): void;
    onPick?(row: NoInfer<Row>): void;
  },
) {
  const [filter, setFilter] = useState("");
  const [order, setOrder] = useState({ column: -1, sign: 1 });
  const [wantedStart, setStart] = useState(0);
  const [exportNote, setExportNote] = useState("");
  const found = rows.filter((row) =>
    filter === "" ||
    columns.some(({ value, keywords, format }) =>
      !format && `${value?.(row) ?? ""} ${keywords?.(row) ?? ""}`.toLowerCase().includes(filter)
    )
  );
  const sortValue = columns[order.column]?.value;
  if (sortValue) found.sort((a, b) => order.sign * compare(sortValue(a), sortValue(b)));
  const start = wantedStart < found.length ? wantedStart : 0;
  const shown = found.slice(start, start + pageSize);
  useEffect(() => onShow?.(shown), [shown.map(keyOf).join()]);
  const header = ({ title, value }: Column<Row>, column: number) => {
    const isSorted = order.column === column;
    const isFalling = order.sign > 0 === (typeof value?.(found[0]) !== "string");
    const sort = () => setOrder({ column, sign: isSorted ? -order.sign : 1 });
    return (
      <th
        key={title}
        class={classesOf(columns[column])}
        aria-sort={isSorted ? isFalling ? "descending" : "ascending" : undefined}
      >
        {value ? <button type="button" onClick={sort}>{title}</button> : <span>{title}</span>}
      </th>
    );
  };
  const onInput = (event: Event) => {
    setFilter((event.target as HTMLInputElement).value.toLowerCase());
    setStart(0);
  };
  return (
    <div class="table">
      {hasFilter && (
        <div class="row tools">
          <input type="search" aria-label={`Filter ${name}`} placeholder={`Filter ${name}`} onInput={onInput} />
          {tools}
          <button
            type="button"
            aria-label={`Export ${name} as CSV`}
            onClick={() => setExportNote(exportRows(name, columns, found))}
          >
            Export
          </button>
        </div>
      )}
      {exportNote && <p class="warn">{exportNote}</p>}
      {isPartial && sortValue && <p class="warn">Only the {count(rows.length)} {name} that are loaded are sorted.</p>}
      {found.length === 0
        ? <p class="empty">{filter === "" ? empty ?? `No ${name}.` : `No ${name} match.`}</p>
        : (
          <div class="scroll" role="group" aria-label={name} tabIndex={0}>
            <table class={onPick && "pickable"}>
              <thead>
                <tr>{columns.map(header)}</tr>
              </thead>
              <tbody>
                {shown.map((row) => (
                  <tr
                    key={keyOf(row)}
                    onClick={() => onPick?.(row)}
                  >
                    {columns.map((one) => cell(one, row))}
                  </tr>
                ))}
              </tbody>
            </table>
          </div>
        )}
      {found.length > pageSize && <Pager start={start} size={pageSize} total={found.length} go={setStart} />}
    </div>
  );
}

function Pager({ start, size, total, go }: { start: number; size: number; total: number; go(start: number): void }) {
  return (
    <div class="row pager">
      <span class="muted">{count(start + 1)}–{count(Math.min(total, start + size))} of {count(total)}</span>
      <button type="button" disabled={start === 0} onClick={() => go(start - size)}>Previous</button>
      <button type="button" disabled={start + size >= total} onClick={() => go(start + size)}>Next</button>
    </div>
  );
}
