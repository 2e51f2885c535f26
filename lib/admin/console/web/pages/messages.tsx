/** Searches and follows a topic. The search is part of the address, so that it can be shared. */

import { useEffect, useRef, useState } from "preact/hooks";
import type { Message, OffsetRange, Search, SearchEvent } from "../../api.ts";
import { link } from "../navigation.ts";
import { Choice, Field, Form } from "../parts/forms.tsx";
import { Badge, Problem } from "../parts/layout.tsx";
import { downloadMessages, exportMessages, MessageDialog, Preview } from "../parts/message.tsx";
import { Table } from "../parts/table.tsx";
import { search } from "../server.ts";
import { bytes, count, counted, dateTime, localTime } from "../words.ts";

const MAX_ROWS = 1000;
const MAX_LIVE_ROWS = 200;
/**
 * For a topic with more partitions than this, the initial view reads only the first partition, because a search makes
 * the brokers open every partition that it reads.
 */
const MAX_DEFAULT_PARTITIONS = 500;
const starts = { newest: "Newest", live: "Live", oldest: "Oldest", offset: "An offset", time: "A time" };
const scopes = { anywhere: "Anywhere", key: "Key", value: "Value", header: "Header", expression: "Expression" };

function searchOf(topic: string, { partition, from, at, filterIn, filter = "" }: Record<string, string>): Search {
  return {
    topic,
    partition: partition ? Number(partition) : null,
    from: from in starts ? from as Search["from"] : "newest",
    at: Number(at) || 0,
    filterIn: filterIn in scopes ? filterIn as Search["filterIn"] : "anywhere",
    filter,
  };
}

function useSearch(wanted: Search) {
  const [state, setState] = useState<SearchEvent & { isRunning?: boolean; error?: Error }>({
    messages: [],
    scanned: 0,
    isRunning: true,
  });
  const running = useRef<AbortController | null>(null);
  const stop = () => {
    running.current?.abort();
    setState((last) => ({ ...last, isRunning: false }));
  };
  const run = async (rest?: OffsetRange[]) => {
    running.current?.abort();
    const { signal } = running.current = new AbortController();
    let messages = rest ? state.messages : [];
    const before = rest ? state.scanned : 0;
    setState({ messages, rest, scanned: before, isRunning: true });
    try {
      for await (const event of search({ ...wanted, rest }, signal)) {
        if (signal.aborted) return;
        messages = wanted.from === "live"
          ? [...event.messages.toReversed(), ...messages].slice(0, MAX_LIVE_ROWS)
          : [...messages, ...event.messages].slice(-MAX_ROWS);
        setState({ rest, ...event, messages, scanned: before + event.scanned, isRunning: true });
      }
    } catch (error) {
      if (!signal.aborted) setState((last) => ({ ...last, error: error as Error }));
    }
    if (!signal.aborted) stop();
  };
  useEffect(() => {
    const again = () => void run();
    again();
    if (wanted.from === "newest") addEventListener("refresh", again);
    return () => {
      removeEventListener("refresh", again);
      running.current?.abort();
    };
  }, [wanted]);
  return { ...state, stop, more: () => run(state.rest) };
}

export function Messages({ topic, partitionCount }: { topic: string; partitionCount: number }) {
  const unasked = partitionCount > MAX_DEFAULT_PARTITIONS ? "partition=0" : "";
  const addressed = () =>
    searchOf(topic, Object.fromEntries(new URLSearchParams(location.hash.split("?")[1] ?? unasked)));
  const [wanted, setWanted] = useState(addressed);
  const [opened, setOpened] = useState<Message | null>(null);
  const { messages, scanned, skipped, rest, isRunning, error, stop, more } = useSearch(wanted);
  const submit = (values: Record<string, string>) => {
    const given = Object.entries(values).filter(([, value]) => value !== "");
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
      <SearchForm key={visits} initial={wanted} submit={submit} />
      <Problem error={error} />
      <div class="heading">
        <p class="muted" role="status" aria-live={isRunning ? "off" : "polite"}>
          {isRunning && <Badge tone="good">{isLive ? "following" : "searching"}</Badge>}{" "}
          {counted(messages.length, "message")}
          {wanted.filter !== "" && `, ${count(scanned)} searched`}
          {Boolean(skipped) && `, ${count(skipped)} came too fast to show`}
          {rest?.length === 0 && ". There are no more."}
        </p>
        <div class="row quiet">
          {isRunning && <button type="button" onClick={stop}>Stop</button>}
          <Form
            submit="Download"
            isInline
            isDisabled={messages.length === 0}
            run={() => downloadMessages(topic, messages)}
          />
          <Form
            submit="Export CSV"
            isInline
            isDisabled={messages.length === 0}
            run={() => exportMessages(topic, messages)}
          />
        </div>
      </div>
      <Table
        name="messages"
        rows={messages}
        pageSize={MAX_ROWS}
        keyOf={(one) => `${one.partition}/${one.offset}`}
        onPick={setOpened}
        empty={isRunning
          ? isLive ? "Waiting for new messages…" : "Searching…"
          : rest?.length
          ? "Nothing so far. Load more to continue the search."
          : "No messages found."}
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
      {Boolean(rest?.length) && (
        <button type="button" aria-disabled={isRunning} onClick={() => isRunning || more()}>Load more</button>
      )}
      {opened && <MessageDialog topic={topic} messages={messages} opened={opened} open={setOpened} />}
    </>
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
      run={({ time, ...values }) => submit(time ? { ...values, at: `${Date.parse(time)}` } : values)}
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
        <Field label="Time" name="time" type="datetime-local" defaultValue={localTime(startMs).slice(0, 16)} required />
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
