/** The building blocks of pages. */

import { type ComponentChildren, createContext } from "preact";
import { useContext, useEffect, useRef } from "preact/hooks";
import { link } from "../navigation.ts";
import type { QueryResult } from "../server.ts";
import { timeOfDay } from "../words.ts";

interface Titled {
  title: string;
  note?: ComponentChildren;
  actions?: ComponentChildren;
  children: ComponentChildren;
}

/** A page. Its heading takes the focus, so that keyboards and screen readers continue there. */
export function Page({ title, parent, note, actions, children }: Titled & { parent?: string }) {
  const heading = useRef<HTMLHeadingElement>(null);
  useEffect(() => {
    document.title = `${title} · kaas`;
    heading.current?.focus();
  }, [title]);
  return (
    <>
      <div class="heading">
        <div>
          {parent && <a href={link(parent.toLowerCase())}>‹ {parent}</a>}
          <h1 ref={heading} tabIndex={-1}>{title}</h1>
          {note && <p class="muted">{note}</p>}
        </div>
        <div class="row">{actions}</div>
      </div>
      {children}
    </>
  );
}

export function Section({ title, note, actions, children }: Titled) {
  return (
    <section class="stack">
      <div class="heading">
        <div>
          <h2>{title}</h2>
          {note && <p class="muted">{note}</p>}
        </div>
        <div class="row">{actions}</div>
      </div>
      {children}
    </section>
  );
}

export function Problem({ error }: { error: Error | undefined }) {
  return error ? <p class="problem" role="alert">{error.message}</p> : null;
}

/** The message of the error that the frame shows. */
export const ShownProblem = createContext<string | undefined>(undefined);

/** If the broker is gone, each query of a page fails in the same way. That is said once. */
export function QueryProblem({ error }: { error: Error | undefined }) {
  return <Problem error={error?.message === useContext(ShownProblem) ? undefined : error} />;
}

/** Shows an answer. After a failure, the last data stays below the error. */
export function Loaded<T>({ answer, children }: { answer: QueryResult<T>; children: (data: T) => ComponentChildren }) {
  return (
    <>
      <QueryProblem error={answer.error} />
      {answer.error && answer.atMs && <p class="warn">What follows is as of {timeOfDay(answer.atMs)}.</p>}
      {answer.data !== undefined ? children(answer.data) : !answer.error && <p class="empty">Loading…</p>}
    </>
  );
}

export type Tone = "good" | "warn" | "bad" | "plain";

export function Badge({ tone = "plain", children }: { tone?: Tone; children: ComponentChildren }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

const tones: Record<string, Tone> = {
  up: "good",
  healthy: "good",
  "caught up": "good",
  stopped: "plain",
  behind: "plain",
  stuck: "bad",
  "out of range": "bad",
  down: "bad",
  unavailable: "bad",
  full: "bad",
  hung: "bad",
  error: "bad",
};

/** The state of the cluster, a broker, a group or a data folder, or the level of a log line. */
export function State({ is }: { is: string }) {
  return <Badge tone={tones[is] ?? "warn"}>{is}</Badge>;
}

/** Key figures, by label. */
export function Figures({ of }: { of: Record<string, ComponentChildren> }) {
  return (
    <dl class="figures">
      {Object.entries(of).map(([label, value]) => (
        <div key={label}>
          <dt>{label}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

/** A bar that illustrates the number beside it. `fraction` is from 0 to 1. */
export function Bar({ fraction }: { fraction: number }) {
  return (
    <span class="bar" aria-hidden="true">
      <i style={{ width: `${100 * fraction || 0}%` }} />
    </span>
  );
}
