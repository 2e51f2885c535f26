/** How an operation is declared. The tables only describe, so that brokers, commands and the console's pages share them. */

import * as z from "zod";
import type { AclOperation, ResourceKind } from "../security/authorization/acl.ts";

/** A permission that the caller must have. */
export interface Need {
  readonly operation: AclOperation;
  readonly type: ResourceKind;
  /** Absent for the cluster. */
  readonly name?: string;
  /** Whether the same permission on the cluster is enough. */
  readonly orOnCluster?: true;
  /** Whether it is enforced in trial mode too. */
  readonly isStrict?: true;
}

/** What cannot be brought back after an operation. */
export interface Destruction {
  readonly what: string;
  /** The live topic that loses it. The request's conditions must say which topic of that name is meant. */
  readonly topic?: string;
}

export interface Declaration<In extends z.ZodRawShape = z.ZodRawShape, Out extends z.ZodType = z.ZodType> {
  readonly input: In;
  readonly output: Out;
  /** An answer also leaves out what the caller may not describe. */
  needs(input: z.output<z.ZodObject<In>>): readonly Need[];
  /** Whether it may take longer than a client waits for a response. It then runs as a job, as every change does. */
  readonly isLong?: true;
  /** Whether its jobs count among a user's erasures, which have their own bound. */
  readonly isErasure?: true;
  /** Whether this input changes the cluster. The broker then checks the conditions, and keeps the outcome. */
  changes?(input: z.output<z.ZodObject<In>>): boolean;
  /** Implies a change. Only a plan that has asked may send it. */
  destroys?(input: z.output<z.ZodObject<In>>): Destruction | false;
}

export function declare<In extends z.ZodRawShape, Out extends z.ZodType>(
  declaration: Declaration<In, Out>,
): Declaration<In, Out> {
  return declaration;
}

export const always = (): boolean => true;
export const nothing = (): Need[] => [];

export function onCluster(operation: AclOperation): Need {
  return { operation, type: "cluster" };
}

export function onTopic(operation: AclOperation, name: string): Need {
  return { operation, type: "topic", name };
}

/** Fits a string of Kafka's protocol. */
export const text = z.string().max(8000);
export const index = z.int32().nonnegative();
export const flag = z.boolean().default(false);
export const topicPartition = { topic: text, partition: index };

/**
 * An array that stops at the first invalid item. Zod's own reports every invalid item, and those errors can take a
 * thousand times the memory of the input.
 */
export function list<Item extends z.ZodType>(
  item: Item,
  most: number = Infinity,
): z.ZodType<z.output<Item>[], z.input<Item>[]> {
  return z.custom<z.input<Item>[]>(Array.isArray).transform((all, context) => {
    if (all.length > most) context.addIssue({ code: "custom", message: `expected at most ${most}` });
    const items: z.output<Item>[] = [];
    for (const one of all) {
      const { data, error } = item.safeParse(one);
      if (error) {
        const [{ message, path }] = error.issues;
        context.addIssue({ code: "custom", message, path: [items.length, ...path] });
        return z.NEVER;
      }
      items.push(data);
    }
    return items;
  });
}

/** The objects of an answer. Fields that are not declared are left out. */
export function rows<Shape extends z.ZodRawShape>(shape: Shape): z.ZodArray<z.ZodObject<Shape>> {
  return z.array(z.object(shape));
}

/** A topic as a person has confirmed it. A change is refused unless it is still like that. A null ID means no topic. */
export const condition = z.strictObject({ name: text, topicId: z.guid().nullable(), partitionCount: index.optional() });
export type Condition = Readonly<z.output<typeof condition>>;

/** Like `Readonly`, at every depth. */
export type Unchanging<T> = T extends object ? { readonly [Key in keyof T]: Unchanging<T[Key]> } : T;

/** Reports what an operation is doing, for people. */
export type Progress = (text: string) => void;
