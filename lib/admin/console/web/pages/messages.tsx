/** Searches and follows a topic. The search is part of the address, so that it can be shared. */

import { useEffect, useRef, useState } from "preact/hooks";
import type { Message, Search, Topic } from "../../api.ts";
import { type Download, saveMessages } from "../message_files.ts";
import { link } from "../navigation.ts";
import { Action } from "../parts/action.tsx";
import { Choice, Field, Form } from "../parts/forms.tsx";
import { Badge, Problem } from "../parts/layout.tsx";
import { MessageDialog, Preview } from "../parts/message.tsx";
import { Table } from "../parts/table.tsx";
import { type Found, PAGE, useSearch } from "../use_search.ts";
import { bytes, count, counted, dateTime, instantOf, localTime, timeZone } from "../words.ts";

const PAGE_ROWS = 1000;
/**
 * For a topic with more partitions than this, the initial view reads only the first partition, because a search makes
 * the brokers open every partition that it reads.
 */
const MAX_DEFAULT_PARTITIONS = 500;
const starts = { newest: "Newest", live: "Live", oldest: "Oldest", offset: "An offset", time: "A time" };
const scopes = { anywhere: "Anywhere", key: "Key", value: "Value", header: "Header", expression: "Expression" };

function searchOf(topic: string, { partition, from, at, filterIn, filter = "", zone }: Record<string, string>): Search {
  return {
    topic,
    partition: partition ? Number(partition) : null,
    from: from in starts ? from as Search["from"] : "newest",
    at: Number(at) || 0,
    filterIn: filterIn in scopes ? filterIn as Search["filterIn"] : "anywhere",
    filter,
    timeZone: zone ?? timeZone,
    limit: PAGE,
  };
}

/** @param onSearch gets the query of the address, with its `?` */
export function Messages({ topic: described, onSearch }: { topic: Topic; onSearch(query: string): void }) {
  const { name: topic, partitionCount } = described;
  const unasked = partitionCount > MAX_DEFAULT_PARTITIONS ? "partition=0" : "";
  const addressed = () =>
    searchOf(topic, Object.fromEntries(new URLSearchParams(location.hash.split("?")[1] ?? unasked)));
  const [wanted, setWanted] = useState(addressed);
  const [opened, setOpened] = useState<{ message: Message; topicId: string | undefined } | null>(null);
  const [listed, setListed] = useState<Message[]>([]);
  const [downloadNotes, setDownloadNotes] = useState<string[]>([]);
  const [isEdited, setEdited] = useState(false);
  const { found, isOpenedGone, stop, more } = useSearch(wanted, described, opened?.message);
  const open = (message: Message | null) => setOpened(message && { message, topicId: found.topicId });
  useEffect(() => void (isOpenedGone && open(null)), [isOpenedGone]);
  useEffect(() => {
    setEdited(false);
    onSearch(location.hash.replace(/^[^?]*/, ""));
  }, [wanted]);
  const { messages, rest, isRunning, error } = found;
  const isWhole = rest?.length === 0;
  const submit = (values: Record<string, string>) => {
    const given = Object.entries(values).filter(([, value]) => value !== "");
    // A time in an expression must mean the same to whoever gets the address.
    if (values.filterIn === "expression" && /["']/.test(values.filter)) {
      given.push(["zone", values.filter === wanted.filter ? wanted.timeZone! : timeZone]);
    }
    history.replaceState(null, "", `${link("topics", topic)}?${new URLSearchParams(given)}`);
    setWanted(addressed());
  };
  // Navigating to another URL of the same topic restarts the search, and resets the form.
  const [visits, setVisits] = useState(0);
  useEffect(() => {
    const visit = () => {
      setWanted(addressed());
      setVisits((last) => last + 1);
    };
    addEventListener("hashchange", visit);
    return () => removeEventListener("hashchange", visit);
  }, []);
  const isLive = wanted.from === "live";
  return (
    <>
      <div onInput={() => setEdited(true)}>
        <SearchForm key={visits} initial={wanted} submit={submit} />
      </div>
      <Problem error={error} />
      <div class="heading">
        <p class="muted" role="status" aria-live={isRunning ? "off" : "polite"}>
          {isRunning && <Badge tone="good">{isLive ? "following" : "searching"}</Badge>}{" "}
          {found.matches > messages.length && `The latest ${messages.length} of `}
          {counted(found.matches, "message")}
          {wanted.filter !== "" && `, ${count(found.searched)} searched`}
          {!isLive && !isWhole && !isRunning && rest && ". The search is paused, and there may be more."}
          {isWhole && !found.heldBack && !(found.undecoded && wanted.filter) && ". There are no more."}
        </p>
        <div class="row quiet">
          {isRunning && <button type="button" onClick={stop}>Stop</button>}
          <Downloads search={wanted} found={found} say={setDownloadNotes} />
          {!isEdited && <EraseMatches search={wanted} found={found} />}
        </div>
      </div>
      {wanted.timeZone !== timeZone && <p class="muted">Times in the filter are in {wanted.timeZone}.</p>}
      {downloadNotes.map((note) => <p key={note} class="warn" role="alert">{note}</p>)}
      <Omissions found={found} isFiltered={wanted.filter !== ""} />
      <Table
        name="messages"
        rows={messages}
        isPartial={isLive ? found.matches > messages.length : !isWhole}
        pageSize={PAGE_ROWS}
        keyOf={(one) => `${one.partition}/${one.offset}`}
        onShow={setListed}
        onPick={open}
        empty={isRunning
          ? isLive ? "Waiting for new messages…" : "Searching…"
          : isWhole
          ? "No messages found."
          : rest
          ? "Nothing so far. Load more to continue the search."
          : isLive && !error
          ? "No new messages have come."
          : "The search has not finished."}
        columns={[
          {
            title: "Time",
            value: (one) => one.timestamp,
            show: (one) => dateTime(one.timestamp),
            class: "wide tight muted",
          },
          { title: "Partition", value: (one) => one.partition, format: String, class: "wide tight" },
          {
            title: "Offset",
            value: (one) => one.offset,
            show: (one) => (
              <button type="button" class="link" aria-label={`Offset ${one.offset} of partition ${one.partition}`}>
                {one.offset}
              </button>
            ),
            class: "number tight",
          },
          { title: "Key", show: (one) => <Preview payload={one.key} />, class: "clip key" },
          { title: "Value", show: (one) => <Preview payload={one.value} />, class: "clip" },
          { title: "Size", value: (one) => one.value?.size, format: bytes, class: "wide tight muted" },
        ]}
      />
      {!isLive && !isWhole && (rest || !(isRunning || error)) && (
        <button
          type="button"
          aria-disabled={isRunning}
          onClick={() => isRunning || more()}
        >
          Load more
        </button>
      )}
      {opened && (
        <MessageDialog topic={topic} topicId={opened.topicId} messages={listed} opened={opened.message} open={open} />
      )}
    </>
  );
}

/** Says what the list leaves out, and why. */
function Omissions(
  { found: { skipped, heldBack, undecoded, problem }, isFiltered }: { found: Found; isFiltered: boolean },
) {
  return (
    <>
      {skipped > 0 && (
        <p class="warn">Up to {counted(skipped, "message")} came too fast to show. A download has them.</p>
      )}
      {Boolean(heldBack) && (
        <p class="warn">
          Up to {counted(heldBack!, "message")} cannot be read until an{" "}
          <a href={link("transactions")}>open transaction</a> ends.
        </p>
      )}
      {isFiltered && undecoded > 0 && (
        <p class="warn">{counted(undecoded, "message")} could not be decoded or compared: {problem}</p>
      )}
    </>
  );
}

/** A download goes on while the list is searched again, as after a change. @param say shows how it has ended */
function Downloads({ search, found, say }: { search: Search; found: Found; say(notes: string[]): void }) {
  const { scope, topicId, nowMs, matches, heldBack = 0 } = found;
  const [saved, setSaved] = useState<number | null>(null);
  const running = useRef<AbortController | null>(null);
  useEffect(() => () => running.current?.abort(), []);
  const button = (label: string, format: Download["format"]) => {
    if (scope === undefined || matches === 0) return null;
    const run = () => {
      const { signal } = running.current = new AbortController();
      setSaved(0);
      say([]);
      return saveMessages({
        search: { ...search, topicId, nowMs },
        scope,
        heldBack,
        format,
        signal,
        onProgress: setSaved,
      })
        .then(say, (error: Error) => say(signal.aborted ? [] : [error.message])).finally(() => setSaved(null));
    };
    return <Form submit={label} isInline isDisabled={saved !== null} run={run} />;
  };
  return (
    <>
      {saved !== null && (
        <button type="button" onClick={() => running.current!.abort()}>Cancel after {counted(saved, "message")}</button>
      )}
      {button("Download", "JSON")}
      {button("Export CSV", "CSV")}
    </>
  );
}

/**
 * Offered only while the form shows the search that it repeats, but also if nothing is listed: the list leaves out aborted
 * and open transactions.
 */
function EraseMatches({ search, found: { scope, topicId, nowMs } }: { search: Search; found: Found }) {
  const { topic, partition, filter, filterIn, timeZone, from, at } = search;
  if (filter === "" || scope === undefined || from === "live") return null;
  const targets = [{ topic, topicId, partition }];
  return (
    <Action
      label="Erase matches"
      submit="Erase"
      isDangerous
      needs={{ operation: "Delete", type: "topic", name: topic }}
      name="eraseRecords"
      input={() => ({ targets, search: { filter, filterIn, from, at, timeZone, nowMs } })}
      typedName={topic}
    />
  );
}

function SearchForm({ initial, submit }: { initial: Search; submit(values: Record<string, string>): void }) {
  const [from, setFrom] = useState(initial.from);
  const [filterIn, setFilterIn] = useState(initial.filterIn);
  const [startMs] = useState(from === "time" ? initial.at : Date.now() - 36e5);
  const example = filterIn === "expression"
    ? 'value.total > 100 && headers.source == "web"'
    : filterIn === "header"
    ? "name=value"
    : "Text to find";
  return (
    <Form
      submit={from === "live" ? "Follow" : "Search"}
      isInline
      run={({ time, ...values }) => submit(time ? { ...values, at: `${instantOf(time)}` } : values)}
    >
      <Choice label="From" name="from" options={starts} value={from} set={setFrom} />
      {from === "offset" && (
        <Field
          label="Offset"
          name="at"
          type="number"
          min={0}
          defaultValue={initial.from === from ? `${initial.at}` : "0"}
          required
        />
      )}
      {from === "time" && (
        <Field
          label={`Time in ${timeZone}`}
          name="time"
          type="datetime-local"
          defaultValue={localTime(startMs).slice(0, 16)}
          required
        />
      )}
      <Field
        label="Partition"
        name="partition"
        type="number"
        min={0}
        placeholder="All"
        defaultValue={`${initial.partition ?? ""}`}
      />
      <Choice label="Match" name="filterIn" options={scopes} value={filterIn} set={setFilterIn} />
      <Field label="Filter" name="filter" type="search" placeholder={example} defaultValue={initial.filter} />
    </Form>
  );
}
