/** Forms and dialogs, on the browser's own elements, which handle focus and keys. */

import type { ComponentChildren } from "preact";
import { useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { Problem } from "./layout.tsx";

interface FieldProps {
  label: string;
  name?: string;
  type?: "text" | "number" | "password" | "search" | "datetime-local";
  /** Makes the field a text area. */
  rows?: number;
  defaultValue?: string;
  placeholder?: string;
  autocomplete?: string;
  required?: boolean;
  min?: number;
  set?(value: string): void;
}

export function Field({ label, set, type, ...rest }: FieldProps) {
  const id = useId();
  const onInput = (event: Event) => {
    const field = event.target as HTMLInputElement;
    // To many people, 2.000 is two thousand.
    if (type === "number") field.setCustomValidity(/[.,]/.test(field.value) ? "Leave out the point or comma." : "");
    set?.(field.value);
  };
  const shared = {
    id,
    onInput,
    ...type === "datetime-local" && { step: 1 },
    spellcheck: false,
    autocomplete: "off",
    ...rest,
  };
  return (
    <div class="field">
      <label for={id}>{label}</label>
      {rest.rows ? <textarea {...shared} /> : <input type={type as "text"} {...shared} />}
    </div>
  );
}

/** A list to choose from. `options` are values, or labels by value. */
export function Choice<Value extends string>({ label, name, options, value, set }: {
  label: string;
  name?: string;
  options: readonly Value[] | Record<Value, string>;
  value?: Value;
  set?(value: NoInfer<Value>): void;
}) {
  const id = useId();
  const entries = Array.isArray(options) ? options.map((one) => [one, one]) : Object.entries(options);
  return (
    <div class="field">
      <label for={id}>{label}</label>
      <select id={id} name={name} value={value} onChange={(event) => set?.(event.currentTarget.value as Value)}>
        {entries.map(([value, text]) => <option key={value} value={value}>{text}</option>)}
      </select>
    </div>
  );
}

export function Check({ label, name, set }: { label: string; name?: string; set?(isOn: boolean): void }) {
  return (
    <label class="row">
      <input type="checkbox" name={name} onChange={(event) => set?.(event.currentTarget.checked)} />
      {label}
    </label>
  );
}

export function valuesOf(form: HTMLFormElement): Record<string, string> {
  return Object.fromEntries(new FormData(form)) as Record<string, string>;
}

interface FormProps {
  /** The label of the button. */
  submit: string;
  isDisabled?: boolean;
  isInline?: boolean;
  /** Receives the values by field name. The form shows any error that is thrown. */
  run(values: Record<string, string>): unknown;
  children?: ComponentChildren;
}

/** A form that changes nothing in the cluster. */
export function Form({ submit, isDisabled, isInline, run, children }: FormProps) {
  const [{ isBusy, error }, setState] = useState<{ isBusy?: boolean; error?: Error }>({});
  const onSubmit = async (event: Event) => {
    event.preventDefault();
    if (isBusy) return;
    const form = event.target as HTMLFormElement;
    setState({ isBusy: true });
    try {
      await run(valuesOf(form));
      setState({});
    } catch (error) {
      setState({ error: error as Error });
    }
  };
  return (
    <form class={isInline ? "inline" : "stack"} onSubmit={onSubmit}>
      {children}
      <Problem error={error} />
      <button type="submit" class="primary" disabled={isDisabled} aria-disabled={isBusy}>
        {submit}
      </button>
    </form>
  );
}

export function Dialog({ title, isWide, onClose, children }: {
  title: string;
  isWide?: boolean;
  onClose(): void;
  children: ComponentChildren;
}) {
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    dialog.current!.showModal();
    dialog.current!.querySelector<HTMLElement>("form :is(input, select, textarea)")?.focus();
  }, []);
  return (
    <dialog ref={dialog} class={isWide ? "sheet" : ""} aria-label={title} onClose={onClose}>
      <div class="stack">
        <div class="heading">
          <h2>{title}</h2>
          <button type="button" aria-label="Close" onClick={() => dialog.current!.close()}>×</button>
        </div>
        {children}
      </div>
    </dialog>
  );
}

/** Parses lines of `name=value`. A value keeps its spaces. @throws {Error} */
export function parseKeyValueLines(text: string): [string, string][] {
  return text.split(/\r?\n/).filter((line) => line.trim() !== "").map((line) => {
    const equals = line.indexOf("=");
    if (equals < 1) throw new Error(`Expected name=value, but found: ${line}`);
    return [line.slice(0, equals).trim(), line.slice(equals + 1)];
  });
}

/** The settings of a topic that is created, or comes back. */
export function OtherSettings() {
  return <Field label="Other settings" name="settings" rows={2} placeholder="name=value, one per line" />;
}

/** Parses the field of {@link OtherSettings}. @throws {Error} */
export function settingsOf(text: string): Record<string, string> {
  return Object.fromEntries(parseKeyValueLines(text).map(([name, value]) => [name, value.trim()]));
}
