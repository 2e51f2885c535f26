/**
 * Changes to the cluster. A dialog shows what the operation says it will do, and confirms exactly that. A dialog outlasts
 * the row that it came from, and an outcome also the page.
 */

import { type ComponentChildren, createContext } from "preact";
import { useContext, useEffect, useRef, useState } from "preact/hooks";
import type { Changes, Need, Outcome, Preview } from "../../api.ts";
import { save } from "../download.ts";
import { useAccount } from "../navigation.ts";
import { change, preview, query } from "../server.ts";
import { withLocalTimes } from "../words.ts";
import { Dialog, Field, valuesOf } from "./forms.tsx";
import { Problem } from "./layout.tsx";

const TYPING_MS = 200;
/** New effects cannot be confirmed sooner, so that a second click or key does not confirm what nobody has read. */
const READING_MS = 1000;
/** An estimate is renewed. So is a refused preview, since its cause may pass, as the members of a group do. */
const RENEWAL_MS = 2000;

interface ActionProps<Name extends keyof Changes> {
  label: string;
  /** What the action applies to; appended to the title. */
  subject?: string;
  submit?: string;
  isPrimary?: boolean;
  isDangerous?: boolean;
  /** The button is offered only to users who have this permission. */
  needs?: Need;
  name: Name;
  /** Receives the values by field name. The dialog shows any error that is thrown. */
  input(values: Record<string, string>): Changes[Name];
  /** A name that must be typed before the change is made. */
  typedName?: string;
  onDone?(values: Record<string, string>): void;
  children?: ComponentChildren;
}

type Opened = ActionProps<keyof Changes> & { title: string };

/** Without an outcome, the change is still running. */
interface Notice {
  readonly title: string;
  readonly subject: string;
  readonly outcome?: Outcome;
}

const OpenAction = createContext<(action: Opened) => void>(() => {});

/** A button that opens the dialog of a change. */
export function Action<Name extends keyof Changes>(props: ActionProps<Name>) {
  const { label, subject, isPrimary, needs } = props;
  const open = useContext(OpenAction);
  const title = subject === undefined ? label : `${label} ${subject}`;
  return !useMay(needs) ? null : (
    <button
      type="button"
      class={isPrimary ? "primary" : ""}
      aria-label={title}
      onClick={() => open({ ...props, title })}
    >
      {label}
    </button>
  );
}

function useMay(need: Need | undefined): boolean {
  const { isReadOnly, rights } = useAccount();
  const [isAllowed, setAllowed] = useState(false);
  const isKnown = isReadOnly || need === undefined || need.type === "cluster";
  useEffect(() => void (isKnown || query("may", need).then(setAllowed, () => setAllowed(true))), [
    JSON.stringify(need),
  ]);
  return isKnown ? !isReadOnly && (!need || rights.includes(need.operation)) : isAllowed;
}

/** Shows the dialogs and the outcomes of the actions among its children. */
export function Actions({ children }: { children: ComponentChildren }) {
  const [opened, open] = useState<Opened | null>(null);
  const [notices, setNotices] = useState<Notice[]>([]);
  const replace = (former: Notice, ...next: Notice[]) =>
    setNotices((all) => [...next, ...all.filter((one) => one !== former)]);
  useEffect(() => {
    const close = () => open(null);
    addEventListener("hashchange", close);
    return () => removeEventListener("hashchange", close);
  }, []);
  /** Resolves to the error that the dialog is to show, if it is still open and nothing was done. */
  const run = async (action: Opened, shown: Preview, form: HTMLFormElement) => {
    const running = { title: action.title, subject: shown.subject };
    // A plain success has been read by the time of the next change.
    setNotices((
      all,
    ) => [
      running,
      ...all.filter(({ outcome }) => !outcome || outcome.error || outcome.warnings.length || outcome.isReceipt),
    ]);
    const outcome = await change(action.name, shown);
    if (outcome.error && !outcome.isInDoubt && outcome.lines.length === 0 && form.isConnected) {
      replace(running);
      return new Error(outcome.error);
    }
    replace(running, { ...running, outcome });
    if (!outcome.error && form.isConnected) action.onDone?.(valuesOf(form));
    open((present) => present === action ? null : present);
  };
  return (
    <OpenAction.Provider value={open}>
      {notices.length > 0 && (
        <div class="notices stack">
          {notices.map((one, at) => <NoticeCard key={at} {...one} dismiss={() => replace(one)} />)}
        </div>
      )}
      {children}
      {opened && (
        <Dialog title={opened.title} onClose={() => open(null)}>
          <ActionForm action={opened} run={(shown, form) => run(opened, shown, form)} />
        </Dialog>
      )}
    </OpenAction.Provider>
  );
}

function NoticeCard({ title, subject, outcome, dismiss }: Notice & { dismiss(): void }) {
  return (
    <section class="card stack" role="status" aria-label={`Outcome of ${title}`}>
      <div class="heading">
        <div>
          <strong>{title}{!outcome && " is running…"}</strong>
          <p class="muted">{subject}</p>
        </div>
        <div class="row">
          {outcome?.isReceipt && (
            <button type="button" onClick={() => saveReceipt(subject, outcome)}>Download the receipt</button>
          )}
          {outcome && <button type="button" aria-label="Dismiss" onClick={dismiss}>×</button>}
        </div>
      </div>
      {outcome && <Lines lines={outcome.lines} />}
      {outcome?.warnings.map((text) => <p key={text} class="warn">{withLocalTimes(text)}</p>)}
      <Problem error={outcome?.error ? new Error(outcome.error) : undefined} />
    </section>
  );
}

function saveReceipt(subject: string, { lines, warnings, error }: Outcome): void {
  save("receipt.txt", [[subject, "", ...lines, ...warnings, ...error ? [error] : [], ""].join("\n")]);
}

function Lines({ lines }: { lines: readonly string[] }) {
  // The row of a table must not wrap, or its values would stand under other titles.
  const shown = lines.map((
    line,
    at,
  ) => [at > 0 && "\n", <span key={at} class={line.includes("  ") ? "cells" : ""}>{withLocalTimes(line)}</span>]);
  return lines.length === 0 ? null : <pre class="lines" tabIndex={0}>{shown}</pre>;
}

function ActionForm({ action, run }: {
  action: Opened;
  run(shown: Preview, form: HTMLFormElement): Promise<Error | undefined>;
}) {
  const { label, submit = label, isDangerous, name, input, typedName, children } = action;
  const form = useRef<HTMLFormElement>(null);
  const [edits, setEdits] = useState(0);
  const [seen, setSeen] = useState<{ edits: number; shown?: Preview; error?: Error }>({ edits: -1 });
  const [{ isRunning, error }, setState] = useState<{ isRunning?: boolean; error?: Error }>({});
  /** Rises when a person has to read again, and to type the name again. */
  const [readings, setReadings] = useState(0);
  const readAgain = (error: Error | undefined) => {
    setState({ error });
    setReadings((last) => last + 1);
  };
  useEffect(() => {
    let isCurrent = true;
    const look = async (former?: Preview) => {
      const isFilledIn = form.current!.querySelector(":is(input, select, textarea):invalid:not([name=typed])") === null;
      const next: { shown?: Preview; error?: Error } = !isFilledIn
        ? {}
        : await (async () => ({ shown: await preview(name, input(valuesOf(form.current!)), former) }))()
          .catch((error: Error) => ({ error }));
      if (!isCurrent) return;
      setSeen({ edits, ...next });
      if (next.shown?.changes.length) readAgain(new Error(`Read again: ${next.shown.changes.join("; ")}.`));
      if (next.error || typeof next.shown?.state.estimate === "number") {
        timer = setTimeout(look, RENEWAL_MS, next.shown ?? former);
      }
    };
    let timer = isRunning ? undefined : setTimeout(look, edits === 0 ? 0 : TYPING_MS);
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [edits, Boolean(isRunning)]);
  const effects = seen.shown?.effects.join("\n") ?? "";
  // The figures of an estimate may change while they are read, but not through an edit.
  const { digest, estimate } = seen.shown?.state ?? {};
  const toRead = effects === "" && readings === 0 ? "" : [readings, digest, estimate === null ? "" : seen.edits].join();
  const [read, setRead] = useState("");
  const [earlyTries, setEarlyTries] = useState(0);
  useEffect(() => {
    const timer = setTimeout(setRead, toRead === "" ? 0 : READING_MS, toRead);
    return () => clearTimeout(timer);
  }, [toRead, earlyTries]);
  const isRead = toRead === "" || toRead === read;
  const isBusy = isRunning || seen.edits !== edits;
  const onInput = ({ target }: Event) => {
    setState({ isRunning });
    if ((target as HTMLInputElement).name !== "typed") setEdits((last) => last + 1);
  };
  // Enter may come before the preview of the last key. It counts if there turns out to be nothing new to read.
  const onSubmit = async (event: Event) => {
    event.preventDefault();
    const own = form.current!;
    if (isRunning) return;
    if (valuesOf(own).typed !== typedName) return setState({ error: new Error(`That is not “${typedName}”.`) });
    // The time starts again, or a key that is held down would confirm in the end.
    if (!isRead) return setEarlyTries((last) => last + 1);
    setState({ isRunning: true });
    try {
      const shown = !isBusy && seen.shown || await preview(name, input(valuesOf(own)));
      const refusal = shown.effects.join("\n") === effects ? await run(shown, own) : null;
      if (refusal) readAgain(refusal);
      else setState({});
    } catch (error) {
      setState({ error: error as Error });
    }
    setEdits((last) => last + 1);
  };
  return (
    <form ref={form} class="stack" aria-busy={isBusy} onInput={onInput} onSubmit={onSubmit}>
      {children}
      {seen.shown && (
        <p>
          This applies to <strong>{seen.shown.subject}</strong>.
        </p>
      )}
      <Lines lines={seen.shown?.effects ?? []} />
      {typedName !== undefined && <Field key={readings} label="Type the topic's name" name="typed" required />}
      <Problem error={error ?? seen.error} />
      <button type="submit" class={isDangerous ? "danger" : "primary"} aria-disabled={isBusy || !isRead}>
        {submit}
      </button>
      {isRunning && <p role="status" class="muted">The change is running. Closing this dialog does not stop it.</p>}
    </form>
  );
}
