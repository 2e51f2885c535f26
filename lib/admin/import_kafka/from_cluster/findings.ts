/** What a comparison of source and target can find, and what each kind of finding means in each step. Pure. */

export interface Finding {
  readonly kind:
    /** The import cannot do what was asked. */
    | "obstacle"
    /** Applications may lose records, positions or protection. */
    | "risk"
    /** May be what the operator wants. A refusal would lead to `--force`, which also lets running clients pass. */
    | "warning"
    /** A client still uses a topic that is not published. */
    | "client"
    /** The user may not see a part of the source that could concern the selected topics. */
    | "hidden"
    /** kaas lacks records, or a group's progress, after a cut-over. */
    | "loss"
    /** A difference that loses nothing. */
    | "note";
  /** A note is whole sentences. Any other text is one clause, without a full stop. */
  readonly text: string;
}

export interface Circumstances {
  /** A check is a dry run, or the look at the result of a cut-over. */
  readonly step: "check" | "publication";
  readonly acceptsRisks: boolean;
  /** Whether the user has named the topics, as one of several teams on a source does. */
  readonly namesTopics: boolean;
}

/** Each finding is in exactly one list, so none is ever silenced. */
export interface Verdict {
  /** These make the step fail. */
  readonly problems: string[];
  readonly warnings: string[];
  readonly notes: string[];
}

export function findings(kind: Finding["kind"], texts: readonly string[]): Finding[] {
  return texts.map((text) => ({ kind, text }));
}

export function verdictOf(all: readonly Finding[], { step, acceptsRisks, namesTopics }: Circumstances): Verdict {
  const listOf: Record<Finding["kind"], keyof Verdict> = {
    obstacle: "problems",
    risk: acceptsRisks ? "warnings" : "problems",
    warning: "warnings",
    // Applications still run during a dry run.
    client: acceptsRisks || step === "check" ? "warnings" : "problems",
    hidden: acceptsRisks || namesTopics ? "warnings" : "problems",
    // Keeping further topics back would not undo the loss. The check after their publication fails.
    loss: step === "check" ? "problems" : "warnings",
    note: "notes",
  };
  const verdict: Verdict = { problems: [], warnings: [], notes: [] };
  for (const { kind, text } of all) verdict[listOf[kind]].push(text);
  return verdict;
}
