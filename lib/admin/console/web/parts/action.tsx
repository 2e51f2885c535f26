/**
 * Changes to the cluster. A dialog shows what the operation says it will do, and confirms exactly that. A dialog outlasts
 * the row that it came from, and an outcome also the page.
 */

import { type ComponentChildren, createContext } from "preact";
import { useContext, useEffect, useRef, useState } from "preact/hooks";
import type { Basis, Changes, Need, Outcome, Preview } from "../../api.ts";
import { DialogBasis, type Previewed } from "../dialog_basis.ts";
import { useAccount } from "../navigation.ts";
import { change, query } from "../server.ts";
import { Dialog, Field, valuesOf } from "./forms.tsx";
import { Problem } from "./layout.tsx";
import { Lines, type Notice, NoticeCard, outlastsNextChange, useNotices } from "./notices.tsx";

const TYPING_MS = 200;
/** New effects cannot be confirmed sooner, so that a second click or key does not confirm what nobody has read. */
const READING_MS = 1000;
/** An estimate is renewed. So is a refused preview, since its cause may pass, as the members of a group do. */
const RENEWAL_MS = 2000;
const TOLD_CHANGES = 5;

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
  /** What the dialog shows of the cluster by itself, such as the value in a field. */
  basis?: Basis;
  onDone?(values: Record<string, string>): void;
  children?: ComponentChildren;
}

type Opened = ActionProps<keyof Changes> & { title: string; basis: Basis };

/** What a page shows of the cluster. Each dialog that is opened from it takes that for granted. */
export const PageBasis = createContext<Basis>([]);
const OpenAction = createContext<(action: Opened) => void>(() => {});

/** A button that opens the dialog of a change. */
export function Action<Name extends keyof Changes>(props: ActionProps<Name>) {
  const { label, subject, isPrimary, needs } = props;
  const open = useContext(OpenAction);
  const basis = [...useContext(PageBasis), ...props.basis ?? []];
  const title = subject === undefined ? label : `${label} ${subject}`;
  return !useMay(needs) ? null : (
    <button
      type="button"
      class={isPrimary ? "primary" : ""}
      aria-label={title}
      onClick={() => open({ ...props, title, basis })}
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
  const [notices, setNotices] = useNotices();
  const replace = (former: Notice, ...next: Notice[]) =>
    setNotices((all) => [...next, ...all.filter((one) => one.id !== former.id)]);
  useEffect(() => {
    const close = () => open(null);
    addEventListener("hashchange", close);
    return () => removeEventListener("hashchange", close);
  }, []);
  /** Resolves to the failure that the dialog is to show, if it stays open. */
  const run = async (action: Opened, shown: Preview, form: HTMLFormElement) => {
    const running = { id: shown.id, title: action.title, subject: shown.subject };
    setNotices((all) => [running, ...all.filter((one) => one.id !== shown.id && outlastsNextChange(one))]);
    const outcome = await change(action.name, shown);
    const isBare = outcome.error !== undefined && outcome.lines.length === 0 && form.isConnected;
    replace(running, ...isBare && !outcome.isInDoubt ? [] : [{ ...running, outcome }]);
    // After a lost answer, a dialog stays only so that what was typed is not lost too.
    if (isBare && (!outcome.isInDoubt || action.children)) return outcome;
    if (!outcome.error && form.isConnected) action.onDone?.(valuesOf(form));
    open((present) => present === action ? null : present);
  };
  return (
    <OpenAction.Provider value={open}>
      {notices.length > 0 && (
        <div class="notices stack">
          {notices.map((one) => <NoticeCard key={one.id} {...one} dismiss={() => replace(one)} />)}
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

function ActionForm({ action, run }: {
  action: Opened;
  run(shown: Preview, form: HTMLFormElement): Promise<Outcome | undefined>;
}) {
  const { label, submit = label, isDangerous, name, input, typedName, children } = action;
  const form = useRef<HTMLFormElement>(null);
  const [edits, setEdits] = useState(0);
  const [seen, setSeen] = useState<{ edits: number; shown?: Previewed; error?: Error }>({ edits: -1 });
  const [{ isRunning, error }, setState] = useState<{ isRunning?: boolean; error?: Error }>({});
  /** Rises when a person has to read again, and to type the name again. */
  const [readings, setReadings] = useState(0);
  const [basis] = useState(() => new DialogBasis(name, action.basis));
  /** How the cluster has changed. It stays in view, since the person may be typing. */
  const [changes, setChanges] = useState<readonly string[]>([]);
  /** A confirmation without an answer is sent again as it was, so that it runs only once. */
  const unanswered = useRef<Previewed | undefined>(undefined);
  const adopt = (shown: Previewed) => {
    basis.adopt(shown);
    if (shown.changes.length === 0) return;
    setChanges((last) => [...new Set([...last, ...shown.changes])].slice(-TOLD_CHANGES));
    setReadings((last) => last + 1);
  };
  useEffect(() => {
    let isCurrent = true;
    const look = async () => {
      const isFilledIn = form.current!.querySelector(":is(input, select, textarea):invalid:not([name=typed])") === null;
      const next: { shown?: Previewed; error?: Error } = !isFilledIn
        ? {}
        : await (async () => ({ shown: await basis.preview(input(valuesOf(form.current!))) }))()
          .catch((error: Error) => ({ error }));
      if (!isCurrent) return;
      setSeen({ edits, ...next });
      if (next.shown) adopt(next.shown);
      if (next.error || typeof next.shown?.state.estimate === "number") timer = setTimeout(look, RENEWAL_MS);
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
  const untold = changes.filter((text) => !error?.message.includes(text));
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
      const given = input(valuesOf(own));
      const repeated = unanswered.current?.inputKey === JSON.stringify(given) ? unanswered.current : undefined;
      const displayed = repeated ?? (isBusy ? undefined : seen.shown);
      const shown = displayed ?? await basis.preview(given);
      const isKnown = displayed !== undefined || (shown.changes.length === 0 && shown.effects.join("\n") === effects);
      if (displayed === undefined) adopt(shown);
      const failure = isKnown ? await run(shown, own) : undefined;
      unanswered.current = failure?.isInDoubt && !failure.isAnswer ? shown : undefined;
      const advice = unanswered.current ? " If you confirm it again unchanged, it is made only once." : "";
      setState(failure ? { error: new Error(failure.error + advice) } : {});
      if (failure) setReadings((last) => last + 1);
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
      {untold.length > 0 && <Problem error={new Error(`Read again: ${untold.join("; ")}.`)} />}
      <Problem error={error ?? seen.error} />
      <button type="submit" class={isDangerous ? "danger" : "primary"} aria-disabled={isBusy || !isRead}>
        {submit}
      </button>
      {isRunning && <p role="status" class="muted">The change is running. Closing this dialog does not stop it.</p>}
    </form>
  );
}
